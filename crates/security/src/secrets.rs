//! The content of a cluster's secrets file.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::LoginName;
use sdtd_model::security::{AuthorityCertificate, CertificateSpec};

use crate::authority::{CertificateAuthority, IssuedCertificate};

/// The secret variables, passwords and certificate authorities of a cluster.
/// It has no `Debug`, so that nothing prints it by mistake.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ClusterSecrets {
    /// The values of `${NAME}` in the inventory.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub variables: BTreeMap<String, String>,
    /// The password of each login.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub passwords: BTreeMap<LoginName, String>,
    /// The certificate authorities, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    authorities: Vec<CertificateAuthority>,
}

/// The variable with sudo's password for all hosts. With `_PI1` at its end, it is for the host `pi1`.
pub const SUDO_PASSWORD_VARIABLE: &str = "SDTD_SUDO_PASSWORD";

/// Whether a password of sudo is masked. It reaches no service and no log, and a short one is often
/// the name of the user or the cluster, where the mask would give it away.
#[must_use]
pub fn sudo_password_needs_mask(password: &str) -> bool {
    password.chars().count() > 3
}

impl ClusterSecrets {
    /// Returns all values that no output may show.
    #[must_use]
    pub fn values_to_mask(&self) -> Vec<String> {
        let keys = self.authorities.iter().map(|authority| &authority.key);
        let variables = self.variables.iter().filter(|(name, value)| {
            !name.starts_with(SUDO_PASSWORD_VARIABLE) || sudo_password_needs_mask(value)
        });
        keys.chain(variables.map(|(_, value)| value))
            .chain(self.passwords.values())
            .cloned()
            .collect()
    }

    /// Generates a password of 32 hexadecimal digits for a login, unless it has one.
    pub fn ensure_password(&mut self, login: &LoginName) {
        self.passwords
            .entry(login.clone())
            .or_insert_with(|| uuid::Uuid::new_v4().simple().to_string());
    }

    /// Returns the password of a login.
    ///
    /// # Errors
    /// `UnknownLogin` if the secrets have none.
    pub fn password_of(&self, login: &LoginName) -> Result<&str, Problem> {
        self.passwords
            .get(login)
            .map(String::as_str)
            .ok_or_else(|| {
                Problem::new(
                    ErrorCode::UnknownLogin,
                    format!("the secrets have no password for `{login}`"),
                )
                .with_help("list it under `users:` in the inventory, and run `sdtd deploy`")
            })
    }

    /// Returns the certificate of the authority that was generated last; `None` if there is none.
    #[must_use]
    pub fn newest_authority(&self) -> Option<&AuthorityCertificate> {
        self.authorities
            .last()
            .map(|authority| &authority.certificate)
    }

    /// Generates another certificate authority, which is the newest from now on.
    ///
    /// # Errors
    /// `SecretsUnusable` if the system has no random numbers.
    pub fn add_authority(&mut self) -> Result<AuthorityCertificate, Problem> {
        let authority = CertificateAuthority::generate().map_err(certificate_problem)?;
        self.authorities.push(authority.clone());
        Ok(authority.certificate)
    }

    /// Checks that a recorded authority and its key are among the secrets.
    ///
    /// # Errors
    /// `AuthorityKeyMissing` if it is not.
    pub fn require_authority(&self, recorded: &AuthorityCertificate) -> Result<(), Problem> {
        // All hosts get the recorded certificate to trust, so its ID alone proves nothing.
        if self.find_authority(&recorded.id)?.certificate.pem.trim() == recorded.pem.trim() {
            return Ok(());
        }
        let id = &recorded.id;
        let cause =
            format!("the hosts have another certificate for the authority {id} than your secrets");
        let help = "run `sdtd stop` and `sdtd security replace-ca`";
        Err(Problem::new(ErrorCode::AuthorityKeyMissing, cause).with_help(help))
    }

    /// Generates a key and a certificate, signed by the authority that `spec` names.
    ///
    /// # Errors
    /// `AuthorityKeyMissing`, or `SecretsUnusable` if that authority's key is damaged.
    pub fn issue_certificate(&self, spec: &CertificateSpec) -> Result<IssuedCertificate, Problem> {
        self.find_authority(&spec.issuer)?
            .issue_certificate(spec)
            .map_err(certificate_problem)
    }

    fn find_authority(&self, id: &str) -> Result<&CertificateAuthority, Problem> {
        let found = self
            .authorities
            .iter()
            .find(|authority| authority.certificate.id == id);
        found.ok_or_else(|| {
            let cause = format!("the secrets lack the key of the certificate authority {id}");
            let help = "copy CLUSTER.secrets.yaml from your backup into the inventory's folder; \
                        if it is lost, run `sdtd stop` and `sdtd security replace-ca`. That needs \
                        all hosts: if one is dead too, destroy the cluster, deploy it anew, and \
                        restore a backup";
            Problem::new(ErrorCode::AuthorityKeyMissing, cause).with_help(help)
        })
    }
}

fn certificate_problem(error: rcgen::Error) -> Problem {
    Problem::new(
        ErrorCode::SecretsUnusable,
        format!("a certificate can't be made: {error}"),
    )
    .with_help("if `authorities:` in the secrets was edited, restore it from your backup")
}
