//! The work behind `sdtd produce`, `consume`, `groups reset` and `bench`. It reaches a service
//! through the driver's `MessageClient`, and knows no protocol.
//!
//! - `produce`: `message_input` turns lines (`line_source`, `message_text`) or synthetic messages
//!   (`samples`) into messages, and a `message_feeder` paces them.
//! - `consume`: a `message_filter` selects messages, and `message_text` writes them as lines.
//! - `groups reset`: `offset_reset` plans the new offsets.
//! - The dashboard: a `value_chart` has the recent values of a field.
//! - `bench`: [`mod@bench`] generates load, measures it, and identifies the bottleneck.
//!
//! See `docs/design/live-cluster.md`.

mod ambiguous_lines;
mod bench;
mod field_conditions;
mod line_source;
mod message_feeder;
mod message_filter;
mod message_input;
mod message_text;
mod offset_reset;
mod quantities;
mod samples;
mod value_chart;

pub use bench::{
    BenchEvent, BenchResult, BenchRun, BenchVerdict, Bottleneck, LatencyPercentiles, LoadForecast,
    LoadPlacement, PayloadKind, SecondMeasurement, StepMeasurement, Workload, run_load_worker,
};
pub use field_conditions::FieldConditions;
pub use line_source::{LineFormat, LineSource};
pub use message_feeder::MessageFeeder;
pub use message_filter::{FilterVerdict, MessageFilter};
pub use message_input::{MessageInput, PartitionChoice};
pub use message_text::{MessageFormat, can_disturb_terminal, write_escaped};
pub use offset_reset::{OffsetChange, ResetTarget, plan_offset_reset};
pub use quantities::{
    format_local_time, format_percent, format_size, format_throughput, name_time_zone, now_ms,
    parse_bytes, parse_duration, parse_position,
};
pub use samples::SampleKind;
pub use value_chart::{ChartFields, MAX_LINES, ValueChart};
