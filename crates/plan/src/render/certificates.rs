//! The certificates of instances: their required attributes, and when they are renewed.
//!
//! Keys are never read back from hosts. A description of each certificate is written after it, and
//! stands for it in comparisons and in the instance's fingerprint.

use std::collections::BTreeSet;

use minijinja::Value;
use tracing::debug;

use sdtd_catalog::descriptor::{FileChangeAction, RoleTlsSpec};
use sdtd_catalog::{DynamicKeys, RenderError, RoleSpec, hook_environment};
use sdtd_facts::HostFacts;
use sdtd_inventory::Cluster;
use sdtd_model::security::{CertificateSpec, TUNNEL_NAME};
use sdtd_plan_model::InstanceView;

use crate::desired::{CertificatePaths, DesiredCertificate, DesiredFile, sdtd_file};
use crate::hosts::paths::HostPaths;

use super::context::RenderContext;

/// Returns the paths of an instance's TLS files.
#[must_use]
pub fn certificate_paths(cluster: &Cluster, member: &InstanceView) -> CertificatePaths {
    let state =
        HostPaths::new(cluster, &cluster.hosts[&member.id.host]).unit_state_folder(&member.unit);
    let stem = format!("{}/{}", member.env[hook_environment::CONFIG], member.unit);
    CertificatePaths {
        key: format!("{stem}.key.pem"),
        trust: format!("{stem}.trust.pem"),
        description: format!("{state}/certificate.json"),
    }
}

/// Returns the attributes of an instance's installed certificate; `None` if the certificate or its
/// description is missing or damaged.
#[must_use]
pub(crate) fn installed_certificate(
    cluster: &Cluster,
    member: &InstanceView,
    facts: &HostFacts,
) -> Option<CertificateSpec> {
    let paths = certificate_paths(cluster, member);
    let description = facts
        .files
        .get(&paths.description)
        .filter(|_| facts.markers.contains(&paths.key))
        .filter(|_| !facts.damaged_files.contains(&paths.key))?;
    serde_json::from_str(&description.text)
.inspect_err(|error| debug!(instance = %member.id, %error, "the description of a certificate is damaged")).ok()
}

impl RenderContext<'_> {
    /// Returns the certificate that an instance should have: the installed one, as long as it meets
    /// the requirements.
    ///
    /// In the phase `plain` it has only the paths, so that old files can be removed. `None` if the
    /// role has no TLS, or security was never set.
    pub(crate) fn desired_certificate(
        &self,
        role: &RoleSpec,
        member: &InstanceView,
        values: &Value,
    ) -> Result<Option<DesiredCertificate>, RenderError> {
        let security = &self.cluster.security;
        let Some(tls) = role.tls.as_ref().filter(|_| !security.is_unset()) else {
            return Ok(None);
        };
        let paths = certificate_paths(self.cluster, member);
        if security.state.is_plain() {
            return Ok(Some(DesiredCertificate { paths, spec: None }));
        }

        let mut names = self.certificate_names(role, member);
        let place = format!("{}/service.yaml (tls)", member.id.service);
        names.extend(
            self.renderer
                .render(&place, &tls.names, values)?
                .split_whitespace()
                .map(str::to_owned),
        );

        let installed = self
            .facts
            .get(&member.id.host)
            .and_then(|facts| installed_certificate(self.cluster, member, facts));

        // The recorded addresses stay: a rollback restores files that use them, but does not restore
        // the certificate. Other installed names do not, since the host could list any.
        let record = self.state.shared.as_ref();
        if let Some(access) = record.and_then(|record| record.hosts.get(&member.id.host))
            && let Some(installed) = &installed
        {
            let outside = access.outside.iter().map(|outside| &outside.address);
            let recorded = outside.chain([&access.address]);
            names.extend(
                recorded
                    .filter(|name| installed.names.contains(*name))
                    .cloned(),
            );
        }

        let new = CertificateSpec {
            subject: member.id.service.to_string(),
            names,
            issuer: security.state.issuer_id().to_owned(),
            issued_at: self.now,
            life: security.certificate_life,
        };
        let spec = installed
            .filter(|installed| self.can_keep_certificate(installed, &new))
            .unwrap_or(new);
        Ok(Some(DesiredCertificate {
            paths,
            spec: Some(spec),
        }))
    }

    /// Returns the names under which an instance is reached: through a tunnel, by its own and its
    /// outside address, and through load balancers if its role has endpoints.
    fn certificate_names(&self, role: &RoleSpec, member: &InstanceView) -> BTreeSet<String> {
        let mut names = BTreeSet::from([TUNNEL_NAME.to_owned(), member.address.clone()]);
        let outside = member
            .outside
            .as_ref()
            .and_then(|endpoint| endpoint.rsplit_once(':'));
        names.extend(outside.map(|(address, _)| address.to_owned()));
        if role.endpoints.is_empty() {
            return names;
        }

        for other in self.planned_instances() {
            let other_role = self.catalog.role_spec(&other.id.service, &other.id.role);
            if other_role.is_some_and(|role| role.load_balancer) {
                names.insert(other.address.clone());
            }
        }
        names
    }

    /// Whether an installed certificate has the issuer, lifetime and names that a new one would
    /// have, and is not due for renewal.
    fn can_keep_certificate(&self, installed: &CertificateSpec, new: &CertificateSpec) -> bool {
        // Renewal is due after a third of the lifetime, but not while a host is unreachable: no
        // gate would allow a restart.
        let has_all_hosts = self
            .cluster
            .hosts
            .keys()
            .all(|host| self.facts.contains_key(host));
        let max_age = if has_all_hosts {
            installed.life / 3
        } else {
            installed.life
        };

        installed.issuer == new.issuer
            && installed.life == new.life
            && installed.names.is_superset(&new.names)
            && new.issued_at.abs_diff(installed.issued_at) < max_age
    }

    /// Returns the files with the trusted authorities and with the certificate's description.
    pub(crate) fn certificate_files(
        &self,
        tls: &RoleTlsSpec,
        certificate: &DesiredCertificate,
    ) -> Vec<DesiredFile> {
        let Some(spec) = &certificate.spec else {
            return Vec::new();
        };

        let trust = DesiredFile {
            template: None,
            path: certificate.paths.trust.clone(),
            text: self.cluster.security.state.trust_pem(),
            mode: "0644".to_owned(),
            on_change: if tls.reloads {
                FileChangeAction::Reload
            } else {
                FileChangeAction::Restart
            },
            is_internal: true,
            first_start_only: false,
            member_list: None,
            change_warnings: None,
            dynamic_keys: DynamicKeys::default(),
        };

        let description = DesiredFile {
            path: certificate.paths.description.clone(),
            text: serde_json::to_string(spec).unwrap_or_default() + "\n",
            ..trust.clone()
        };
        vec![trust, description]
    }

    /// Returns a load balancer's file with the Unix time at which each route's certificate expires;
    /// `None` if no route has one. Monitors can't read the certificates, which are kept with their
    /// keys.
    pub(crate) fn route_expiries_file(&self, path: &str) -> Option<DesiredFile> {
        let endpoints = self.cluster.balanced_endpoints(self.catalog);
        let lines = endpoints.iter().filter_map(|endpoint| {
            let setting = endpoint.spec.certificate.as_ref()?;
            let pem = endpoint.service.settings.get(setting)?.as_str()?;
            let time = find_earliest_expiry(pem)?;
            Some(format!("{} expires at {time}\n", endpoint.service.name))
        });
        let text: String = lines.collect();

        // A rollback restores the earlier certificates, but no internal file.
        (!text.is_empty()).then(|| DesiredFile {
            is_internal: false,
            ..sdtd_file(path.to_owned(), text)
        })
    }
}

/// Returns the Unix time at which a chain's earliest certificate expires; `None` if the text has
/// no readable certificate. Other blocks, such as keys, are skipped.
fn find_earliest_expiry(pem: &str) -> Option<u64> {
    // Unlike the reader of x509-parser, this one also takes a text whose line breaks became spaces.
    let blocks = pem::parse_many(pem).ok()?;
    let times = blocks.iter().filter_map(|block| {
        let (_, certificate) = x509_parser::parse_x509_certificate(block.contents()).ok()?;
        Some(certificate.validity().not_after.timestamp())
    });
    Some(times.min()?.max(0).unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Made by `openssl req -x509`. Times from 2050 on have another encoding.
    const NEAR: &str = "-----BEGIN CERTIFICATE-----
MIG+MHICAQEwBQYDK2VwMAwxCjAIBgNVBAMMAWEwHhcNMjcwMTA1MDYxNzA1WhcN
MjcwMTE1MDYxNzA1WjAMMQowCAYDVQQDDAFhMCowBQYDK2VwAyEALpDl0TTSRWcG
wzkfjDEcki/JSOYJPRmsHg2JwEl8So4wBQYDK2VwA0EAApG6ryTASjOvFzf1xbqW
cmfEMb0QDFVP2VgqBNDZxxd3D+vVifBGrQugn5I+dYfB0DEnikh8Vxfa+02vhDP2
Dg==
-----END CERTIFICATE-----";
    const FAR: &str = "-----BEGIN CERTIFICATE-----
MIHAMHQCAQEwBQYDK2VwMAwxCjAIBgNVBAMMAWEwIBcNMjcwMTA1MDYxNzA1WhgP
MjA4MTEwMDgwNjE3MDVaMAwxCjAIBgNVBAMMAWEwKjAFBgMrZXADIQAfwDb+X9Nb
QeHTO1UIDly9RjFzPV6S5bHhCfzphXQOSjAFBgMrZXADQQAfnVEtqIv3C7oQVgi5
GlOUnhyEc3yJO5kuQOL7jIzjqE5YZoX2K0hIX+/YqUxB4rkbhGwtg7pXUj44OfER
yNcC
-----END CERTIFICATE-----";

    #[test]
    fn the_earliest_expiry_of_a_chain_is_found() {
        assert_eq!(find_earliest_expiry(FAR), Some(3_527_129_825));
        let key = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----";
        let chain = [key, FAR, NEAR].join("\n");
        assert_eq!(find_earliest_expiry(&chain), Some(1_799_993_825));
    }

    #[test]
    fn a_truncated_certificate_has_no_expiry() {
        for length in 0..NEAR.len() - 40 {
            assert_eq!(find_earliest_expiry(&NEAR[..length]), None);
        }
    }
}
