//! Decodes a response with a bound on the memory that its arrays can allocate.
//!
//! The decoder allocates an array's elements before it reads them, and accepts as many as the frame
//! has bytes left. An element takes up to 200 bytes, so a frame of 32 MiB could allocate gigabytes.
//! Nearly all bytes of a real frame of that size are records, which are not copied. So the decoder
//! only gets a small budget for all other bytes.

use std::ops::Range;

use bytes::{Buf, Bytes};
use kafka_protocol::protocol::Decodable;
use kafka_protocol::protocol::buf::{ByteBuf, NotEnoughBytesError};

/// The budget for numbers and lengths in one response. The metadata of a partition with three
/// replicas take 42 bytes, so this is enough for about 25,000 partitions.
const MAX_FIELD_BYTES: usize = 1 << 20;

/// A response body that does not match the schema of its API version.
#[derive(Debug, thiserror::Error)]
#[error("version {version}: {source}")]
pub(crate) struct DecodeError {
    version: i16,
    source: anyhow::Error,
}

/// Decodes the body of a response; the error says what is wrong with it.
pub(crate) fn decode_response<R: Decodable>(body: Bytes, version: i16) -> Result<R, DecodeError> {
    let mut body = BoundedBody {
        bytes: body,
        budget: MAX_FIELD_BYTES,
    };
    R::decode(&mut body, version).map_err(|source| DecodeError { version, source })
}

/// A response body that reports no more remaining bytes than its budget. Strings and byte arrays do
/// not count against the budget.
struct BoundedBody {
    bytes: Bytes,
    budget: usize,
}

impl Buf for BoundedBody {
    fn remaining(&self) -> usize {
        self.bytes.len().min(self.budget)
    }

    fn chunk(&self) -> &[u8] {
        &self.bytes[..self.remaining()]
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
        self.budget = self.budget.saturating_sub(count);
    }
}

impl ByteBuf for BoundedBody {
    fn peek_bytes(&mut self, range: Range<usize>) -> Bytes {
        self.bytes.peek_bytes(range)
    }

    fn get_bytes(&mut self, size: usize) -> Bytes {
        self.bytes.get_bytes(size)
    }

    fn try_get_bytes(&mut self, size: usize) -> Result<Bytes, NotEnoughBytesError> {
        self.bytes.try_get_bytes(size)
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use kafka_protocol::messages::FetchResponse;
    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use kafka_protocol::protocol::Encodable as _;

    use super::*;

    #[test]
    fn a_list_may_not_claim_all_bytes_of_a_large_frame() {
        // The throttle time, and then the number of topics.
        let mut body = [0, 8 << 20].map(i32::to_be_bytes).concat();
        body.resize(9 << 20, 0);
        let error = decode_response::<FetchResponse>(body.into(), 4).unwrap_err();
        assert!(error.to_string().contains("Array length"), "{error}");
    }

    #[test]
    fn messages_do_not_count_against_the_budget() {
        let partition = PartitionData::default().with_records(Some(vec![7; 2 << 20].into()));
        let topic = FetchableTopicResponse::default().with_partitions(vec![partition; 2]);
        let response = FetchResponse::default().with_responses(vec![topic]);
        let mut body = BytesMut::new();
        response.encode(&mut body, 12).unwrap();
        assert_eq!(decode_response(body.freeze(), 12).ok(), Some(response));
    }
}
