//! Splits work into batches, so that the fixed cost of a request or a wait is paid once for many
//! small items.

/// Splits items into consecutive batches whose weights add up to at most `limit`. A heavier item
/// gets a batch of its own.
pub fn split_by_weight<T>(items: &[T], limit: u64, weigh: impl Fn(&T) -> u64) -> Vec<&[T]> {
    let mut batches = Vec::new();
    let mut rest = items;
    while !rest.is_empty() {
        let mut total = 0_u64;
        let fitting = rest.iter().take_while(|item| {
            total = total.saturating_add(weigh(item));
            total <= limit
        });
        let (batch, later) = rest.split_at(fitting.count().max(1));
        batches.push(batch);
        rest = later;
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn light_items_share_a_batch_and_a_heavy_one_is_alone() {
        let batches = split_by_weight(&[4, 6, 1, u64::MAX, 0, 10, 3], 10, |weight| *weight);
        assert_eq!(batches, [&[4, 6][..], &[1], &[u64::MAX], &[0, 10], &[3]]);
        assert!(split_by_weight(&[0_u64; 0], 10, |weight| *weight).is_empty());
    }
}
