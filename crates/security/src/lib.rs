//! Everything that touches the operator's secrets: their file, the certificate authority, and TLS to services.
//! The planner does not depend on this crate, so no key can get into a plan. See `docs/design/security.md`.

mod authority;
mod credentials;
mod git_protection;
mod secret_store;
mod secrets;
#[cfg(test)]
mod tests;

pub use authority::IssuedCertificate;
pub use credentials::{ClientIdentity, Credentials, TlsDialer};
pub use secret_store::{SecretStore, forbid_core_files};
pub use secrets::ClusterSecrets;
