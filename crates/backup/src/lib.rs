//! Backups of the data that services store, their rehearsal and their restore. See
//! `docs/guides/backup.md`.
//!
//! 1. A store is a service with a backup hook, or one with topics. Its dump can be restored on
//!    other hosts, and on another number of hosts.
//! 2. Dumps are streams from a host through this machine to a file. None is held in memory.
//! 3. A backup gets its final name only when it is fully written, and lists all its gaps. A backup
//!    that lacks a store never evicts one that has it.
//! 4. The counts and digests in the manifest are those of the dump, not those of the running store.
//! 5. A restore replaces nothing before every store has loaded its dump beside its data, and the
//!    same records were read back. A table that fails this trial is left out, and the rest goes on.
//! 6. Damaged live data are named, but never block a restore.
//!
//! [`create_backup`] writes a backup into a [`BackupFolder`], and its [`Manifest`] says what is in
//! it. A restore begins with a [`PreparedRestore`], which has checked the files and can rehearse
//! them; its `restore` stops the [`StoreClients`] and replaces the data.
//!
//! Both work on a `Store`, of which there are three kinds: `hook_store` runs a service's hook,
//! `sharded_store` runs it on all instances, and `topic_store` is a client of the service's driver.
//! Hooks and files alike are shell scripts whose input or output is a stream (`script_stream`), so
//! a folder may be on this machine or on a host. `schedule` decides when `sdtd watch` makes a
//! backup.

mod backup_folder;
mod backup_run;
mod cluster_setup;
mod data_summary;
mod dump_file;
mod hook_store;
mod host_notes;
mod manifest;
mod message_line;
mod prepared_restore;
mod restore_run;
mod retention;
mod schedule;
mod script_stream;
mod selection;
mod sharded_store;
mod store;
mod store_clients;
mod store_results;
mod table_filter;
mod topic_dump;
mod topic_load;
mod topic_restore;
mod topic_store;

pub use backup_folder::{BackupFolder, BackupLocation, StoredBackup};
pub use backup_run::{BackupOptions, create_backup};
pub use cluster_setup::ClusterSetup;
pub use data_summary::describe_counts;
pub use host_notes::{is_complete_backup, note_backup};
pub use manifest::{BackupGap, Manifest};
pub use prepared_restore::KeyChange;
pub use prepared_restore::PreparedRestore;
pub use restore_run::{RestoreError, RestoreOptions, RestoreReport, StoreState};
pub use schedule::{
    Attempt, BackupSchedule, Round, ScheduleFailure, end_schedule, local_path, read_backup_failure,
    read_command_failure, read_json_or_default, update_lagging_hosts, write_json_atomically,
};
pub use selection::DataSelector;
pub use store_clients::StoreClients;
pub use store_results::PresentData;
