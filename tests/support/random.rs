//! Random numbers that are the same in every run.

/// Returns a generator seeded by `SDTD_SEED`, or else by a fixed number.
pub fn seeded_rng() -> fastrand::Rng {
    fastrand::Rng::with_seed(sdtd_testkit::random_seed())
}
