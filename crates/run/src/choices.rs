//! What a run settles while it makes its first plan, so that its further plans agree with that one.

use std::collections::BTreeMap;

use sdtd_catalog::Catalog;
use sdtd_inventory::{Cluster, HostReplacement};
use sdtd_model::id::{HostName, LoginName, ServiceName};
use sdtd_model::security::AuthorityCertificate;

/// What a run adds to its inventory.
#[derive(Debug, Clone, Default)]
pub struct RunChoices {
    /// The Unix time at which certificates are issued.
    pub now: Option<u64>,
    /// The certificate authority that the run introduces.
    pub(crate) new_authority: Option<AuthorityCertificate>,
    /// The passwords of the logins, once the run needs them.
    pub(crate) passwords: BTreeMap<LoginName, String>,
    /// The dead host that the run replaces, and its replacement.
    pub(crate) replacement: Option<(HostName, HostName)>,
    /// The values that running services have for settings which no record has.
    pub(crate) discovered: Vec<(ServiceName, String, String)>,
}

impl RunChoices {
    /// Adds the choices to a cluster. Adding them again changes nothing.
    pub(crate) fn add_to(&self, cluster: &mut Cluster, catalog: &Catalog) {
        cluster
            .security
            .new_authority
            .clone_from(&self.new_authority);
        cluster.hand_out_passwords(catalog, &self.passwords);
        for (service, setting, value) in &self.discovered {
            if let Some(service) = cluster.services.get_mut(service) {
                service
                    .settings
                    .insert(setting.clone(), value.as_str().into());
            }
        }
    }

    /// Returns the cluster that is to be observed.
    pub(crate) fn complete(&self, inventory: &Cluster, catalog: &Catalog) -> Cluster {
        let mut cluster = inventory.clone();
        self.add_to(&mut cluster, catalog);
        if let Some((host, by)) = self.replacement.clone() {
            cluster
                .replaced
                .insert(host, HostReplacement { by, gone: false });
        }
        cluster
    }
}
