//! Fuzzes the parsing of the output of the script that gathers a host's facts.

#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    _ = sdtd_facts::parse_facts(text);
});
