//! Checks templates without rendering them, so that mistakes are also found in branches that no
//! case reaches.

use serde_json::Value as Json;

use sdtd_catalog::{DESCRIPTOR_FILE, RenderError, TemplateRenderer, template_value_schema};
use sdtd_inventory::Finding;
use sdtd_inventory::yaml_tree::SourceSpan;
use sdtd_model::error_code::ErrorCode;

use super::descriptor_shape::{property_names, referenced_type, suggest_name};
use super::folder_check::{FolderCheck, span_in_line, span_of_text};

/// Reports syntax errors and unknown values in a service's templates, and `{{` in role keys that
/// take plain text.
pub(super) fn check_templates(check: &mut FolderCheck<'_>) {
    let schema = template_value_schema();
    let role_files = check
        .folder
        .descriptor
        .roles
        .values()
        .flat_map(|role| &role.files);
    for (path, text) in check.folder.text_files() {
        if path.ends_with(".j2") || role_files.clone().any(|file| file.template == path) {
            for finding in find_template_mistakes(check, text, &schema) {
                check.report(path, finding);
            }
        }
    }

    for entry in check
        .entries
        .iter()
        .filter(|entry| entry.path.starts_with("roles.") || entry.path.starts_with("shell."))
    {
        let Some(text) = entry.text() else { continue };
        let span = entry.node.span;
        // The reference marks the keys whose values are templates.
        if entry.description.contains("*template") {
            for finding in find_template_mistakes(check, text, &schema) {
                check.report(DESCRIPTOR_FILE, Finding { span, ..finding });
            }
        } else if text.contains("{{") {
            let finding = Finding::error(
                ErrorCode::TemplateInvalid,
                span,
                "this value is not a template",
            );
            let help =
                "write a fixed text; a probe that needs settings can be a hook that reads a file";
            check.report(DESCRIPTOR_FILE, finding.with_help(help));
        }
    }
}

/// Returns a template's syntax error, or its unknown keys such as `host.nmae`. Top-level names are
/// not checked.
fn find_template_mistakes(check: &FolderCheck<'_>, text: &str, schema: &Json) -> Vec<Finding> {
    let values = match TemplateRenderer::new().list_used_values(text) {
        Ok(values) => values,
        Err(error) => {
            let finding = Finding::error(
                ErrorCode::TemplateInvalid,
                span_in_line(text, error.line, ""),
                error.cause,
            );
            let help = "correct the syntax; put text that only looks like a template between `{% raw %}` and `{% endraw %}`";
            return vec![finding.with_help(help)];
        }
    };

    let mut findings = Vec::new();
    for value in &values {
        for (dot, _) in value.match_indices('.') {
            let parent = &value[..dot];
            let key = value[dot + 1..].split('.').next().unwrap_or_default();
            if let Some(known) = keys_of_value(check, parent, schema)
                && !known.contains(&key)
            {
                let name = format!("{parent}.{key}");
                let finding = Finding::error(
                    ErrorCode::TemplateInvalid,
                    span_of_text(text, &name),
                    format!("there is no value `{name}`"),
                );
                findings.push(finding.with_help(suggest_name(key, &known)));
            }
        }
    }
    findings
}

/// Returns the keys that a template value such as `host` can have; `None` if they are not known in
/// advance.
fn keys_of_value<'a>(
    check: &FolderCheck<'a>,
    value: &str,
    schema: &'a Json,
) -> Option<Vec<&'a str>> {
    let descriptor = &check.folder.descriptor;
    if value == "instance.ports" {
        let ports = descriptor.roles.values().flat_map(|role| role.ports.keys());
        return Some(ports.map(String::as_str).collect());
    }

    let mut keys = property_names(&schema["$defs"][referenced_type(&schema["properties"][value])?]);
    if value == "service" {
        keys.extend(descriptor.settings.keys().map(String::as_str));
    }
    Some(keys)
}

/// Reports a rendering error at its place in a template or in `service.yaml`, or else in the file
/// `case`.
pub(super) fn report_render_error(check: &mut FolderCheck<'_>, error: &RenderError, case: &str) {
    let file = error
        .template
        .strip_prefix(&format!("{}/", check.folder.origin));
    let (file, span, cause) = match file.filter(|file| check.folder.text_file(file).is_some()) {
        Some(file) => (file, check.line_span(file, error.line), error.cause.clone()),
        None => match span_in_descriptor(check, error) {
            Some(span) => (DESCRIPTOR_FILE, span, error.cause.clone()),
            None => (case, check.line_span(case, 1), error.to_string()),
        },
    };

    let finding =
        Finding::error(ErrorCode::TemplateInvalid, span, cause).with_label(format!("with {case}"));
    check.report(
        file,
        finding.with_help("docs/reference/templates.md lists all values and filters"),
    );
}

/// Returns the position of the text in `service.yaml` that could not be rendered; `None` if it is
/// not there.
fn span_in_descriptor(check: &FolderCheck<'_>, error: &RenderError) -> Option<SourceSpan> {
    // A line of a shared template may also occur in `service.yaml` by chance.
    if error.template.starts_with("_lib/") {
        return None;
    }
    let Some(line) = &error.source_line else {
        return error.descriptor_key.map(|key| check.key_span(key));
    };
    let entry = check
        .entries
        .iter()
        .find(|entry| entry.text().is_some_and(|text| text.contains(line)))?;
    Some(entry.node.span)
}
