//! Writes the text of an inventory: a first [`draft`], a change of the user's own file ([`edit`],
//! [`host_replacement`]), or a copy without secrets ([`redact`]).
//!
//! Each returns a text. The caller writes the file.

pub(crate) mod draft;
pub mod edit;
pub mod host_replacement;
pub(crate) mod redact;
