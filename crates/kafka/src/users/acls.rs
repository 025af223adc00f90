//! Maps the permissions of logins to Kafka ACLs (KIP-140, KIP-290).
//!
//! DENY entries are neither read nor changed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use sdtd_model::security::LoginPermissions;
use sdtd_plan_model::MonitorAccess;

use crate::admin::KafkaClient;
use crate::wire::{BrokerRefusal, Result, check_error_code, check_refusals, to_str_bytes};

// The protocol's numbers of resource types, pattern types, operations and permission types.
const FILTER_ANY: i8 = 1;
const RESOURCE_TOPIC: i8 = 2;
const RESOURCE_GROUP: i8 = 3;
const RESOURCE_CLUSTER: i8 = 4;
const RESOURCE_TRANSACTIONAL_ID: i8 = 5;
const PATTERN_LITERAL: i8 = 3;
const PATTERN_PREFIXED: i8 = 4;
const OP_READ: i8 = 3;
const OP_WRITE: i8 = 4;
const OP_CREATE: i8 = 5;
const OP_DELETE: i8 = 6;
const OP_ALTER: i8 = 7;
const OP_DESCRIBE: i8 = 8;
const OP_DESCRIBE_CONFIGS: i8 = 10;
const OP_ALTER_CONFIGS: i8 = 11;
const ALLOW: i8 = 3;

/// The name of the only resource of the type `CLUSTER`.
const CLUSTER_NAME: &str = "kafka-cluster";

/// What each operation allows, by its number in the protocol, in words that go before a resource.
const OPERATIONS: [(i8, &str); 11] = [
    (2, "everything on"),
    (OP_READ, "reading"),
    (OP_WRITE, "writing"),
    (OP_CREATE, "creating"),
    (OP_DELETE, "deleting"),
    (OP_ALTER, "altering"),
    (OP_DESCRIBE, "describing"),
    (9, "acting as a broker of"),
    (OP_DESCRIBE_CONFIGS, "reading the settings of"),
    (OP_ALTER_CONFIGS, "changing the settings of"),
    (12, "idempotent writes to"),
];

/// A Kafka ACL entry without its principal: it allows an operation on a named or prefixed resource,
/// from a host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AclEntry {
    resource_type: i8,
    operation: i8,
    name: String,
    pattern_type: i8,
    host: String,
}

impl AclEntry {
    fn literal(resource_type: i8, name: &str, operation: i8) -> Self {
        Self {
            resource_type,
            operation,
            name: name.to_owned(),
            pattern_type: PATTERN_LITERAL,
            host: "*".to_owned(),
        }
    }
}

impl fmt::Display for AclEntry {
    /// Writes what the entry allows, such as `reading shop-*`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known = OPERATIONS
            .iter()
            .find(|(number, _)| *number == self.operation);
        let operation = known.map_or("an unknown operation on", |(_, words)| words);
        match (self.resource_type, self.operation) {
            (RESOURCE_CLUSTER, _) => return write!(f, "{operation} the cluster"),
            (RESOURCE_GROUP, OP_READ) => write!(f, "group"),
            (RESOURCE_GROUP, _) => write!(f, "{operation} group"),
            (RESOURCE_TRANSACTIONAL_ID, OP_WRITE) => write!(f, "transactions"),
            (RESOURCE_TRANSACTIONAL_ID, _) => write!(f, "{operation} transactions"),
            _ => write!(f, "{operation}"),
        }?;

        let wildcard = if self.pattern_type == PATTERN_PREFIXED {
            "*"
        } else {
            ""
        };
        write!(f, " {}{wildcard}", self.name)
    }
}

/// Returns the ACL entries for a login's topics, groups and transactions; a name ending in `*`
/// becomes a prefix. Each operation implies describing, and changing settings implies reading them.
pub(super) fn wanted_entries(permissions: &LoginPermissions) -> BTreeSet<AclEntry> {
    let LoginPermissions {
        read,
        write,
        groups,
        transactions,
        manage,
        inspect,
    } = permissions;

    let mut entries = BTreeSet::new();
    if *inspect {
        entries = monitor_entries(MonitorAccess::Metadata);
        entries.insert(AclEntry::literal(
            RESOURCE_CLUSTER,
            CLUSTER_NAME,
            OP_DESCRIBE_CONFIGS,
        ));
    }

    for (patterns, resource_type, operation) in [
        (read, RESOURCE_TOPIC, OP_READ),
        (write, RESOURCE_TOPIC, OP_WRITE),
        (groups, RESOURCE_GROUP, OP_READ),
        (transactions, RESOURCE_TRANSACTIONAL_ID, OP_WRITE),
        (manage, RESOURCE_TOPIC, OP_CREATE),
        // `DELETE` also allows deleting old messages, and `ALTER` allows adding partitions.
        (manage, RESOURCE_TOPIC, OP_DELETE),
        (manage, RESOURCE_TOPIC, OP_ALTER),
        (manage, RESOURCE_TOPIC, OP_ALTER_CONFIGS),
    ] {
        for pattern in patterns {
            let (name, pattern_type) = match pattern.strip_suffix('*') {
                None | Some("") => (pattern.clone(), PATTERN_LITERAL),
                Some(prefix) => (prefix.to_owned(), PATTERN_PREFIXED),
            };
            entries.insert(AclEntry {
                resource_type,
                operation,
                name,
                pattern_type,
                host: "*".to_owned(),
            });
        }
    }
    entries
}

/// Returns a monitor's ACL entries: describe the cluster, all groups, and all topics with their
/// settings; with `Messages`, read all topics too.
pub(super) fn monitor_entries(access: MonitorAccess) -> BTreeSet<AclEntry> {
    let mut allowed = vec![
        (RESOURCE_CLUSTER, CLUSTER_NAME, OP_DESCRIBE),
        (RESOURCE_TOPIC, "*", OP_DESCRIBE),
        (RESOURCE_TOPIC, "*", OP_DESCRIBE_CONFIGS),
        (RESOURCE_GROUP, "*", OP_DESCRIBE),
    ];
    if access == MonitorAccess::Messages {
        allowed.push((RESOURCE_TOPIC, "*", OP_READ));
    }

    let entries = allowed
        .into_iter()
        .map(|(resource_type, name, operation)| AclEntry::literal(resource_type, name, operation));
    entries.collect()
}

/// Fetches all ALLOW entries, by login name.
pub(super) async fn fetch_entries(
    client: &KafkaClient,
) -> Result<BTreeMap<String, BTreeSet<AclEntry>>> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(FILTER_ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(FILTER_ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(FILTER_ANY)
        .with_permission_type(ALLOW);
    let response = client.send_to_any(&request).await?;
    check_error_code(
        "permissions",
        response.error_code,
        response.error_message.as_deref(),
    )?;

    let mut entries: BTreeMap<String, BTreeSet<AclEntry>> = BTreeMap::new();
    for resource in &response.resources {
        for acl in &resource.acls {
            let Some(login) = acl.principal.strip_prefix("User:") else {
                continue;
            };
            entries
                .entry(login.to_owned())
                .or_default()
                .insert(AclEntry {
                    resource_type: resource.resource_type,
                    operation: acl.operation,
                    name: resource.resource_name.to_string(),
                    pattern_type: resource.pattern_type,
                    host: acl.host.to_string(),
                });
        }
    }
    Ok(entries)
}

/// Adds and removes entries until a login has exactly `wanted`.
pub(super) async fn set_entries(
    client: &KafkaClient,
    login: &str,
    wanted: &BTreeSet<AclEntry>,
) -> Result<()> {
    let present = fetch_entries(client)
        .await?
        .remove(login)
        .unwrap_or_default();
    let principal = to_str_bytes(&format!("User:{login}"));

    // Add before removing, so that an operation that stays allowed is never denied in between.
    for entry in wanted.difference(&present) {
        let creation = AclCreation::default()
            .with_resource_type(entry.resource_type)
            .with_resource_name(to_str_bytes(&entry.name))
            .with_resource_pattern_type(entry.pattern_type)
            .with_principal(principal.clone())
            .with_host(to_str_bytes(&entry.host))
            .with_operation(entry.operation)
            .with_permission_type(ALLOW);
        let response = client
            .send_to_any(&CreateAclsRequest::default().with_creations(vec![creation]))
            .await?;
        check_refusals(response.results.iter().map(|result| {
            BrokerRefusal::from_code(
                entry.to_string(),
                result.error_code,
                result.error_message.as_deref(),
            )
        }))?;
    }

    for entry in present.difference(wanted) {
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(entry.resource_type)
            .with_resource_name_filter(Some(to_str_bytes(&entry.name)))
            .with_pattern_type_filter(entry.pattern_type)
            .with_principal_filter(Some(principal.clone()))
            .with_host_filter(Some(to_str_bytes(&entry.host)))
            .with_operation(entry.operation)
            .with_permission_type(ALLOW);
        let response = client
            .send_to_any(&DeleteAclsRequest::default().with_filters(vec![filter]))
            .await?;
        check_refusals(response.filter_results.iter().map(|result| {
            BrokerRefusal::from_code(
                entry.to_string(),
                result.error_code,
                result.error_message.as_deref(),
            )
        }))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manage_and_inspect_acls_are_described_in_words() {
        let permissions = LoginPermissions {
            manage: BTreeSet::from(["shop-*".to_owned()]),
            inspect: true,
            ..LoginPermissions::default()
        };
        let entries = wanted_entries(&permissions);
        let words: Vec<String> = entries.iter().map(ToString::to_string).collect();
        assert_eq!(
            words.join(", "),
            "creating shop-*, deleting shop-*, altering shop-*, describing *, \
             reading the settings of *, changing the settings of shop-*, describing group *, \
             describing the cluster, reading the settings of the cluster"
        );
    }
}
