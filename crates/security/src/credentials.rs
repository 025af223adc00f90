//! How sdtd authenticates to services: by mutual TLS, with a client certificate that each run
//! issues for itself and keeps in memory.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, RootCertStore};
use serde::{Deserialize, Serialize};
use tokio_rustls::TlsConnector;
use tracing::debug;

use sdtd_model::dialer::{BoxedStream, Dialer};
use sdtd_model::event::Problem;
use sdtd_model::security::{CertificateSpec, SecurityState, TUNNEL_NAME};
use sdtd_model::units::DAY;
use sdtd_model::unix_time_seconds;

use crate::authority::IssuedCertificate;
use crate::secrets::ClusterSecrets;

/// The lifetime of sdtd's own certificate in seconds; commands such as `top` may run for weeks.
pub(crate) const IDENTITY_LIFETIME: u64 = 90 * DAY;

/// Why certificates or keys can't be parsed.
type TlsSetupError = Box<dyn std::error::Error + Send + Sync>;

/// sdtd's TLS client certificate and key, with the authorities that it trusts.
#[derive(Clone, Serialize, Deserialize)]
pub struct ClientIdentity {
    /// The certificate with the subject `CN=sdtd`, and its key.
    pub issued: IssuedCertificate,
    /// The certificates of the trusted authorities as PEM.
    pub trust: String,
}

impl ClientIdentity {
    /// Starts TLS on a stream. The server must have a certificate of the cluster for this name.
    ///
    /// # Errors
    /// When the handshake fails; for a bad certificate the error says what to do.
    pub async fn start_tls(&self, stream: BoxedStream, name: &str) -> io::Result<BoxedStream> {
        let config = self.client_config().map_err(io::Error::other)?;
        let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;

        let stream = TlsConnector::from(Arc::new(config))
            .connect(name, stream)
            .await
            .map_err(explain_handshake_error)?;
        Ok(Box::pin(stream))
    }

    /// Whether a text is no certificate, or one that no trusted authority has signed. An expired
    /// one is not foreign.
    #[must_use]
    pub fn is_foreign_certificate(&self, pem: &str) -> bool {
        let Err(error) = self.verify_certificate(pem) else {
            return false;
        };
        debug!(%error, "a certificate is not valid");
        !matches!(
            error.downcast_ref(),
            Some(rustls::Error::InvalidCertificate(
                CertificateError::ExpiredContext { .. }
                    | CertificateError::NotValidYetContext { .. }
            ))
        )
    }

    fn verify_certificate(&self, pem: &str) -> Result<(), TlsSetupError> {
        let certificate = CertificateDer::from_pem_slice(pem.as_bytes())?;
        verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(&certificate)?,
            &self.trusted_roots()?,
            &[],
            UnixTime::now(),
            crate::crypto_provider()
                .signature_verification_algorithms
                .all,
        )?;
        Ok(())
    }

    fn trusted_roots(&self) -> Result<RootCertStore, TlsSetupError> {
        let mut roots = RootCertStore::empty();
        for authority in CertificateDer::pem_slice_iter(self.trust.as_bytes()) {
            roots.add(authority?)?;
        }
        Ok(roots)
    }

    fn client_config(&self) -> Result<ClientConfig, TlsSetupError> {
        let chain = vec![CertificateDer::from_pem_slice(
            self.issued.certificate.as_bytes(),
        )?];
        let key = PrivateKeyDer::from_pem_slice(self.issued.key.as_bytes())?;
        let builder = ClientConfig::builder_with_provider(Arc::new(crate::crypto_provider()));
        Ok(builder
            .with_safe_default_protocol_versions()?
            .with_root_certificates(self.trusted_roots()?)
            .with_client_auth_cert(chain, key)?)
    }
}

/// Replaces an error about the server's certificate by its cause and remedy.
fn explain_handshake_error(error: io::Error) -> io::Error {
    let Some(rustls::Error::InvalidCertificate(cause)) =
        error.get_ref().and_then(|inner| inner.downcast_ref())
    else {
        return error;
    };

    let text = match cause {
        CertificateError::ExpiredContext { .. } => {
            "its certificate has expired; if this machine's clock is right, run `sdtd deploy`"
        }
        CertificateError::NotValidYetContext { .. } => {
            "its certificate is not valid yet; set this machine's clock"
        }
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "its certificate is not from the cluster's authority; \
             run `sdtd stop --only INSTANCE`, delete its file UNIT.key.pem, and run `sdtd deploy`"
        }
        CertificateError::NotValidForNameContext { .. } => {
            "its certificate is that of another host"
        }
        _ => return error,
    };
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// The secrets of a cluster, and the identity with which sdtd connects to its TLS ports.
#[derive(Default)]
pub struct Credentials {
    /// The cluster's secrets.
    pub secrets: ClusterSecrets,
    /// `None` if the cluster has no TLS.
    identity: Option<Result<ClientIdentity, Problem>>,
}

impl Credentials {
    /// Issues sdtd's client certificate if the cluster has TLS. If that fails, the error comes when
    /// the certificate is needed.
    #[must_use]
    pub fn new(secrets: ClusterSecrets, state: &SecurityState) -> Self {
        let identity = (!state.authorities.is_empty()).then(|| {
            let spec = CertificateSpec {
                subject: "sdtd".to_owned(),
                names: BTreeSet::new(),
                issuer: state.issuer_id().to_owned(),
                issued_at: unix_time_seconds(),
                life: IDENTITY_LIFETIME,
            };
            Ok(ClientIdentity {
                issued: secrets.issue_certificate(&spec)?,
                trust: state.trust_pem(),
            })
        });
        Self { secrets, identity }
    }

    /// Creates credentials without secrets, from the certificate of an instance; `None` for a
    /// cluster without TLS.
    #[must_use]
    pub fn from_identity(identity: Option<ClientIdentity>) -> Self {
        Self {
            secrets: ClusterSecrets::default(),
            identity: identity.map(Ok),
        }
    }

    /// Returns sdtd's certificate; `None` if the cluster has no TLS.
    ///
    /// # Errors
    /// `AuthorityKeyMissing` or `SecretsUnusable` if it could not be issued.
    pub fn identity(&self) -> Result<Option<&ClientIdentity>, Problem> {
        self.identity
            .as_ref()
            .map(|identity| identity.as_ref().map_err(Problem::clone))
            .transpose()
    }

    /// Starts TLS with sdtd's certificate on a stream to an instance.
    ///
    /// # Errors
    /// When the cluster has no TLS, sdtd has no certificate, or the handshake fails.
    pub async fn start_tls(&self, stream: BoxedStream) -> io::Result<BoxedStream> {
        let identity = self
            .identity()
            .map_err(|problem| io::Error::other(problem.cause))?;
        identity
            .ok_or_else(|| io::Error::other("the cluster has no TLS"))?
            .start_tls(stream, TUNNEL_NAME)
            .await
    }
}

/// Opens streams with another dialer, and starts TLS on each.
pub struct TlsDialer<D> {
    /// The dialer that opens the streams.
    pub inner: D,
    /// The identity of the client.
    pub identity: ClientIdentity,
}

#[async_trait]
impl<D: Dialer> Dialer for TlsDialer<D> {
    /// Opens a TLS stream, and verifies that the server's certificate is valid for `host`.
    async fn dial(&self, host: &str, port: u16) -> io::Result<BoxedStream> {
        self.identity
            .start_tls(self.inner.dial(host, port).await?, host)
            .await
    }
}
