//! Rebuilds the crate when a file of `templates/` is added, which `include_dir!` does not notice.

// Only its feature is needed: see the workspace's `Cargo.toml`.
use syn as _;

fn main() {
    println!("cargo::rerun-if-changed=../../templates");
}
