//! The manifest of a backup.

#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    if let Ok(manifest) = serde_json::from_str::<sdtd_backup::Manifest>(text) {
        _ = (manifest.size(), manifest.failed_services());
    }
});
