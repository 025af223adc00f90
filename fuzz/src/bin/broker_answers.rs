//! Fuzzes the decoding of a broker's responses.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    sdtd_kafka::fuzzing::decode_response(bytes);
});
