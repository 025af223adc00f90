//! The environment variables that hooks get.
//!
//! The constants and the reference are generated from one table, so that they can't diverge.

/// An environment variable of hooks, as the reference describes it.
#[derive(Debug, Clone, Copy)]
pub struct HookVariable {
    /// The variable's name. `<NAME>` is a placeholder for a port or role name.
    pub name: &'static str,
    /// A description of the variable's value. It begins with a space, since it is a doc comment.
    pub value: &'static str,
    /// The condition under which the variable is set.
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
    /// The instance's ID, such as `db.node@pi1`.
    INSTANCE = "SDTD_INSTANCE", set: "always";
    /// The name of the instance's service.
    SERVICE = "SDTD_SERVICE", set: "always";
    /// The instance's role.
    ROLE = "SDTD_ROLE", set: "always";
    /// The name of the instance's host in the inventory.
    HOST = "SDTD_HOST", set: "always";
    /// The address of the instance's host.
    ADDRESS = "SDTD_ADDRESS", set: "always";
    /// The addresses of the other members of the role, separated by spaces. A host with several
    /// members occurs several times.
    PEERS = "SDTD_PEERS", set: "always; empty if there are no others";
    /// All members of the service's role `<NAME>`, each as `address:port` with the member's first
    /// port, separated by spaces: `SDTD_MEMBERS_NODE` lists the members of the role `node`. Members
    /// without ports have only their address.
    MEMBERS = "SDTD_MEMBERS_<NAME>", set: "for each role of the service that has members";
    /// The instance's number, such as a broker ID.
    NUMBER = "SDTD_NUMBER", set: "always; empty if the role has no `id`";
    /// The name of the instance's systemd unit without `.service`, such as `db-node`.
    UNIT = "SDTD_UNIT", set: "always";
    /// The service's configuration directory, such as `/etc/thing`.
    CONFIG = "SDTD_CONFIG", set: "always";
    /// The instance's data directories, separated by colons.
    DATA = "SDTD_DATA", set: "always; empty if the role has no `data`";
    /// The directory of the installed package.
    HOME = "SDTD_HOME", set: "if the service has a package";
    /// The number of the port `<NAME>`, whose name is written in upper case and with `_` for `-`:
    /// `SDTD_PORT_CLIENT` is the port `client`.
    PORT = "SDTD_PORT_<NAME>", set: "for each port of the instance";
    /// The version to which the service can still be rolled back.
    UPGRADED_FROM = "SDTD_UPGRADED_FROM", set: "only while an upgrade is not finalized";
    /// The security phase: `plain`, `open`, `moved` or `closed`.
    SECURITY = "SDTD_SECURITY", set: "only for `after_phase`";
    /// The previous security phase.
    SECURITY_BEFORE = "SDTD_SECURITY_BEFORE", set: "only for `after_phase`";
    /// The paths to delete, one per line.
    PATHS = "SDTD_PATHS", set: "only for `delete_hook`";
    /// A file with a private key and a certificate that identifies the service whose paths are
    /// deleted.
    OWNER_KEY = "SDTD_OWNER_KEY", set: "only for `delete_hook`, if the instance has a certificate";
    /// The new address of each numbered instance of the service, as `NUMBER=ADDRESS`, separated by
    /// spaces.
    ADDRESSES = "SDTD_ADDRESSES", set: "only for `readdress_hook`";
    /// The addresses of the members whose data are lost or unreadable, separated by spaces.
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
