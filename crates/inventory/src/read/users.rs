//! Reads `users:`.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_catalog::Catalog;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::LoginName;
use sdtd_model::security::LoginPermissions;

use super::reader::InventoryReader;
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::quote_for_message;
use crate::model::cluster::ServiceMap;
use crate::schema::keys;
use crate::yaml::tree::{SourceSpan, YamlNode, YamlValue};

/// Returns the logins of all users, each with its user's permissions. A user without `logins` gets
/// a single login with the user's name.
pub(super) fn read_logins(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
) -> BTreeMap<LoginName, LoginPermissions> {
    let mut logins = BTreeMap::new();
    let Some(users) = root
        .entry("users")
        .filter(|entry| entry.node.value != YamlValue::Null)
    else {
        return logins;
    };

    for user in reader.map_entries(&users.node, "`users`") {
        reader.known_entries(
            &user.node,
            &format!("user {}", quote_for_message(&user.key)),
            keys::USER,
        );
        let inspect = user.node.entry("inspect");
        let inspect = inspect.and_then(|entry| reader.read_boolean(&entry.node, "`inspect`"));
        let permissions = LoginPermissions {
            read: read_patterns(reader, &user.node, "read"),
            write: read_patterns(reader, &user.node, "write"),
            groups: read_patterns(reader, &user.node, "groups"),
            transactions: read_patterns(reader, &user.node, "transactions"),
            manage: read_patterns(reader, &user.node, "manage"),
            inspect: inspect.unwrap_or(false),
        };

        let names = read_text_list(reader, &user.node, "logins")
            .unwrap_or_else(|| vec![(&user.key, user.key_span)]);
        for (name, span) in names {
            let cause = match name
                .parse::<LoginName>()
                .map(|login| logins.insert(login, permissions.clone()))
            {
                Ok(None) => continue,
                Ok(Some(_)) => format!("the login `{name}` exists twice"),
                Err(error) => error.to_string(),
            };
            reader.add_finding(
                Finding::error(ErrorCode::InvalidValue, span, cause)
                    .with_help("give each login a name of its own, such as `shop-2`"),
            );
        }
    }
    logins
}

/// Adds the login that each service declares, merged with any user login of the same name.
pub(super) fn add_service_logins(
    catalog: &Catalog,
    services: &ServiceMap,
    logins: &mut BTreeMap<LoginName, LoginPermissions>,
) {
    for (name, folder) in catalog.folders_of(services.keys()) {
        let (Some(spec), Ok(name)) = (&folder.descriptor.login, name.as_str().parse()) else {
            continue;
        };
        let own_topics = folder.descriptor.own_topics.keys();
        let login = logins.entry(name).or_default();
        // Services try to create their own topics at each start, and would report a denial.
        for topics in [&mut login.read, &mut login.write, &mut login.manage] {
            topics.extend(own_topics.clone().cloned());
        }
        login.read.extend(spec.read.clone());
        login.write.extend(spec.write.clone());
        login.manage.extend(spec.manage.clone());
        login.groups.extend(spec.groups.clone());
        login.transactions.extend(spec.transactions.clone());
        login.inspect |= spec.inspect;
    }
}

/// Reads a user's list of name patterns, which may end with `*`. A pattern with `*` elsewhere is
/// reported, but kept.
fn read_patterns(reader: &mut InventoryReader<'_>, user: &YamlNode, key: &str) -> BTreeSet<String> {
    let mut patterns = BTreeSet::new();
    for (pattern, span) in read_text_list(reader, user, key).unwrap_or_default() {
        if pattern.strip_suffix('*').unwrap_or(pattern).contains('*') {
            let finding = Finding::error(
                ErrorCode::InvalidValue,
                span,
                "`*` can only be the last character",
            );
            reader.add_finding(
                finding.with_help("write a name, a prefix such as `shop-*`, or `\"*\"` for all"),
            );
        }
        patterns.insert(pattern.to_owned());
    }
    patterns
}

/// Reads a user's list of strings with their positions. Returns `None` if the key is missing, or
/// after reporting a value that is not a list.
fn read_text_list<'n>(
    reader: &mut InventoryReader<'_>,
    user: &'n YamlNode,
    key: &str,
) -> Option<Vec<(&'n str, SourceSpan)>> {
    let node = &user.entry(key)?.node;
    let what = format!("`{key}`");
    let YamlValue::Seq(items) = &node.value else {
        reader.report_wrong_type(
            node,
            &what,
            "a list",
            &format!("write `{key}: [first, second]`"),
        );
        return None;
    };
    Some(
        items
            .iter()
            .filter_map(|item| Some((reader.read_nonempty_text(item, &what)?, item.span)))
            .collect(),
    )
}
