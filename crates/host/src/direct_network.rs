//! Opens ports of other hosts over the network, for a program that runs on a host and has no SSH.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::process::Command;
use tracing::debug;

use sdtd_model::dialer::{BoxedStream, Dialer};

use super::local_machine::LocalMachine;
use super::port_tunnel::has_host_answered;

/// Connects to hosts by plain TCP. A resolved address is cached for as long as the host responds.
#[derive(Default)]
pub struct DirectNetwork {
    addresses: Mutex<BTreeMap<String, IpAddr>>,
}

impl DirectNetwork {
    fn lock_addresses(&self) -> MutexGuard<'_, BTreeMap<String, IpAddr>> {
        self.addresses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait::async_trait]
impl Dialer for DirectNetwork {
    async fn dial(&self, host: &str, port: u16) -> io::Result<BoxedStream> {
        // Evict the address first: on a timeout the caller drops this future, which can't evict it.
        let known = self.lock_addresses().remove(host);
        let address = match known.or(host.parse().ok()) {
            Some(address) => Some(address),
            None => look_up_with_getent(host).await,
        };
        let Some(address) = address else {
            return LocalMachine.dial(host, port).await;
        };

        let result = LocalMachine.dial(&address.to_string(), port).await;
        if has_host_answered(&result) {
            self.lock_addresses().insert(host.to_owned(), address);
        }
        result
    }
}

/// Returns the IPv4 address of a name as the system resolves it.
///
/// A statically linked program can't load the NSS modules of nsswitch.conf(5) itself, such as the
/// mDNS module for `.local` names.
async fn look_up_with_getent(name: &str) -> Option<IpAddr> {
    let output = Command::new("getent")
        .args(["ahostsv4", name])
        .kill_on_drop(true)
        .output()
        .await
        .inspect_err(|error| debug!(%name, %error, "could not run getent"))
        .ok()?;

    String::from_utf8_lossy(&output.stdout)
        .split_whitespace()
        .next()?
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn address_is_cached_while_its_host_responds() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (network, address) = (DirectNetwork::default(), listener.local_addr().unwrap());
        assert!(network.dial("localhost", address.port()).await.is_ok());
        drop(listener);
        // A child that another test has just forked holds the listening socket until its exec.
        // Poll without the cache, since a reset by the closing socket would evict the address.
        let refusal = async { while tokio::net::TcpStream::connect(address).await.is_ok() {} };
        let within = std::time::Duration::from_secs(20);
        assert!(tokio::time::timeout(within, refusal).await.is_ok());
        assert!(network.dial("localhost", address.port()).await.is_err());
        assert_eq!(
            network.lock_addresses().get("localhost"),
            Some(&address.ip())
        );
        // The kernel refuses TCP to a multicast address without sending anything.
        network
            .lock_addresses()
            .insert("localhost".to_owned(), [224, 0, 0, 1].into());
        assert!(network.dial("localhost", address.port()).await.is_err());
        assert!(network.lock_addresses().is_empty());
    }
}
