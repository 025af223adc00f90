//! The program as a user runs it: a file for each command or feature. No real service is started.

mod backup;
mod boards;
pub mod bundle;
mod check;
mod compatibility;
mod confirmation;
mod dashboard;
mod dashboard_service;
mod debug_log;
mod docs;
mod inherited_files;
mod init;
mod install_script;
mod lock_requirements;
mod native_code;
mod package_sources;
mod report;
mod scale;
mod secrets;
mod service;
mod service_guide;
mod support;
mod timings;
mod true_status;
mod trust;
mod typed_confirmation;
mod upstream_archives;
