//! Fetches web pages through the hosts' load balancers.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::support::lab::{HOSTS, address};

/// The longest that a request may take.
const PAGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether the load balancer of each of these hosts serves Zeppelin's page.
pub fn all_serve_page(hosts: &[&str]) -> bool {
    all_serve_page_with_cookie(hosts, "")
}

fn all_serve_page_with_cookie(hosts: &[&str], cookie: &str) -> bool {
    let is_ok = |response: String| response.lines().next().is_some_and(|l| l.contains(" 200"));
    hosts
        .iter()
        .all(|host| fetch_page(host, cookie).is_some_and(is_ok))
}

/// Requests the page from a host's load balancer, on a new connection. `cookie` may be empty.
fn fetch_page(host: &str, cookie: &str) -> Option<String> {
    get(&format!("{}:19090", address(host)), "/api/version", cookie)
}

/// Returns the response to a GET request, or `None` if it fails or times out.
pub(super) fn get(endpoint: &str, path: &str, cookie: &str) -> Option<String> {
    let mut stream = TcpStream::connect_timeout(&endpoint.parse().ok()?, PAGE_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(PAGE_TIMEOUT)).ok()?;
    let request = format!("GET {path} HTTP/1.0\r\n{cookie}\r\n");
    stream.write_all(request.as_bytes()).ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    Some(response)
}

/// Checks that the other hosts serve every request in time after a host has died, both with a
/// sticky cookie for the dead host and without one. Returns the longest wait.
pub fn assert_pages_survive(others: &[&str], dead: &str) -> Duration {
    let cookie = format!("Cookie: sdtd-zeppelin-web={dead}\r\n");
    let (began, mut longest) = (Instant::now(), Duration::ZERO);
    while began.elapsed() < 4 * PAGE_TIMEOUT {
        for (host, cookie) in others
            .iter()
            .flat_map(|host| [(host, ""), (host, &*cookie)])
        {
            let sent_at = Instant::now();
            let is_ok = all_serve_page_with_cookie(&[host], cookie);
            let took = sent_at.elapsed();
            longest = longest.max(took);
            assert!(
                is_ok && took < PAGE_TIMEOUT,
                "{host} {cookie:?} without {dead}: {is_ok} after {took:?}"
            );
        }
    }
    longest
}

/// Whether a NameNode is running and in safe mode.
pub fn is_in_safe_mode() -> bool {
    HOSTS.iter().any(|host| {
        let page = format!("{}:9870", address(host));
        get(
            &page,
            "/jmx?qry=Hadoop:service=NameNode,name=FSNamesystemState",
            "",
        )
        .is_some_and(|response| response.contains("\"safeMode\""))
    })
}
