//! What is wrong with an inventory and where, and how that is shown.
//!
//! A [`finding`] has a [`source_span`]. The other modules help to word its remedy.

pub(crate) mod finding;
pub(crate) mod missing_space;
pub mod nearest;
pub(crate) mod source_span;
pub(crate) mod version_hint;
