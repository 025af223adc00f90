//! Renders the templates in `web/pages/`, with the functions and filters that they use. All values
//! are escaped.

use std::sync::LazyLock;

use minijinja::value::{Kwargs, Value};
use minijinja::{Environment, State, context};

use sdtd_model::format::shell::quote_if_needed;
use sdtd_traffic::{format_local_time, format_size};

use crate::report::{format_bytes, format_duration};

use super::assets::{compute_assets_version, read_web_file};
use super::translation::PageLanguage;

/// The template engine that renders the dashboard's pages.
static TEMPLATES: LazyLock<Environment<'static>> = LazyLock::new(create_environment);

/// Renders a template in a language. If that fails, which is a defect of sdtd, the result is the
/// error as HTML.
pub(super) fn render_template(name: &str, language: PageLanguage, values: Value) -> String {
    let values = context! { language => language.language_code(), ..values };
    let html = TEMPLATES
        .get_template(name)
        .and_then(|template| template.render(values));
    html.unwrap_or_else(|error| {
        format!(
            "<pre id=\"live\">template error: {}</pre>",
            minijinja::HtmlEscape(&error.to_string())
        )
    })
}

/// Creates the template engine. Its filters for numbers show `?` for one that is unknown.
fn create_environment() -> Environment<'static> {
    let mut environment = Environment::new();
    environment.set_loader(|name| Ok(read_web_file(&format!("pages/{name}"))));
    environment.add_global("assets_version", compute_assets_version());
    environment.add_function("t", translate_in_template);

    environment.add_filter("number", |state: &State, number: Option<f64>| {
        number.map_or("?".to_owned(), |number| {
            language_of(state).format_number(number)
        })
    });
    environment.add_filter("size", |state: &State, bytes: Option<f64>| {
        language_of(state).localize_quantity(bytes.map_or("?".to_owned(), format_size))
    });
    environment.add_filter("memory", |state: &State, bytes: Option<u64>| {
        language_of(state).localize_quantity(bytes.map_or("?".to_owned(), format_bytes))
    });
    environment.add_filter("commands", mark_commands);

    environment.add_filter("duration", |state: &State, ms: u64| {
        language_of(state).localize_quantity(format_duration(ms))
    });
    environment.add_filter("date", |seconds: i64| format_local_time(seconds * 1000));
    environment.add_filter("clock", |seconds: i64| {
        format_local_time(seconds * 1000)
            .rsplit(' ')
            .next()
            .map(str::to_owned)
    });

    environment.add_filter("shell", |word: &str| quote_if_needed(word));
    environment.add_filter("url", |text: &str| {
        form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>()
    });
    environment
}

/// Implements `t("text with {name}", name=value)`: translates the text and inserts the values.
fn translate_in_template(state: &State, english: &str, values: Kwargs) -> Value {
    let html = language_of(state).translate_to_html(english, |name| {
        values.get::<Value>(name).unwrap_or_default().to_string()
    });
    Value::from_safe_string(html)
}

/// Returns a text as HTML in which backticks enclose code.
fn mark_commands(text: &str) -> Value {
    let parts = text
        .split('`')
        .enumerate()
        .map(|(index, part)| match index % 2 {
            1 => format!("<code>{}</code>", minijinja::HtmlEscape(part)),
            _ => minijinja::HtmlEscape(part).to_string(),
        });
    Value::from_safe_string(parts.collect())
}

fn language_of(state: &State) -> PageLanguage {
    let code = state.lookup("language").unwrap_or_default();
    PageLanguage::from_code(code.as_str().unwrap_or_default())
}
