//! Interactive prompts, which a command-line option or a default can answer instead.

use crate::failure::CommandFailure;

use crate::cli::args::global::GlobalArgs;
use crate::cli::error::usage_error;
use crate::report;

/// Whether the user is asked. Otherwise only options and defaults give answers.
#[derive(Clone, Copy)]
pub struct QuestionMode(pub bool);

/// A question that the option `flag` can answer in advance.
pub struct OptionQuestion<'a> {
    pub list: String,
    pub text: String,
    pub flag: &'a str,
    pub default: Option<String>,
}

impl<'a> OptionQuestion<'a> {
    /// Creates a question without a list of choices, which the option `flag` answers too.
    pub fn new(text: &str, flag: &'a str, default: Option<&str>) -> Self {
        Self {
            list: String::new(),
            text: text.to_owned(),
            flag,
            default: default.map(str::to_owned),
        }
    }
}

impl QuestionMode {
    /// Returns the mode that asks the user if there is a terminal and `--yes` is not given.
    pub fn new(global: &GlobalArgs) -> Self {
        Self(!global.yes && report::can_ask())
    }

    /// Returns the option's value if given. Otherwise it asks until the answer is valid, or takes
    /// the default if nobody is asked.
    pub fn answer_for<T>(
        self,
        given: Option<&str>,
        question: &OptionQuestion<'_>,
        read: impl Fn(&str) -> Result<T, CommandFailure>,
    ) -> Result<T, CommandFailure> {
        let default = question.default.as_deref();
        match (given, default) {
            (Some(given), _) => read(given),
            (None, _) if self.0 => {
                let text = format!("{}{}", question.list, question.text);
                report::ask_until_valid(&text, default, read)
                    .map_err(|e| usage_error(format!("{e}: nothing was written"), ""))
            }
            (None, Some(default)) => read(default),
            (None, None) => {
                let (list, flag) = (&question.list, question.flag);
                let help = format!("add {flag}, or run the command on a terminal\n{list}");
                let cause = format!("missing: {}", question.text);
                Err(usage_error(cause, help.trim_end()))
            }
        }
    }
}
