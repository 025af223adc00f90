//! Runs one action at a time as a child process, shows its output, and passes the user's answers to
//! it.
//!
//! The child plans, asks, locks and applies as on a terminal, so the plan that was confirmed is the
//! one that runs. If the dashboard ends, an open question is answered with no, and a confirmed run
//! goes on to its end.

use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;

use sdtd_drill::SelfInvocation;
use sdtd_model::format::shell::quote_if_needed;

use crate::report::{ANSWERS_VARIABLE, FILTER_VARIABLE, Question};

/// The size of the buffered tail of an action's output; the run's log has the full output.
const MAX_OUTPUT_BYTES: usize = 1 << 20;

/// What the page shows of an action.
#[derive(Debug, Serialize)]
pub(super) struct ActionProgress {
    /// The equivalent command line.
    pub command: String,
    /// The child's process ID, which is also the suffix of its run ID.
    pub pid: u32,
    /// The child's output, without the open question.
    pub output: String,
    /// The question that waits for an answer.
    pub question: Option<OpenQuestion>,
    /// Whether the user has answered a question of the action.
    pub is_answered: bool,
    /// Whether the action was asked to stop.
    pub is_stopping: bool,
    /// The child's exit code once it has exited; -1 if a signal killed it.
    pub exit: Option<i32>,
}

/// A question that waits for the user.
#[derive(Debug, Serialize)]
pub(super) struct OpenQuestion {
    /// The ID that an answer must include, so that a stale page can't confirm a plan it never
    /// showed.
    pub id: String,
    pub text: String,
    /// Whether this is a yes/no question rather than a free-text prompt.
    pub is_yes_no: bool,
}

struct ActionProcess {
    command: String,
    child: Child,
    /// The child's stdin; `None` once the action was asked to stop.
    input: Option<ChildStdin>,
    output: Vec<u8>,
    answer_count: usize,
}

impl ActionProcess {
    fn read_progress(&mut self) -> ActionProgress {
        let exit = self
            .child
            .try_wait()
            .ok()
            .flatten()
            .map(|status| status.code().unwrap_or(-1));
        let (mut output, mut last) = split_off_question(&String::from_utf8_lossy(&self.output));
        if let Some(unanswered) = last.take_if(|_| exit.is_some()) {
            output += &unanswered.to_prompt();
        }

        let question = last.map(|question| OpenQuestion {
            id: format!("{}-{}", self.child.id(), self.answer_count),
            text: question.text,
            is_yes_no: question.is_yes_no,
        });
        ActionProgress {
            command: self.command.clone(),
            pid: self.child.id(),
            output,
            question,
            is_answered: self.answer_count > 0,
            is_stopping: self.input.is_none(),
            exit,
        }
    }
}

/// Returns a child's output as a terminal would show it, and the question with which it ends.
fn split_off_question(output: &str) -> (String, Option<Question>) {
    let mut text = String::new();
    let mut last: Option<Question> = None;
    for line in output.split_inclusive('\n') {
        if let Some(answered) = last.take() {
            text += &answered.to_prompt();
        }
        last = Question::from_record(line);
        if last.is_none() {
            text += line;
        }
    }
    (text, last)
}

/// Runs one action at a time, and keeps the last one with its output.
#[derive(Default)]
pub(super) struct ActionRunner {
    current: Mutex<Option<Arc<Mutex<ActionProcess>>>>,
}

impl ActionRunner {
    /// Returns the progress of the running or last action; `None` if there was none.
    pub fn current_progress(&self) -> Option<ActionProgress> {
        lock_mutex(&self.current)
            .as_ref()
            .map(|process| lock_mutex(process).read_progress())
    }

    /// Starts sdtd with these arguments. Fails if another action still runs.
    pub fn start_action(
        &self,
        invocation: &SelfInvocation,
        arguments: &[String],
    ) -> io::Result<()> {
        let mut current = lock_mutex(&self.current);
        if current
            .as_ref()
            .is_some_and(|process| lock_mutex(process).read_progress().exit.is_none())
        {
            return Err(io::Error::other("another action has not ended yet"));
        }

        let (mut reader, writer) = io::pipe()?;
        let mut command = Command::new(&invocation.program);
        command
            .args(arguments)
            .arg("-i")
            .arg(&invocation.inventory)
            .args(&invocation.options);
        let words: Vec<String> = command
            .get_args()
            .map(|word| quote_if_needed(&word.to_string_lossy()))
            .collect();
        command.env(ANSWERS_VARIABLE, "1").env("NO_COLOR", "1");
        command.env_remove(FILTER_VARIABLE);
        command.envs(invocation.sudo_keyring.child_environment());
        // In its own process group, the child does not get the dashboard's Ctrl-C.
        command
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(writer.try_clone()?)
            .stderr(writer);

        let mut child = command.spawn()?;
        let process = Arc::new(Mutex::new(ActionProcess {
            command: format!("sdtd {}", words.join(" ")),
            input: child.stdin.take(),
            child,
            output: Vec::new(),
            answer_count: 0,
        }));
        *current = Some(Arc::clone(&process));

        std::thread::spawn(move || {
            let mut buffer = [0; 8192];
            while let Ok(length @ 1..) = reader.read(&mut buffer) {
                let output = &mut lock_mutex(&process).output;
                output.extend(&buffer[..length]);
                output.drain(..output.len().saturating_sub(MAX_OUTPUT_BYTES));
            }
        });
        Ok(())
    }

    /// Sends the first line of `answer` to the action. Fails unless the question `id` is open.
    pub fn answer_question(&self, id: &str, answer: &str) -> io::Result<()> {
        let current = lock_mutex(&self.current);
        let mut process = current
            .as_deref()
            .map(lock_mutex)
            .ok_or(io::ErrorKind::NotFound)?;
        if process
            .read_progress()
            .question
            .is_none_or(|question| question.id != id)
        {
            return Err(io::Error::other("this question is no longer open"));
        }

        let line = format!("{:.200}\n", answer.lines().next().unwrap_or_default());
        process
            .input
            .as_mut()
            .ok_or(io::ErrorKind::BrokenPipe)?
            .write_all(line.as_bytes())?;
        process.output.extend(line.as_bytes());
        process.answer_count += 1;
        Ok(())
    }

    /// Asks the action with this process ID to end after the steps under way.
    ///
    /// SIGINT is sent only once: a second one would end the action in the middle of a step.
    pub fn interrupt_action(&self, pid: u32) -> io::Result<()> {
        let current = lock_mutex(&self.current);
        let mut process = current
            .as_deref()
            .map(lock_mutex)
            .ok_or(io::ErrorKind::NotFound)?;
        if process.child.id() == pid
            && process.input.take().is_some()
            && process.child.try_wait()?.is_none()
        {
            kill_process(Pid::from_child(&process.child), Signal::INT)?;
        }
        Ok(())
    }
}

fn lock_mutex<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_trailing_question_record_is_open() {
        let question = Question {
            text: "Continue?".to_owned(),
            is_yes_no: true,
        };
        let asked = format!("plan\n{}", question.to_record());
        assert_eq!(
            split_off_question(&asked),
            ("plan\n".to_owned(), Some(question))
        );

        let answered = format!("{asked}yes\npi1 (10.0.0.1): ");
        let shown = "plan\nContinue? [y/N] yes\npi1 (10.0.0.1): ";
        assert_eq!(split_off_question(&answered), (shown.to_owned(), None));
    }
}
