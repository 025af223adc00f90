//! Fuzzes the decoding of record batches, which any producer may have written.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    sdtd_kafka::fuzzing::read_record_batch(bytes);
});
