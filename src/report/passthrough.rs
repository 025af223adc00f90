//! The standard streams of sdtd, for a command whose bytes pass through unchanged and unmasked.

use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt as _;

use tokio::fs::File;
use tracing::debug;

/// Unbuffered copies of the standard streams.
pub struct StandardStreams {
    /// An unbuffered copy of standard input.
    pub input: File,
    /// An unbuffered copy of standard output.
    pub output: File,
    /// An unbuffered copy of standard error.
    pub errors: File,
}

impl StandardStreams {
    /// Duplicates the three file descriptors.
    ///
    /// # Errors
    /// When the process has too many open files.
    pub fn duplicate() -> io::Result<Self> {
        Ok(Self {
            input: duplicate(io::stdin())?.into(),
            output: duplicate(io::stdout())?.into(),
            errors: duplicate(io::stderr())?.into(),
        })
    }

    /// Whether both input and output are a terminal.
    #[must_use]
    pub fn are_terminal() -> bool {
        io::stdin().is_terminal() && io::stdout().is_terminal()
    }

    /// Whether the input is a pipe, a socket or a file, and so neither a terminal nor `/dev/null`.
    #[must_use]
    pub fn is_input_redirected() -> bool {
        let metadata = duplicate(io::stdin()).and_then(|input| input.metadata());
        metadata.is_ok_and(|metadata| !metadata.file_type().is_char_device())
    }
}

fn duplicate(stream: impl AsFd) -> io::Result<std::fs::File> {
    Ok(stream.as_fd().try_clone_to_owned()?.into())
}

/// Keeps the terminal in raw mode until it is dropped, so that keys such as Ctrl-C arrive as input.
pub struct RawMode(());

impl RawMode {
    /// Switches the terminal to raw mode.
    ///
    /// # Errors
    /// When there is no terminal.
    pub fn enter() -> io::Result<Self> {
        crossterm::terminal::enable_raw_mode().map(Self)
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        if let Err(error) = crossterm::terminal::disable_raw_mode() {
            debug!(%error, "could not restore the terminal");
        }
    }
}
