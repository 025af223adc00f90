//! Accepts HTTP connections, with limits so that clients can't exhaust memory or connection slots.
//!
//! 1. Request headers have a size limit and a read timeout, which also closes idle connections.
//! 2. At the connection limit, the address with the most connections loses its oldest one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use axum::Router;
use axum::extract::ConnectInfo;
use axum::http::Request;
use axum::serve::Listener;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tracing::debug;

const MAX_CONNECTIONS: usize = 256;
const HEADER_READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The size limit in bytes for a request's headers, and separately for its body.
pub(super) const MAX_REQUEST_PART_BYTES: usize = 32 * 1024;

/// Serves a router for ever. Each request has its peer's address as a `ConnectInfo<IpAddr>`.
pub(super) async fn serve_connections(mut listener: TcpListener, router: Router) -> ! {
    let mut open: BTreeMap<IpAddr, Vec<JoinHandle<()>>> = BTreeMap::new();
    loop {
        let (stream, peer) = Listener::accept(&mut listener).await;
        let peer = peer.ip().to_canonical();

        open.retain(|_, tasks| {
            tasks.retain(|task| !task.is_finished());
            !tasks.is_empty()
        });
        if open.values().map(Vec::len).sum::<usize>() >= MAX_CONNECTIONS
            && let Some(tasks) = open.values_mut().max_by_key(|tasks| tasks.len())
        {
            tasks.remove(0).abort();
        }

        let task = tokio::spawn(serve_connection(stream, peer, router.clone()));
        open.entry(peer).or_default().push(task);
    }
}

async fn serve_connection(stream: TcpStream, peer: IpAddr, router: Router) {
    let router = TowerToHyperService::new(router);
    let service = service_fn(move |mut request: Request<_>| {
        request.extensions_mut().insert(ConnectInfo(peer));
        router.call(request)
    });

    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_READ_TIMEOUT)
        .max_buf_size(MAX_REQUEST_PART_BYTES)
        .serve_connection(TokioIo::new(stream), service)
        .await;
    if let Err(error) = served {
        debug!(%peer, %error, "a connection has ended early");
    }
}
