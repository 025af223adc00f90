//! The seed and the settings that the random tests of all crates share.

use proptest::test_runner::{Config, RngSeed};

/// The seed that is used unless `SDTD_SEED` is set.
const DEFAULT_SEED: u64 = 1;

/// Returns the seed of all random tests: that of `SDTD_SEED`, or else a fixed number.
#[must_use]
pub fn random_seed() -> u64 {
    std::env::var("SDTD_SEED").map_or(DEFAULT_SEED, |seed| {
        seed.parse().expect("SDTD_SEED is a whole number")
    })
}

/// Returns the settings for a property test that tries the same `cases` inputs in every run.
///
/// The seed is enough to repeat a failure, so no regression files are written into the tree.
#[must_use]
pub fn property_config(cases: u32) -> Config {
    Config {
        cases,
        rng_seed: RngSeed::Fixed(random_seed()),
        failure_persistence: None,
        ..Config::default()
    }
}
