//! Relays a client's connection to a broker, and replaces the brokers' addresses in responses.
//!
//! A listener of the brokers that advertises `localhost` would need no proxy. But its ports on the
//! client's machine would be fixed at deploy time, and adding it would restart every broker.
//!
//! 1. Requests pass unchanged. The proxy only tracks those whose response may contain addresses.
//! 2. All other responses are streamed without being decoded.
//! 3. `ApiVersions` responses advertise only the versions of these APIs that the proxy can decode.

use std::collections::VecDeque;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    ApiKey, ApiVersionsResponse, BrokerId, DescribeClusterResponse, FindCoordinatorResponse,
    MetadataResponse, ProduceRequest, ProduceResponse, RequestHeader, ResponseHeader,
    ShareAcknowledgeResponse, ShareFetchResponse,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message, StrBytes};
use tokio::io::{
    AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, BufWriter,
};

use sdtd_driver::{ClientProxy, LocalAddresses};
use sdtd_model::dialer::BoxedStream;

use crate::driver::KafkaDriver;
use crate::wire::response_body::decode_response;

/// The largest frame that is read into memory: the default of `socket.request.max.bytes`. The first
/// bytes of HTTP or TLS, read as a frame length, exceed it.
const MAX_FRAME_BYTES: u32 = 100 << 20;
const BUFFER_BYTES: usize = 256 << 10;
/// The highest Fetch version that the proxy advertises. Later responses can carry a new leader's
/// address (KIP-951). Clients work without that hint, and the largest responses then need no
/// decoding.
const MAX_FETCH_VERSION: i16 = 15;
/// The first Produce version whose responses can carry a new leader's address. These versions can't
/// be hidden, since transactions need them (KIP-890).
const MIN_PRODUCE_VERSION_WITH_ADDRESSES: i16 = 10;
/// The APIs whose responses are rewritten, each with the highest version that the proxy can decode.
const REWRITTEN_APIS: [(ApiKey, i16); 7] = [
    (ApiKey::ApiVersions, ApiVersionsResponse::VERSIONS.max),
    (ApiKey::Metadata, MetadataResponse::VERSIONS.max),
    (
        ApiKey::FindCoordinator,
        FindCoordinatorResponse::VERSIONS.max,
    ),
    (
        ApiKey::DescribeCluster,
        DescribeClusterResponse::VERSIONS.max,
    ),
    (ApiKey::Produce, ProduceResponse::VERSIONS.max),
    (ApiKey::ShareFetch, ShareFetchResponse::VERSIONS.max),
    (
        ApiKey::ShareAcknowledge,
        ShareAcknowledgeResponse::VERSIONS.max,
    ),
];

/// A request whose response must be rewritten.
#[derive(Debug, Clone, Copy)]
struct PendingRequest {
    key: ApiKey,
    version: i16,
    correlation_id: i32,
}

/// The pending requests of a connection. Brokers respond in the order of the requests.
#[derive(Default)]
struct PendingRequests(Mutex<VecDeque<PendingRequest>>);

impl PendingRequests {
    fn lock(&self) -> MutexGuard<'_, VecDeque<PendingRequest>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self, correlation_id: i32) -> Option<PendingRequest> {
        self.lock()
            .pop_front_if(|request| request.correlation_id == correlation_id)
    }
}

#[async_trait]
impl ClientProxy for KafkaDriver {
    async fn relay(
        &self,
        client: BoxedStream,
        server: BoxedStream,
        addresses: &dyn LocalAddresses,
    ) -> io::Result<()> {
        let (from_client, to_client) = tokio::io::split(client);
        let (from_server, to_server) = tokio::io::split(server);
        let pending = PendingRequests::default();

        // After the client's last request the broker still responds, and then closes the stream.
        tokio::select! {
            Err(error) = forward_requests(from_client, to_server, &pending) => Err(error),
            result = forward_responses(from_server, to_client, &pending, addresses) => result,
        }
    }
}

async fn forward_requests(
    client: impl AsyncRead + Unpin,
    mut server: impl AsyncWrite + Unpin,
    pending: &PendingRequests,
) -> io::Result<()> {
    let mut client = BufReader::new(client);
    while !client.fill_buf().await?.is_empty() {
        let length = client.read_u32().await?;
        let frame = read_rest(&mut client, &length.to_be_bytes(), length).await?;
        let request = inspect_request(frame.slice(4..));
        pending.lock().extend(request);
        server.write_all(&frame).await?;
        server.flush().await?;
    }
    server.shutdown().await
}

async fn forward_responses(
    server: impl AsyncRead + Unpin,
    client: impl AsyncWrite + Unpin,
    pending: &PendingRequests,
    addresses: &dyn LocalAddresses,
) -> io::Result<()> {
    let mut server = BufReader::with_capacity(BUFFER_BYTES, server);
    let mut client = BufWriter::new(client);
    while !server.fill_buf().await?.is_empty() {
        let length = server.read_u32().await?;
        let correlation_id = server.read_i32().await?;
        let rest = length.saturating_sub(4);

        if let Some(request) = pending.take(correlation_id) {
            let response = read_rest(&mut server, &correlation_id.to_be_bytes(), rest).await?;
            let response = rewrite_response(request, response, addresses)?;
            let length = u32::try_from(response.len()).map_err(io::Error::other)?;
            client.write_u32(length).await?;
            client.write_all(&response).await?;
        } else {
            client.write_u32(length).await?;
            client.write_i32(correlation_id).await?;
            tokio::io::copy_buf(&mut (&mut server).take(rest.into()), &mut client).await?;
        }
        client.flush().await?;
    }
    client.shutdown().await
}

/// Returns `head`, followed by the next `length` bytes of a stream.
async fn read_rest(
    stream: &mut (impl AsyncRead + Unpin),
    head: &[u8],
    length: u32,
) -> io::Result<Bytes> {
    if length > MAX_FRAME_BYTES {
        return Err(io::Error::other(format!("a frame of {length} bytes")));
    }
    let mut frame = BytesMut::zeroed(head.len() + length as usize);
    frame[..head.len()].copy_from_slice(head);
    stream.read_exact(&mut frame[head.len()..]).await?;
    Ok(frame.freeze())
}

/// Returns `None` if a request gets no response, or one without addresses.
fn inspect_request(mut request: Bytes) -> Option<PendingRequest> {
    let key = i16::from_be_bytes(*request.first_chunk()?);
    let version = i16::from_be_bytes(*request.get(2..)?.first_chunk()?);
    let correlation_id = i32::from_be_bytes(*request.get(4..)?.first_chunk()?);
    let (key, max_version) = REWRITTEN_APIS
        .into_iter()
        .find(|(known, _)| *known as i16 == key)?;

    if key == ApiKey::Produce {
        if version < MIN_PRODUCE_VERSION_WITH_ADDRESSES {
            return None;
        }
        RequestHeader::decode(&mut request, ProduceRequest::header_version(version)).ok()?;
        let produce: ProduceRequest = decode_response(request, version).ok()?;
        if produce.acks == 0 {
            return None;
        }
    }
    Some(PendingRequest {
        key,
        // Only ApiVersions is sent without negotiation. Its later versions add tagged fields.
        version: version.min(max_version),
        correlation_id,
    })
}

/// Rewrites a response, given with its header and without its length.
fn rewrite_response(
    request: PendingRequest,
    response: Bytes,
    addresses: &dyn LocalAddresses,
) -> io::Result<Bytes> {
    let version = request.version;
    // The lists of these responses have different types, with the same fields.
    macro_rules! localize_list {
        ($response:ty, $list:ident, $id:ident) => {
            edit_response(response, version, |body: &mut $response| {
                for node in &mut body.$list {
                    localize(addresses, node.$id, &mut node.host, &mut node.port)?;
                }
                Ok(())
            })
        };
    }

    match request.key {
        ApiKey::Metadata => localize_list!(MetadataResponse, brokers, node_id),
        ApiKey::DescribeCluster => localize_list!(DescribeClusterResponse, brokers, broker_id),
        ApiKey::Produce => localize_list!(ProduceResponse, node_endpoints, node_id),
        ApiKey::ShareFetch => localize_list!(ShareFetchResponse, node_endpoints, node_id),
        ApiKey::ShareAcknowledge => {
            localize_list!(ShareAcknowledgeResponse, node_endpoints, node_id)
        }
        // Version 4 has replaced the single coordinator by a list.
        ApiKey::FindCoordinator if version >= 4 => {
            localize_list!(FindCoordinatorResponse, coordinators, node_id)
        }
        ApiKey::FindCoordinator => {
            edit_response(response, version, |body: &mut FindCoordinatorResponse| {
                localize(addresses, body.node_id, &mut body.host, &mut body.port)
            })
        }
        _ => limit_versions(response, version),
    }
}

fn limit_versions(response: Bytes, version: i16) -> io::Result<Bytes> {
    // `UNSUPPORTED_VERSION` is encoded in version 0, and the client then retries.
    let unsupported = ResponseError::UnsupportedVersion.code().to_be_bytes();
    if response.get(4..6) == Some(&unsupported) {
        return Ok(response);
    }

    edit_response(response, version, |body: &mut ApiVersionsResponse| {
        for (key, max_version) in REWRITTEN_APIS
            .into_iter()
            .chain([(ApiKey::Fetch, MAX_FETCH_VERSION)])
        {
            if let Some(api) = body
                .api_keys
                .iter_mut()
                .find(|api| api.api_key == key as i16)
            {
                api.max_version = api.max_version.min(max_version);
            }
        }
        Ok(())
    })
}

fn edit_response<R: Decodable + Encodable + HeaderVersion>(
    mut response: Bytes,
    version: i16,
    edit: impl FnOnce(&mut R) -> io::Result<()>,
) -> io::Result<Bytes> {
    let original = response.clone();
    ResponseHeader::decode(&mut response, R::header_version(version)).map_err(io::Error::other)?;
    let mut edited = BytesMut::with_capacity(original.len());
    edited.put_slice(&original[..original.len() - response.len()]);

    let mut body: R = decode_response(response, version).map_err(io::Error::other)?;
    edit(&mut body)?;
    body.encode(&mut edited, version)
        .map_err(io::Error::other)?;
    Ok(edited.freeze())
}

fn localize(
    addresses: &dyn LocalAddresses,
    id: BrokerId,
    host: &mut StrBytes,
    port: &mut i32,
) -> io::Result<()> {
    // In a response with an error, both the node ID and the port are -1.
    let (Ok(id), Ok(advertised_port)) = (u32::try_from(id.0), u16::try_from(*port)) else {
        return Ok(());
    };
    let local = addresses.local_address(id, host, advertised_port)?;
    *host = StrBytes::from_string(local.ip().to_string());
    *port = local.port().into();
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use kafka_protocol::messages::api_versions_response::ApiVersion;
    use kafka_protocol::messages::find_coordinator_response::Coordinator;
    use kafka_protocol::messages::produce_response::NodeEndpoint;

    use super::*;

    struct PortsByNumber;

    impl LocalAddresses for PortsByNumber {
        fn local_address(&self, number: u32, _: &str, _: u16) -> io::Result<SocketAddr> {
            Ok(([127, 0, 0, 1], 100 + number as u16).into())
        }
    }

    fn rewrite<R: Decodable + Encodable + HeaderVersion>(key: ApiKey, version: i16, body: &R) -> R {
        let mut response = BytesMut::new();
        let header_version = R::header_version(version);
        ResponseHeader::default()
            .encode(&mut response, header_version)
            .unwrap();
        body.encode(&mut response, version).unwrap();
        let request = PendingRequest {
            key,
            version,
            correlation_id: 0,
        };

        let mut response = rewrite_response(request, response.freeze(), &PortsByNumber).unwrap();
        ResponseHeader::decode(&mut response, header_version).unwrap();
        R::decode(&mut response, version).unwrap()
    }

    #[test]
    fn a_coordinator_is_localized_in_both_formats_and_an_error_is_kept() {
        let single = FindCoordinatorResponse::default()
            .with_node_id(2.into())
            .with_port(9092);
        assert_eq!(rewrite(ApiKey::FindCoordinator, 3, &single).port, 102);

        let coordinator = |id: i32, port| {
            Coordinator::default()
                .with_node_id(id.into())
                .with_port(port)
        };
        let batch = FindCoordinatorResponse::default()
            .with_coordinators(vec![coordinator(3, 9092), coordinator(-1, -1)]);
        let found = rewrite(ApiKey::FindCoordinator, 6, &batch).coordinators;
        assert_eq!((found[0].host.as_str(), found[0].port), ("127.0.0.1", 103));
        assert_eq!((found[1].host.as_str(), found[1].port), ("", -1));
    }

    #[test]
    fn the_leader_hint_of_a_produce_response_is_localized() {
        let leader = NodeEndpoint::default()
            .with_node_id(1.into())
            .with_port(9092);
        let response = ProduceResponse::default().with_node_endpoints(vec![leader]);
        assert_eq!(
            rewrite(ApiKey::Produce, 12, &response).node_endpoints[0].port,
            101
        );
    }

    #[test]
    fn only_versions_that_could_leak_an_address_are_hidden() {
        let keys = [ApiKey::Fetch, ApiKey::Metadata, ApiKey::Heartbeat];
        let offer = |key: ApiKey| {
            ApiVersion::default()
                .with_api_key(key as i16)
                .with_max_version(99)
        };
        let response = ApiVersionsResponse::default().with_api_keys(keys.map(offer).into());

        let offered = rewrite(ApiKey::ApiVersions, 3, &response).api_keys;
        let versions: Vec<i16> = offered.iter().map(|api| api.max_version).collect();
        assert_eq!(versions, [15, MetadataResponse::VERSIONS.max, 99]);
    }

    #[test]
    fn a_produce_request_without_acks_awaits_no_response() {
        for (acks, is_pending) in [(0, false), (-1, true)] {
            let mut request = BytesMut::new();
            let header = RequestHeader::default().with_request_api_version(12);
            header.encode(&mut request, 2).unwrap();
            ProduceRequest::default()
                .with_acks(acks)
                .encode(&mut request, 12)
                .unwrap();
            assert_eq!(inspect_request(request.freeze()).is_some(), is_pending);
        }
    }
}
