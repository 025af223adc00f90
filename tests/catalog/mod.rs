//! The built-in services: what their templates render to, and the rules that each must follow.

mod apps;
mod board_memory;
mod config_keys;
mod descriptors;
mod error_messages;
mod folder_packages;
mod formats;
mod golden_files;
mod heaps;
mod hooks;
mod job_capacity;
mod programs;
mod releases;
mod relock;
mod safe_settings;
mod scripts;
mod service_names;
