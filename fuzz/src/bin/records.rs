//! Fuzzes the parsing of a host's record and ledger.

#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    _ = sdtd_facts::parse_record(text);
    _ = sdtd_facts::Ledger::parse(text).to_text();
});
