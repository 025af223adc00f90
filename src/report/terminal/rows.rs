//! The live progress rows: kept in a fixed order, and animated by one thread.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};

use sdtd_model::id::HostName;

use crate::report::OutputResult;
use crate::report::output::Output;

/// The limit on host rows, to fit a small screen; the status row counts the other hosts too.
const MAX_HOST_ROWS: usize = 12;
/// How often spinners and clocks move.
const TICK_INTERVAL: Duration = Duration::from_millis(100);

/// The key of a live row, which also orders the rows: the status, a package, a host, or a wait.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RowKey {
    /// The progress of the phase or wave.
    Status,
    /// A package being fetched.
    Package(String),
    /// A host being worked on.
    Host(HostName),
    /// A wait: the wave, and who is waited for.
    Waiting(String, String),
}

/// The layout of a live row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RowStyle {
    /// A spinner at the left edge.
    Title,
    /// The row is indented and shows a spinner.
    Spinner,
    /// A bar: bytes done, bytes in all.
    Bytes(u64, u64),
}

/// The progress bar of each live row.
type ProgressBars = BTreeMap<RowKey, ProgressBar>;

/// The spinners and progress bars that are redrawn at the bottom of the terminal.
pub(super) struct ProgressRows {
    multi: MultiProgress,
    bars: Arc<Mutex<ProgressBars>>,
    colour: bool,
    ticker: Option<RowTicker>,
}

impl ProgressRows {
    /// Creates rows on standard output, and starts the thread that animates them.
    pub fn on_stdout(output: &Output) -> Self {
        let mut rows = Self::on_target(ProgressDrawTarget::stdout(), output);
        rows.ticker = Some(RowTicker::start(&rows.bars));
        rows
    }

    /// Creates rows that are drawn to `target`, and that no thread animates.
    pub fn on_target(target: ProgressDrawTarget, output: &Output) -> Self {
        let multi = MultiProgress::with_draw_target(target);
        Self {
            multi,
            bars: Arc::default(),
            colour: output.has_color(),
            ticker: None,
        }
    }

    /// Returns a handle that can hide all rows, for example during a question.
    pub fn terminal_screen(&self) -> TerminalScreen {
        TerminalScreen {
            multi: Some(self.multi.clone()),
        }
    }

    /// Hides the rows while `write` prints lines, then shows them again below.
    pub fn print_above(&self, write: impl FnOnce() -> OutputResult) -> OutputResult {
        self.multi.suspend(write)
    }

    /// Creates or updates a row. A new host gets none if [`MAX_HOST_ROWS`] are shown.
    pub fn set_row(&self, key: RowKey, style: RowStyle, name: String, text: String) {
        let Some(bar) = self.find_or_add_bar(key) else {
            return;
        };
        bar.set_prefix(name);
        match style {
            RowStyle::Bytes(done, total) => {
                // Reset the rate estimate when a new transfer begins in an existing row.
                if bar.length() != Some(total) {
                    bar.set_length(total);
                    bar.set_style(self.bar_style(style));
                    bar.set_position(done);
                    bar.reset_eta();
                }
                bar.set_position(done);
            }
            RowStyle::Title | RowStyle::Spinner => {
                bar.unset_length();
                bar.set_style(self.bar_style(style));
            }
        }
        bar.set_message(text);
    }

    fn find_or_add_bar(&self, key: RowKey) -> Option<ProgressBar> {
        let mut bars = lock_bars(&self.bars);
        if let Some(bar) = bars.get(&key) {
            return Some(bar.clone());
        }

        let is_host = |key: &RowKey| matches!(key, RowKey::Host(_));
        if is_host(&key) && bars.keys().filter(|key| is_host(key)).count() >= MAX_HOST_ROWS {
            return None;
        }

        let place = bars.keys().filter(|other| **other < key).count();
        let blank = ProgressBar::no_length().with_style(self.bar_style(RowStyle::Spinner));
        let bar = self.multi.insert(place, blank);
        bars.insert(key, bar.clone());
        Some(bar)
    }

    fn bar_style(&self, style: RowStyle) -> ProgressStyle {
        let template = match (style, self.colour) {
            (RowStyle::Title, false) => "{spinner} {prefix}{elapsed:>4}  {wide_msg}",
            (RowStyle::Title, true) => "{spinner:.cyan} {prefix:.bold}{elapsed:>4.dim}  {wide_msg}",
            (RowStyle::Spinner, false) => "  {spinner} {prefix}{elapsed:>4}  {wide_msg}",
            (RowStyle::Spinner, true) => "  {spinner:.cyan} {prefix}{elapsed:>4.dim}  {wide_msg}",
            (RowStyle::Bytes(..), false) => {
                "  {spinner} {prefix}{elapsed:>4}  {bar:18} {percent:>3}%  \
                 {binary_bytes_per_sec:>12}  {wide_msg}"
            }
            (RowStyle::Bytes(..), true) => {
                "  {spinner:.cyan} {prefix}{elapsed:>4.dim}  {bar:18.cyan/black.bright} \
                 {percent:>3}%  {binary_bytes_per_sec:>12.dim}  {wide_msg}"
            }
        };
        ProgressStyle::with_template(template)
            .unwrap_or_else(|_| ProgressStyle::default_spinner())
            .progress_chars("━╸─")
            .tick_chars("⠋⠙⠹⠸⠼⠴⠦⠧⠇⠏ ")
    }

    /// Removes the live row with this key from the terminal, if there is one.
    pub fn remove_row(&self, key: &RowKey) {
        let bar = lock_bars(&self.bars).remove(key);
        if let Some(bar) = bar {
            bar.finish_and_clear();
            self.multi.remove(&bar);
        }
    }

    /// Removes the rows for which the condition holds.
    pub fn remove_rows_if(&self, is_over: impl Fn(&RowKey) -> bool) {
        let keys: Vec<_> = lock_bars(&self.bars)
            .keys()
            .filter(|key| is_over(key))
            .cloned()
            .collect();
        for key in &keys {
            self.remove_row(key);
        }
    }
}

impl Drop for ProgressRows {
    fn drop(&mut self) {
        self.ticker.take();
        self.remove_rows_if(|_| true);
    }
}

/// A handle that can hide the live rows while something else uses the terminal, such as a question.
#[derive(Debug, Clone, Default)]
pub struct TerminalScreen {
    multi: Option<MultiProgress>,
}

impl TerminalScreen {
    /// Hides all live rows while `ask` runs, and returns its result.
    pub fn suspend<R>(&self, ask: impl FnOnce() -> R) -> R {
        match &self.multi {
            Some(multi) => multi.suspend(ask),
            None => ask(),
        }
    }
}

/// The thread that animates the spinners and clocks of all rows.
struct RowTicker {
    stop: Option<mpsc::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl RowTicker {
    fn start(bars: &Arc<Mutex<ProgressBars>>) -> Self {
        let bars = Arc::clone(bars);
        let (stop, stopped) = mpsc::channel();
        let thread = thread::spawn(move || {
            while stopped.recv_timeout(TICK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                // Release the lock before drawing, which may block while a prompt is open.
                let now: Vec<_> = lock_bars(&bars).values().cloned().collect();
                now.iter().for_each(ProgressBar::tick);
            }
        });
        Self {
            stop: Some(stop),
            thread: Some(thread),
        }
    }
}

impl Drop for RowTicker {
    fn drop(&mut self) {
        // Dropping the sender ends the thread's loop.
        self.stop.take();
        if let Some(thread) = self.thread.take() {
            // A panic of the animation thread must not end the run.
            let _ = thread.join();
        }
    }
}

/// Locks the progress bars, even if another thread failed while it held the lock.
fn lock_bars(bars: &Mutex<ProgressBars>) -> MutexGuard<'_, ProgressBars> {
    bars.lock().unwrap_or_else(PoisonError::into_inner)
}
