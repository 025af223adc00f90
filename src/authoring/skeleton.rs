//! The scaffold of a new service: files that can be deployed without changes.

use minijinja::syntax::SyntaxConfig;
use minijinja::value::{Serde, Value};
use minijinja::{AutoEscape, Environment};
use serde::Serialize;

use sdtd_model::id::ServiceName;

/// The answers from which `sdtd service new` writes a service.
#[derive(Debug, Serialize)]
pub struct ServiceSkeleton {
    /// The service's name.
    pub name: ServiceName,
    /// The Debian package that contains the service's program.
    pub package: String,
    /// The command and its arguments; if empty, the skeleton includes and runs a sample web server
    /// in Python.
    pub command: Vec<String>,
    /// The port for clients.
    pub port: u16,
    /// Whether instances have a data folder.
    pub has_data: bool,
}

impl ServiceSkeleton {
    /// Returns the paths and texts of a descriptor, a test case and, without a command, a sample
    /// server with settings.
    ///
    /// # Errors
    /// The engine's error if a built-in template is wrong, which is a defect of sdtd.
    pub fn render_files(&self) -> Result<Vec<(&'static str, String)>, minijinja::Error> {
        let mut templates = vec![
            ("service.yaml", include_str!("skeleton/service.yaml")),
            (
                "cases/two-hosts.yaml",
                include_str!("skeleton/two-hosts.yaml"),
            ),
        ];
        if self.command.is_empty() {
            templates.push(("programs/server.py", include_str!("skeleton/server.py")));
            templates.push((
                "files/settings.json.j2",
                include_str!("skeleton/settings.json.j2"),
            ));
        }

        // The generated files are Jinja templates too, so the skeleton uses different delimiters.
        let mut engine = Environment::new();
        engine.set_auto_escape_callback(|_| AutoEscape::None);
        engine.set_syntax(
            SyntaxConfig::builder()
                .block_delimiters("<%", "%>")
                .variable_delimiters("<<", ">>")
                .keep_trailing_newline(true)
                .trim_blocks(true)
                .build()?,
        );

        let values = Value::from(Serde(self));
        templates
            .into_iter()
            .map(|(path, text)| Ok((path, engine.render_str(text, &values)?)))
            .collect()
    }
}
