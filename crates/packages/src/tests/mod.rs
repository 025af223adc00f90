//! The whole way of a package, from a request to the file.

mod apt;
mod apt_scripts;
mod bundle;
mod download;
mod made;
mod places;
mod source_choice;
pub(crate) mod support;
