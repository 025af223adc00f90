//! The certificate authority. All keys are P-256 in unencrypted PKCS #8, which Java and OpenSSL
//! both read from PEM.

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, date_time_ymd,
};
use serde::{Deserialize, Serialize};

use sdtd_model::security::{AuthorityCertificate, CertificateSpec};
use sdtd_model::units::DAY;
use sdtd_model::unix_time_seconds;

/// The lifetime of a CA certificate in seconds: 20 years. sdtd has no daemon that could renew it,
/// so it must outlast a cluster that nobody touches.
const AUTHORITY_LIFETIME: u64 = 7305 * DAY;
/// For how many seconds certificates are valid before they were issued, for clocks that lag.
const BACKDATING: u64 = DAY;

/// A certificate authority with its private key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CertificateAuthority {
    pub certificate: AuthorityCertificate,
    pub key: String,
}

/// A certificate with its private key.
#[derive(Clone, Serialize, Deserialize)]
pub struct IssuedCertificate {
    /// The certificate's private key as PEM.
    pub key: String,
    /// The certificate as PEM.
    pub certificate: String,
}

impl CertificateAuthority {
    /// Generates a self-signed authority with a new key and a random ID.
    pub fn generate() -> Result<Self, rcgen::Error> {
        let id = format!("ca-{:08x}", uuid::Uuid::new_v4().as_fields().0);
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;

        let mut params = authority_params(&id);
        let now = unix_time_seconds();
        let expires_at = now + AUTHORITY_LIFETIME;
        set_validity(&mut params, now, expires_at);

        let pem = params.self_signed(&key)?.pem();
        Ok(Self {
            certificate: AuthorityCertificate {
                id,
                expires_at,
                pem,
            },
            key: key.serialize_pem(),
        })
    }

    /// Generates a key, and signs a certificate for it that servers and clients can use.
    pub fn issue_certificate(
        &self,
        spec: &CertificateSpec,
    ) -> Result<IssuedCertificate, rcgen::Error> {
        let issuer = Issuer::new(
            authority_params(&self.certificate.id),
            KeyPair::from_pem(&self.key)?,
        );
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;

        let names: Vec<String> = spec.names.iter().cloned().collect();
        let mut params = CertificateParams::new(names)?;
        params.distinguished_name = common_name(&spec.subject);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.use_authority_key_identifier_extension = true;
        set_validity(&mut params, spec.issued_at, spec.expires_at());

        Ok(IssuedCertificate {
            certificate: params.signed_by(&key, &issuer)?.pem(),
            key: key.serialize_pem(),
        })
    }
}

fn authority_params(id: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name(&format!("sdtd {id}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn common_name(name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    subject
}

/// Both times are in seconds since 1970.
fn set_validity(params: &mut CertificateParams, issued_at: u64, expires_at: u64) {
    let epoch = date_time_ymd(1970, 1, 1);
    params.not_before = epoch + Duration::from_secs(issued_at.saturating_sub(BACKDATING));
    params.not_after = epoch + Duration::from_secs(expires_at);
}
