//! Caches the responses that several probes of one cluster check need.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::{Mutex, OnceCell};

/// A cache of driver answers that several probes of the same check can share.
#[derive(Default)]
pub struct AnswerCache(Mutex<BTreeMap<(String, TypeId), CachedAnswer>>);

/// A cached answer; the cell is empty while the answer is being fetched.
type CachedAnswer = Arc<OnceCell<Box<dyn Any + Send + Sync>>>;

impl AnswerCache {
    /// Returns the answer cached under `name`. The first caller runs `ask` to fetch it; concurrent
    /// callers wait.
    pub async fn get_or_ask<T: Clone + Send + Sync + 'static>(
        &self,
        name: &str,
        ask: impl Future<Output = T>,
    ) -> T {
        let key = (name.to_owned(), TypeId::of::<T>());
        let cell = Arc::clone(self.0.lock().await.entry(key).or_default());
        let answer =
            cell.get_or_init(|| async { Box::new(ask.await) as Box<dyn Any + Send + Sync> });
        let answer = answer.await.downcast_ref::<T>();
        answer.expect("the key has its type").clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn value_is_fetched_once_per_name() {
        let (shared, asked) = (AnswerCache::default(), AtomicUsize::new(0));
        let ask = |name: &'static str| {
            shared.get_or_ask(name, async {
                tokio::task::yield_now().await;
                asked.fetch_add(1, Ordering::Relaxed)
            })
        };
        assert_eq!(join_all(["a", "a", "a"].map(ask)).await, [0, 0, 0]);
        assert_eq!(ask("b").await, 1);
        assert_eq!(ask("a").await, 0);
    }

    #[tokio::test]
    async fn fetches_for_different_names_run_concurrently() {
        let (shared, asked) = (AnswerCache::default(), tokio::sync::Notify::new());
        let first = shared.get_or_ask("a", asked.notified());
        let second = shared.get_or_ask("b", async { asked.notify_one() });
        let both = async { tokio::join!(first, second) };
        let within = std::time::Duration::from_secs(5);
        assert!(tokio::time::timeout(within, both).await.is_ok());
    }
}
