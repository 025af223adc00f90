//! Fuzzes the parsing of a backup's manifest.

#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    if let Ok(manifest) = serde_json::from_str::<sdtd_backup::Manifest>(text) {
        _ = (manifest.size(), manifest.failed_services());
    }
});
