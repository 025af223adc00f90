//! The work behind `sdtd produce`, `consume`, `groups reset` and `bench`. It reaches a service
//! through the driver's `MessageClient`, and knows no protocol.
//!
//! - `produce`: [`message_input`] turns lines ([`message_text`]) or invented messages ([`samples`])
//!   into messages, and a [`message_feeder`] paces them.
//! - `consume`: a [`message_filter`] selects messages, and [`message_text`] writes them as lines.
//! - `groups reset`: [`offset_reset`] plans the new offsets.
//! - The dashboard: a [`value_chart`] has the recent values of a field.
//! - `bench`: [`mod@bench`] generates load, measures it, and names what limits the cluster.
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
pub mod value_chart;
