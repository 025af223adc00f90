//! What a host prints for its facts.

#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    _ = sdtd_facts::parse_facts(text);
});
