//! Renders the catalog's templates into the desired state of each instance.
//!
//! Rendering starts from a `RenderContext` (`context.rs`), which is made for one placement.
//! `instance.rs` renders an instance with it, and the other files add one subject each.
//!
//! A plan renders every instance, and most templates list all members of a role. So what instances
//! share is computed once (`cache.rs`, `shared_values.rs`). The values that a single instance's
//! templates read are put together in `view/template_values.rs`.

pub(crate) mod cache;
pub(crate) mod certificates;
mod command_line;
pub(crate) mod context;
mod instance;
mod obsolete_files;
mod peer_addresses;
mod shared_values;
mod shell_profile;
