//! The server certificate of a local proxy, by which its clients trust it like an instance.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;

use sdtd_model::dialer::BoxedStream;
use sdtd_model::security::{CertificateSpec, SecurityState, TUNNEL_NAME};
use sdtd_model::unix_time_seconds;

use crate::credentials::IDENTITY_LIFETIME;
use crate::secrets::ClusterSecrets;

/// A certificate of the cluster for the loopback address. Its key exists only in memory.
#[derive(Clone)]
pub struct TunnelIdentity(TlsAcceptor);

impl TunnelIdentity {
    /// Issues the certificate.
    ///
    /// # Errors
    /// When the secrets lack the key of the authority.
    pub fn issue(secrets: &ClusterSecrets, state: &SecurityState) -> io::Result<Self> {
        let spec = CertificateSpec {
            subject: "sdtd-connect".to_owned(),
            names: BTreeSet::from([TUNNEL_NAME.to_owned(), "127.0.0.1".to_owned()]),
            issuer: state.issuer_id().to_owned(),
            issued_at: unix_time_seconds(),
            life: IDENTITY_LIFETIME,
        };
        let issued = secrets.issue_certificate(&spec);
        let issued = issued.map_err(|problem| io::Error::other(problem.cause))?;
        let certificate = CertificateDer::from_pem_slice(issued.certificate.as_bytes());
        let chain = vec![certificate.map_err(io::Error::other)?];
        let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).map_err(io::Error::other)?;

        let config = ServerConfig::builder_with_provider(Arc::new(crate::crypto_provider()))
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
            .map_err(io::Error::other)?;
        Ok(Self(TlsAcceptor::from(Arc::new(config))))
    }

    /// Accepts a client's TLS handshake, and returns the plaintext stream.
    ///
    /// # Errors
    /// When the handshake fails.
    pub async fn accept(&self, client: BoxedStream) -> io::Result<BoxedStream> {
        Ok(Box::pin(self.0.accept(client).await?))
    }
}
