//! Entry points into this crate's parsers for the targets in `fuzz/`.

use bytes::{BufMut as _, Bytes};
use kafka_protocol::messages::{
    ApiVersionsResponse, DescribeConfigsResponse, DescribeGroupsResponse, FetchResponse,
    MetadataResponse,
};

use crate::messaging::record_batches::BatchReader;
use crate::wire::response_body;

/// Decodes a response, whose kind and version are the first two bytes.
pub fn decode_response(input: &[u8]) {
    let [kind, version, body @ ..] = input else {
        return;
    };
    let body = Bytes::copy_from_slice(body);
    let version = i16::from(*version);
    match kind % 5 {
        0 => drop(response_body::decode_response::<ApiVersionsResponse>(
            body, version,
        )),
        1 => drop(response_body::decode_response::<MetadataResponse>(
            body, version,
        )),
        2 => drop(response_body::decode_response::<DescribeConfigsResponse>(
            body, version,
        )),
        3 => drop(response_body::decode_response::<DescribeGroupsResponse>(
            body, version,
        )),
        _ => drop(response_body::decode_response::<FetchResponse>(
            body, version,
        )),
    }
}

/// Builds a record batch from a base offset and the fields after the CRC, and parses it. The length
/// and the CRC are computed here, since no fuzzer would guess them.
pub fn read_record_batch(input: &[u8]) {
    let Some((offset, checked)) = input.split_at_checked(8) else {
        return;
    };
    let mut batch = offset.to_vec();
    batch.put_u32(u32::try_from(checked.len() + 9).unwrap_or_default());
    batch.put_slice(&[0, 0, 0, 0, 2]);
    batch.put_u32(crc_fast::crc32_iscsi(checked));
    batch.put_slice(checked);
    drop(BatchReader::new(0, batch.into(), Vec::new()).read_batch());
}
