//! Runs independent work on all processors.

use std::num::NonZero;
use std::thread;

/// The smallest number of items for which several threads are worthwhile.
const MIN_PARALLEL_ITEMS: usize = 32;

/// Applies `make` to all items, and returns the results in order.
pub(super) fn parallel_map<T: Sync, R: Send>(all: &[T], make: impl Fn(&T) -> R + Sync) -> Vec<R> {
    if all.len() < MIN_PARALLEL_ITEMS {
        return all.iter().map(make).collect();
    }

    let workers = thread::available_parallelism().map_or(1, NonZero::get);
    let part = all.len().div_ceil(workers);
    let make = &make;
    thread::scope(|scope| {
        // Collecting spawns all threads before the first is joined.
        let parts = all.chunks(part);
        let parts: Vec<_> = parts
            .map(|part| scope.spawn(move || part.iter().map(make).collect::<Vec<R>>()))
            .collect();

        let ended = parts.into_iter().map(thread::ScopedJoinHandle::join);
        ended
            .flat_map(|made| made.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}

#[cfg(test)]
mod tests {
    use super::parallel_map;

    #[test]
    fn results_keep_input_order() {
        for count in [0, 1, 31, 32, 33, 1001] {
            let all: Vec<usize> = (0..count).collect();
            let twice = parallel_map(&all, |n| n * 2);
            assert_eq!(twice, all.iter().map(|n| n * 2).collect::<Vec<_>>());
        }
    }
}
