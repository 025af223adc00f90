//! The timeout of a whole test.
//!
//! Whatever waits for a command or a condition calls [`check`], so a late test fails by a panic, and
//! cleans up as after any other failure. A test that is blocked elsewhere is left to a watchdog.

use std::cell::Cell;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

thread_local! {
    /// When this thread's test began, and how long it may take.
    static LIMIT: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) };
}

/// Removes the limit, however the test ends.
struct LimitScope;

impl Drop for LimitScope {
    fn drop(&mut self) {
        LIMIT.set(None);
    }
}

/// Runs a test with a timeout. If it has not even failed by `timeout + grace`, another thread calls
/// `on_hang`.
pub fn run_within(
    (timeout, grace): (Duration, Duration),
    test: impl FnOnce(),
    on_hang: impl FnOnce() + Send,
) {
    std::thread::scope(|scope| {
        let (_is_running, has_ended) = channel::<()>();
        scope.spawn(move || {
            if has_ended.recv_timeout(timeout + grace) == Err(RecvTimeoutError::Timeout) {
                on_hang();
            }
        });

        LIMIT.set(Some((Instant::now(), timeout)));
        let _limit = LimitScope;
        test();
    });
}

/// Fails if this thread's test has run out of time, unless it is already cleaning up.
#[track_caller]
pub fn check() {
    if let Some((began, timeout)) = LIMIT.get()
        && !std::thread::panicking()
    {
        assert!(began.elapsed() < timeout, "timed out after {timeout:?}");
    }
}

#[test]
#[should_panic = "timed out after 50ms"]
fn a_late_test_fails_while_it_waits_for_a_command() {
    let limits = (Duration::from_millis(50), Duration::from_secs(600));
    let mut sleep = std::process::Command::new("sleep");
    let test = || _ = super::cli::run_with_timeout(sleep.arg("60"), 120);
    run_within(limits, test, || ());
}

#[test]
fn the_watchdog_is_called_for_a_blocked_test() {
    let (release, blocked) = channel();
    let test = || blocked.recv_timeout(Duration::from_secs(60)).unwrap();
    run_within((Duration::ZERO, Duration::ZERO), test, move || {
        release.send(()).unwrap();
    });
    check();
}
