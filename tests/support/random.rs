//! Random numbers that are the same in every run.

/// The seed unless `SDTD_SEED` gives another.
const DEFAULT_SEED: u64 = 1;

/// Returns a generator seeded by `SDTD_SEED`, or else by a fixed number.
pub fn seeded_rng() -> fastrand::Rng {
    let seed = std::env::var("SDTD_SEED").map_or(DEFAULT_SEED, |seed| {
        seed.parse().expect("SDTD_SEED is a whole number")
    });
    fastrand::Rng::with_seed(seed)
}
