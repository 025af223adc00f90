//! The full screen of `sdtd top`: draws the view, reads keys, and restores the terminal on exit.

use std::io::{self, Write};
use std::time::Duration;

use crossterm::terminal::{self, Clear, ClearType};
use crossterm::{cursor, event, execute, queue, style};
use tokio::signal::unix::{SignalKind, signal};
use tracing::debug;

use sdtd_model::{StopSignal, unix_time_seconds};
use sdtd_monitor::{Collector, FindingTracker};

use super::output::standard_output;
use super::top_view::TopView;

/// The terminal's alternate screen in raw mode, which is left when this value is dropped.
struct FullScreen;

impl FullScreen {
    /// Switches to raw mode and the alternate screen, and hides the cursor.
    fn enter() -> io::Result<Self> {
        terminal::enable_raw_mode()?;

        // From here on, an error drops `screen`, which leaves raw mode.
        let screen = Self;
        execute!(io::stdout(), terminal::EnterAlternateScreen, cursor::Hide)?;
        Ok(screen)
    }

    /// Replaces the screen's lines, each cut to `width` and with secrets masked.
    fn draw(&self, lines: &[String], width: usize) -> io::Result<()> {
        let output = standard_output();
        let mut frame = Vec::new();
        for (row, line) in (0..).zip(lines) {
            let line = output.format_text(line);
            // The last column stays free: clearing the rest of a full line would erase its last
            // character.
            let line = console::truncate_str(&line, width.max(2) - 1, "…");
            queue!(
                frame,
                cursor::MoveTo(0, row),
                style::Print(line),
                Clear(ClearType::UntilNewLine)
            )?;
        }

        io::stdout().write_all(&frame)?;
        io::stdout().flush()
    }
}

impl Drop for FullScreen {
    fn drop(&mut self) {
        if let Err(error) = execute!(io::stdout(), cursor::Show, terminal::LeaveAlternateScreen) {
            debug!(%error, "could not leave the alternate screen");
        }
        if let Err(error) = terminal::disable_raw_mode() {
            debug!(%error, "could not leave raw mode");
        }
    }
}

/// Shows a new snapshot on the full screen each second and handles keys, until the user quits or a
/// signal arrives.
///
/// # Errors
/// The I/O error if the terminal can't be used.
pub(crate) async fn show_until_quit(
    cluster: &str,
    collector: &Collector,
    stop: &StopSignal,
) -> io::Result<()> {
    let mut terminated = signal(SignalKind::terminate())?;
    let screen = FullScreen::enter()?;

    // Reading a key blocks, so it has a thread of its own.
    let (sender, mut events) = tokio::sync::mpsc::channel(16);
    std::thread::spawn(move || while sender.blocking_send(event::read()).is_ok() {});

    let mut timer = tokio::time::interval(Duration::from_secs(1));
    let mut view = TopView::default();
    let mut snapshot = collector.snapshot();
    let mut tracker = FindingTracker::default();
    while !stop.is_cancelled() {
        tokio::select! {
            _ = timer.tick() => snapshot = collector.snapshot(),
            _ = terminated.recv() => break,
            Some(event) = events.recv() => {
                let key = event?.as_key_press_event();
                if key.is_some_and(|key| view.handle_key(key, &snapshot).is_break()) {
                    break;
                }
            }
        }

        let now = unix_time_seconds();
        tracker.add_snapshot(&snapshot, now);
        let findings = tracker.list_shown_findings(now);
        let (width, height) = terminal::size()?;
        screen.draw(
            &view.render_screen(cluster, &snapshot, &findings, height.into()),
            width.into(),
        )?;
    }
    Ok(())
}
