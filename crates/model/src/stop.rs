//! A request to end a run early.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A shared flag that asks a run to stop once its running steps have finished.
#[derive(Debug, Clone, Default)]
pub struct StopSignal(Arc<AtomicBool>);

impl StopSignal {
    /// Asks the run to stop once its running steps have finished.
    pub fn request(&self) {
        self.0.store(true, Ordering::SeqCst);
    }

    /// Waits until a stop is requested, polling every 50 ms.
    pub async fn wait_until_requested(&self) {
        while !self.is_requested() {
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    }

    /// Whether the run was asked to end.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }
}
