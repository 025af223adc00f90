//! Accepts connections, so that strangers can use up neither the memory nor the places.
//!
//! 1. The headers of a request must be short, and arrive soon. That ends idle connections too.
//! 2. When all places are taken, the address with the most connections loses its oldest one.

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

const MOST_CONNECTIONS: usize = 256;
const HEADERS_WITHIN: Duration = Duration::from_secs(10);
/// The most bytes that a request may have in its headers, and in its body.
pub(super) const LONGEST_PART: usize = 32 * 1024;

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
        if open.values().map(Vec::len).sum::<usize>() >= MOST_CONNECTIONS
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
        .header_read_timeout(HEADERS_WITHIN)
        .max_buf_size(LONGEST_PART)
        .serve_connection(TokioIo::new(stream), service)
        .await;
    if let Err(error) = served {
        debug!(%peer, %error, "a connection has ended early");
    }
}
