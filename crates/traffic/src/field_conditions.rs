//! Conditions on the fields of JSON messages, as people type them: `city = lyon AND price=20`.
//! `consume --where`, the dashboard's search and its charts all use these.
//!
//! 1. Only equality is tested, and conditions are joined only by `and`.
//! 2. Numbers are compared as numbers, and texts exactly. A value in quotes is a text.
//! 3. A value that looks like a further condition is refused, since it would silently match nothing.

use std::str::FromStr;

use serde_json::{Number, Value};

use sdtd_model::text_input::LookAlike;

use crate::message_text::write_escaped;

const FORM_HELP: &str = "write FIELD=VALUE, such as user.name=ada; only equality is tested";
const PATH_HELP: &str =
    "write the field alone, with dots as in tags.0=a; if this is its name, put it in double quotes";
const QUOTES_HELP: &str =
    "only `=` and `and` are understood; if this is all one value, put it in double quotes";

/// Conditions that must all hold.
#[derive(Debug, Clone, Default)]
pub struct FieldConditions(Vec<FieldCondition>);

impl FromStr for FieldConditions {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = |part: &str| {
            FieldCondition::parse(part).map_err(|help| {
                let mut shown = String::new();
                write_escaped(part.trim().as_bytes(), &mut shown);
                format!("`{shown}` is not understood: {help}")
            })
        };
        let conditions = split_conditions(text).into_iter().map(parse);
        conditions.collect::<Result<_, _>>().map(Self)
    }
}

impl FieldConditions {
    /// Whether a message's JSON has each field with the wanted value.
    #[must_use]
    pub fn hold_for(&self, document: &Value) -> bool {
        let holds = |c: &FieldCondition| c.finds(document, &|field| c.is_wanted(field));
        self.0.iter().all(holds)
    }

    /// Whether a message's JSON has each field, with any value.
    #[must_use]
    pub fn have_fields_in(&self, document: &Value) -> bool {
        self.0.iter().all(|c| c.finds(document, &|_| true))
    }
}

/// A value may contain ` and ` too: only a comparison after it begins another condition.
fn split_conditions(text: &str) -> Vec<&str> {
    const JOINT: &str = " and ";

    let lower_case = text.to_ascii_lowercase();
    let mut parts = Vec::new();
    let mut start = 0;
    for (at, _) in lower_case.match_indices(JOINT) {
        let (before, after) = (&text[start..at], &lower_case[at + JOINT.len()..]);
        let quotes = before.matches('"').count() - before.matches("\\\"").count();
        let next = after.split(JOINT).next().unwrap_or_default();
        if quotes.is_multiple_of(2) && next.contains(['=', '<', '>']) {
            parts.push(before);
            start = at + JOINT.len();
        }
    }
    parts.push(&text[start..]);
    parts
}

#[derive(Debug, Clone)]
struct FieldCondition {
    /// The path to the field, with dots between nested names and array indexes.
    path: String,
    text: String,
    /// The text as a JSON number, boolean or the like, if it is one.
    literal: Option<Value>,
}

impl FieldCondition {
    fn parse(condition: &str) -> Result<Self, String> {
        let (path, value) = condition.split_once('=').ok_or(FORM_HELP)?;
        let path = path.trim();
        if path.is_empty() || path.contains(['<', '>']) || path.ends_with(['!', '~']) {
            return Err(FORM_HELP.to_owned());
        }

        let lower_case = path.to_ascii_lowercase();
        let has_keyword = ["not ", "where "]
            .iter()
            .any(|word| lower_case.starts_with(word));
        if strip_quotes(path).is_none() && (has_keyword || path.contains(['(', '['])) {
            return Err(PATH_HELP.to_owned());
        }

        let value = value.strip_prefix('=').unwrap_or(value).trim();
        let literal = match value.to_ascii_lowercase().as_str() {
            word @ ("true" | "false" | "null") => word.parse().ok(),
            _ => value.parse().ok(),
        };
        let (text, literal) = match (literal, strip_quotes(value)) {
            (Some(Value::String(text)), _) => (text, None),
            (Some(literal), _) => (value.to_owned(), Some(literal)),
            (None, Some(text)) => (text.to_owned(), None),
            (None, None) => (check_plain_value(value)?.to_owned(), None),
        };
        Ok(Self {
            path: strip_quotes(path).unwrap_or(path).to_owned(),
            text,
            literal,
        })
    }

    fn is_wanted(&self, field: &Value) -> bool {
        match (field, &self.literal) {
            (Value::String(text), _) => *text == self.text,
            (Value::Number(number), Some(Value::Number(wanted))) => are_equal(number, wanted),
            (_, literal) => Some(field) == literal.as_ref(),
        }
    }

    fn finds(&self, document: &Value, accepts: &impl Fn(&Value) -> bool) -> bool {
        // The paths of jq begin with `.`, and those of JSONPath with `$.`.
        [self.path.as_str(), self.path.trim_start_matches(['$', '.'])]
            .into_iter()
            .any(|path| find_field(document, path, accepts).is_some())
    }
}

fn strip_quotes(text: &str) -> Option<&str> {
    ['"', '\''].into_iter().find_map(|quote| {
        let inner = text.strip_prefix(quote)?.strip_suffix(quote)?;
        (!inner.contains(quote)).then_some(inner)
    })
}

/// Refuses a value without quotes that is more likely an operator or a further condition.
fn check_plain_value(value: &str) -> Result<&str, String> {
    let first = value.chars().next().and_then(LookAlike::of);
    let invisible = value.chars().filter_map(LookAlike::of);
    let invisible = invisible.filter(|odd| odd.is_invisible());
    if let Some(odd) = first.into_iter().chain(invisible).next() {
        return Err(format!("it has {odd}; {}", odd.advice()));
    }

    if value.starts_with(['"', '\'']) {
        return Err("its quote is not closed at the end of the value".to_owned());
    }

    let lower_case = value.to_ascii_lowercase();
    let joints = if value.contains("://") { " " } else { " &" };
    let rest = value
        .split_once(|c| joints.contains(c))
        .unwrap_or_default()
        .1;
    let is_odd = value.starts_with(['=', '<', '>', '~', '`'])
        || value.contains(['|', '*', ',', ';'])
        || rest.contains(['=', '<', '>'])
        || [" or ", "&&", ".."]
            .iter()
            .any(|mark| lower_case.contains(mark))
        || [" or", " and", "%"]
            .iter()
            .any(|end| lower_case.ends_with(end));
    if is_odd {
        return Err(QUOTES_HELP.to_owned());
    }
    Ok(value)
}

/// Integers are compared exactly, since a float can't tell large identifiers apart.
fn are_equal(a: &Number, b: &Number) -> bool {
    match (a.as_i128(), b.as_i128()) {
        (Some(a), Some(b)) => a == b,
        _ => a.as_f64() == b.as_f64(),
    }
}

/// Returns the first field at `path` below `value` for which `accepts` is true. A dot in the path
/// may separate two names or be part of a name, as in `container.id`.
pub(crate) fn find_field<'a>(
    value: &'a Value,
    path: &str,
    accepts: &impl Fn(&Value) -> bool,
) -> Option<&'a Value> {
    let child = |name: &str| match value {
        Value::Array(items) => items.get(name.parse::<usize>().ok()?),
        _ => value.get(name),
    };
    child(path).filter(|field| accepts(field)).or_else(|| {
        let mut dots = path.match_indices('.');
        dots.find_map(|(dot, _)| find_field(child(&path[..dot])?, &path[dot + 1..], accepts))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_hold_as_people_type_them() {
        let document = serde_json::json!({
            "id": 9_007_199_254_740_993_u64, "price": 20.0, "n": 4, "city": "lyon", "ok": true,
            "user": { "name": "ada", "tags": ["7"] }, "shop": "fish and chips", "version": "3.10",
            "note": "a and b=c", "url": "http://a/?b=c&d=e", "Station name": "l'eau",
        });
        for (text, expected) in [
            ("id=9007199254740993", true),
            ("id=9007199254740992", false),
            ("id = 9007199254740993", true),
            ("id==9007199254740993", true),
            ("city=lyon AND n=4", true),
            (" city = 'lyon'  and  n == 4.0 ", true),
            ("city=lyon and n=5", false),
            ("price=20", true),
            ("price=2e1", true),
            ("price=\"20\"", false),
            ("version=3.1", false),
            ("ok=True", true),
            ("$.user.name=\"ada\"", true),
            ("user.tags.0=7", true),
            ("name=ada", false),
            ("shop=fish and chips and city=lyon", true),
            ("note=\"a and b=c\" and n=4", true),
            ("url=http://a/?b=c&d=e", true),
            ("Station name=l'eau and n=4", true),
        ] {
            let conditions: FieldConditions = text.parse().expect(text);
            assert_eq!(conditions.hold_for(&document), expected, "{text}");
        }
    }

    #[test]
    fn what_is_not_understood_is_refused() {
        for (text, cause) in [
            ("lyon", "FIELD=VALUE"),
            ("n!=4", "FIELD=VALUE"),
            ("n>=4", "FIELD=VALUE"),
            ("city=lyon and n>4", "`n>4`"),
            ("n=>4", "double quotes"),
            ("city=lyon or city=paris", "double quotes"),
            ("city=lyon OR paris", "double quotes"),
            ("city=lyon&&n=4", "double quotes"),
            ("city=lyon, n=4", "double quotes"),
            ("city=lyon n=4", "double quotes"),
            ("city=lyon and", "double quotes"),
            ("city=lyon&n=4", "double quotes"),
            ("city=lyon|paris", "double quotes"),
            ("city=ly*", "double quotes"),
            ("price=10..30", "double quotes"),
            ("price=20,5", "double quotes"),
            ("city=\"lyon", "not closed"),
            ("not city=lyon", "the field alone"),
            ("tags[0]=a", "tags.0=a"),
            ("city=“lyon”", "a typographic quote (U+201C)"),
            ("city=ly\u{200b}on", "U+200B"),
        ] {
            let error = text.parse::<FieldConditions>().expect_err(text);
            assert!(error.contains(cause), "{error}");
        }
    }
}
