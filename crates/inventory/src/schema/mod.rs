//! Which keys an inventory has, and what they accept.
//!
//! [`keys`] has the fixed keys, and [`service_options`] derives a service's keys from its
//! descriptor. The readers, the [`json_schema`] and the [`reference`](mod@reference) use both.

pub(crate) mod json_schema;
pub(crate) mod keys;
pub(crate) mod reference;
pub(crate) mod service_options;
