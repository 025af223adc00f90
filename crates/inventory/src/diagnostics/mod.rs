//! Diagnostics for an inventory: errors and warnings, their positions, and their rendering.
//!
//! A [`finding`] has a [`source_span`]. The other modules produce its help text.

pub(crate) mod finding;
pub(crate) mod missing_space;
pub mod nearest;
pub(crate) mod pasted_text;
pub(crate) mod source_span;
pub(crate) mod version_hint;
