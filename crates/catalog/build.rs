//! Rebuilds the crate when a file of `templates/` is added, which `include_dir!` does not notice.

fn main() {
    println!("cargo::rerun-if-changed=../../templates");
}
