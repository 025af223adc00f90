//! Template values that all instances of a plan share. They are computed once, since every instance
//! needs them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use minijinja::value::Value;

use sdtd_catalog::DynamicKeys;
use sdtd_catalog::template_values::{EndpointValues, MemberList, SharedValue};
use sdtd_inventory::Service;
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_plan_model::{InstanceView, RoleRef};

use super::peer_addresses::PeerAddresses;

/// A map whose values are created on first use. Threads can share it.
pub(crate) struct LazyMap<K, V>(Mutex<BTreeMap<K, V>>);

impl<K, V> Default for LazyMap<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Ord, V: Clone> LazyMap<K, V> {
    /// Returns a copy of the value for a key, and creates it on first use.
    ///
    /// The map is not locked while `make` runs, so two threads may both create the value.
    pub(crate) fn get_or_make<E>(
        &self,
        key: K,
        make: impl FnOnce() -> Result<V, E>,
    ) -> Result<V, E> {
        let lock_values = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cached) = lock_values().get(&key) {
            return Ok(cached.clone());
        }
        let new = make()?;
        lock_values().insert(key, new.clone());
        Ok(new)
    }
}

/// The values that the templates of all instances share. Each value is computed on first use.
#[derive(Default)]
pub struct RenderCache {
    pub(crate) numbers: OnceLock<BTreeMap<InstanceId, Option<u32>>>,
    pub(crate) instances: OnceLock<Vec<InstanceView>>,
    pub(crate) peer_addresses: OnceLock<PeerAddresses>,
    pub(crate) roles: OnceLock<BTreeMap<RoleRef, MemberList>>,
    pub(crate) leaving: OnceLock<BTreeMap<RoleRef, MemberList>>,
    pub(crate) endpoints: OnceLock<SharedValue<Vec<EndpointValues>>>,
    /// The variables of hooks that list the members of roles, by service.
    pub(crate) member_variables: LazyMap<ServiceName, BTreeMap<String, String>>,
    /// The starters of command-line tools, by the hosts' root folder and service.
    pub(crate) tools: LazyMap<(String, ServiceName), ToolStarters>,
    /// Dynamic keys, by service and file.
    pub(crate) live_keys: LazyMap<(ServiceName, String), DynamicKeys>,
    /// The versions in which files may have other paths, by role.
    pub(crate) other_versions: LazyMap<RoleRef, Arc<OtherVersions>>,
}

/// The data needed to find the files that other versions of a service have left behind.
pub(crate) struct OtherVersions {
    /// The templates of the paths that may differ.
    pub(crate) paths: Vec<String>,
    /// The service with each such version, and its release values. Versions with the same values
    /// occur once.
    pub(crate) versions: Vec<(Service, Value)>,
    /// Whether a template uses more of a version than its release values.
    pub(crate) needs_all_values: bool,
}

/// The scripts that start a package's command-line tools, by path in the package.
pub(crate) type ToolStarters = BTreeMap<String, String>;
