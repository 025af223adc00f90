//! YAML as a tree whose every node knows where it was written.
//!
//! [`tree`] parses a text, and [`variables`] replaces `${NAME}` in its values. Nothing here knows
//! what a key means.

mod node;
pub mod tree;
mod tree_builder;
pub(crate) mod variables;
