//! The work behind `sdtd produce`, `consume`, `groups reset` and `bench`, independent of any service's protocol.
//!
//! See `docs/design/live-cluster.md`.

pub mod bench;
pub mod message_feeder;
pub mod message_filter;
pub mod message_input;
pub mod message_text;
pub mod offset_reset;
pub mod quantities;
pub mod samples;
