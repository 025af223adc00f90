//! End-to-end tests of package resolution, from a request to the archive.

mod apt;
mod apt_scripts;
mod bundle;
mod download;
mod made;
mod mirror;
mod places;
mod source_choice;
pub(crate) mod support;
