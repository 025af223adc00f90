//! Everything that touches the operator's secrets: their file, the certificate authority, and TLS
//! to services. See `docs/design/security.md`.
//!
//! - A [`SecretStore`] reads and saves the [`ClusterSecrets`], in a private file that is kept out
//!   of git, or through commands of the user.
//! - The secrets have the keys of the certificate authorities, and issue each
//!   [`IssuedCertificate`].
//! - [`Credentials`] are the secrets with sdtd's own [`ClientIdentity`], by which it starts TLS on
//!   a stream.
//!
//! The planner does not depend on this crate, so no key can get into a plan. No type with a secret
//! has `Debug`, and no message or log line quotes one.

mod authority;
mod credentials;
mod git_protection;
mod secret_store;
mod secrets;
#[cfg(test)]
mod tests;
mod tunnel_identity;

pub use authority::IssuedCertificate;
pub use credentials::{ClientIdentity, Credentials, TlsDialer};
pub use secret_store::{SecretStore, forbid_core_files};
pub use secrets::{ClusterSecrets, SUDO_PASSWORD_VARIABLE, sudo_password_needs_mask};
pub use tunnel_identity::TunnelIdentity;

#[expect(
    deprecated,
    reason = "its successor needs a large C build for each target"
)]
fn crypto_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}
