//! The environment variables that hooks get.
//!
//! The constants and the reference are made from one table, so that they can't differ.

/// An environment variable of hooks, as the reference describes it.
#[derive(Debug, Clone, Copy)]
pub struct HookVariable {
    /// Its name. `<NAME>` in it stands for a part that differs.
    pub name: &'static str,
    /// What its value is. The text begins with a blank, as doc comments do.
    pub value: &'static str,
    /// When it is set.
    pub set: &'static str,
}

/// Defines a constant with the name of each variable, and the table of all variables.
macro_rules! hook_variables {
    ($($(#[doc = $value:literal])+ $constant:ident = $name:literal, set: $set:literal;)+) => {
        $(
            $(#[doc = $value])+
            pub const $constant: &str = $name;
        )+

        /// All environment variables that hooks may get.
        pub const HOOK_VARIABLES: &[HookVariable] = &[
            $(HookVariable { name: $name, value: concat!($($value),+), set: $set },)+
        ];
    };
}

hook_variables! {
    /// The instance, such as `db.node@pi1`.
    INSTANCE = "SDTD_INSTANCE", set: "always";
    /// The name of its service.
    SERVICE = "SDTD_SERVICE", set: "always";
    /// Its role.
    ROLE = "SDTD_ROLE", set: "always";
    /// The name of its host in the inventory.
    HOST = "SDTD_HOST", set: "always";
    /// The address of its host.
    ADDRESS = "SDTD_ADDRESS", set: "always";
    /// The addresses of the other members of the role, separated by blanks. A host with
    /// several members occurs several times.
    PEERS = "SDTD_PEERS", set: "always; empty if there are no others";
    /// All members of this role of the service, each as `address:port` with its first port,
    /// separated by blanks: `SDTD_MEMBERS_NODE` has those of the role `node`. Members
    /// without ports have only their address.
    MEMBERS = "SDTD_MEMBERS_<NAME>", set: "for each role of the service that has members";
    /// Its number, such as a broker ID.
    NUMBER = "SDTD_NUMBER", set: "always; empty if the role has no `id`";
    /// Its systemd unit without `.service`, such as `db-node`.
    UNIT = "SDTD_UNIT", set: "always";
    /// The service's configuration folder, such as `/etc/thing`.
    CONFIG = "SDTD_CONFIG", set: "always";
    /// Its data folders, separated by colons.
    DATA = "SDTD_DATA", set: "always; empty if the role has no `data`";
    /// The folder of the installed package.
    HOME = "SDTD_HOME", set: "if the service has a package";
    /// The port with this name, in upper case and with `_` for `-`: `SDTD_PORT_CLIENT`
    /// is the port `client`.
    PORT = "SDTD_PORT_<NAME>", set: "for each port of the instance";
    /// The version to which the service can still go back.
    UPGRADED_FROM = "SDTD_UPGRADED_FROM", set: "only while an upgrade is not finalized";
    /// The security phase: `plain`, `open`, `moved` or `closed`.
    SECURITY = "SDTD_SECURITY", set: "only for `after_phase`";
    /// The security phase before.
    SECURITY_BEFORE = "SDTD_SECURITY_BEFORE", set: "only for `after_phase`";
    /// The paths to delete, one on each line.
    PATHS = "SDTD_PATHS", set: "only for `delete_hook`";
    /// A file with a key and a certificate in the name of the service whose paths are deleted.
    OWNER_KEY = "SDTD_OWNER_KEY", set: "only for `delete_hook`, if the instance has a certificate";
    /// The new address of each numbered instance of the service, as `NUMBER=ADDRESS`, separated by
    /// blanks.
    ADDRESSES = "SDTD_ADDRESSES", set: "only for `readdress_hook`";
    /// The addresses of the members whose data are lost or can't be read, separated by blanks.
    LOST = "SDTD_LOST", set: "only for `sole_copies_hook`; may be empty";
    /// `1` if other members have data already.
    JOINS = "SDTD_JOINS", set: "only then, and only for `init` steps before the first start";
    /// `1` if an earlier run of the same hook was interrupted.
    RESUMED = "SDTD_RESUMED", set: "only then, and only for hooks of `init`, `drain` and migrations";
}

/// Returns the name of the environment variable for a port, such as `SDTD_PORT_CLIENT`.
#[must_use]
pub fn port_variable(port: &str) -> String {
    insert_name(PORT, port)
}

/// Returns the name of the environment variable with a role's members, such as `SDTD_MEMBERS_NODE`.
#[must_use]
pub fn members_variable(role: &str) -> String {
    insert_name(MEMBERS, role)
}

/// Replaces `<NAME>` in the name of a variable by a name, in upper case and with `_` for `-`.
fn insert_name(variable: &str, name: &str) -> String {
    variable.replace("<NAME>", &name.to_uppercase().replace('-', "_"))
}
