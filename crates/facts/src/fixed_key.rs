//! The keys of the values that a record fixes at the first deploy.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize, Serializer};

use sdtd_model::id::{InstanceId, InvalidName, ServiceName};

const FIRST_FOLDER: &str = "first data folder";

/// The values that can't change after the first deploy.
pub type FixedValues = BTreeMap<FixedKey, String>;

/// What a fixed value is about. A record has the key as the text that each variant names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub enum FixedKey {
    /// `SERVICE.SETTING`: the value of a setting.
    Setting(ServiceName, String),
    /// `SERVICE.SETTING from`: the value that some members still have while it is migrated.
    EarlierSetting(ServiceName, String),
    /// `SERVICE.SETTING.exists`: that a secret has a value, which the record does not hold.
    Secret(ServiceName, String),
    /// `INSTANCE PORT-NAME`: an address that the other members store in their data.
    Address(InstanceId, String),
    /// `INSTANCE first data folder`: where the files of its initialization are.
    FirstFolder(InstanceId),
}

impl FixedKey {
    /// Creates the key of a setting.
    #[must_use]
    pub fn setting(service: &ServiceName, setting: &str) -> Self {
        Self::Setting(service.clone(), setting.to_owned())
    }

    /// Returns the key of a setting's earlier value; `None` for any other key.
    #[must_use]
    pub fn earlier(&self) -> Option<Self> {
        match self {
            Self::Setting(service, name) => {
                Some(Self::EarlierSetting(service.clone(), name.clone()))
            }
            _ => None,
        }
    }

    /// Returns the service that the value belongs to.
    #[must_use]
    pub fn service(&self) -> &ServiceName {
        match self {
            Self::Setting(name, _) | Self::EarlierSetting(name, _) | Self::Secret(name, _) => name,
            Self::Address(id, _) | Self::FirstFolder(id) => &id.service,
        }
    }

    /// Returns the instance that the value belongs to, if it belongs to one.
    #[must_use]
    pub fn instance(&self) -> Option<&InstanceId> {
        match self {
            Self::Address(id, _) | Self::FirstFolder(id) => Some(id),
            _ => None,
        }
    }
}

impl TryFrom<String> for FixedKey {
    type Error = InvalidName;

    fn try_from(text: String) -> Result<Self, InvalidName> {
        if let Some((id, name)) = text.split_once(' ')
            && let Ok(id) = id.parse()
        {
            return Ok(match name {
                FIRST_FOLDER => Self::FirstFolder(id),
                port => Self::Address(id, port.to_owned()),
            });
        }

        let (service, rest) = text.split_once('.').unwrap_or_default();
        let service = service.parse()?;
        Ok(
            match (rest.strip_suffix(" from"), rest.strip_suffix(".exists")) {
                (Some(setting), _) => Self::EarlierSetting(service, setting.to_owned()),
                (_, Some(setting)) => Self::Secret(service, setting.to_owned()),
                _ => Self::Setting(service, rest.to_owned()),
            },
        )
    }
}

impl fmt::Display for FixedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Setting(service, name) => write!(f, "{service}.{name}"),
            Self::EarlierSetting(service, name) => write!(f, "{service}.{name} from"),
            Self::Secret(service, name) => write!(f, "{service}.{name}.exists"),
            Self::Address(id, port) => write!(f, "{id} {port}"),
            Self::FirstFolder(id) => write!(f, "{id} {FIRST_FOLDER}"),
        }
    }
}

/// Records have the keys in the order of their texts. Any other order would rewrite them all.
pub(crate) fn serialize_fixed_values<S: Serializer>(
    values: &FixedValues,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let by_text = values.iter().map(|(key, value)| (key.to_string(), value));
    BTreeMap::from_iter(by_text).serialize(serializer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_key_is_read_and_written_as_records_have_it() {
        let (db, id): (ServiceName, InstanceId) =
            ("db".parse().unwrap(), "db.node.2@a".parse().unwrap());
        let mode = FixedKey::setting(&db, "mode");
        for (text, key) in [
            ("db.mode from", mode.earlier().unwrap()),
            ("db.mode", mode),
            (
                "db.users.ann.key.exists",
                FixedKey::Secret(db, "users.ann.key".to_owned()),
            ),
            (
                "db.node.2@a peer",
                FixedKey::Address(id.clone(), "peer".to_owned()),
            ),
            ("db.node.2@a first data folder", FixedKey::FirstFolder(id)),
        ] {
            assert_eq!(key.to_string(), text);
            assert_eq!(FixedKey::try_from(text.to_owned()).unwrap(), key);
        }
        assert!(FixedKey::try_from("no service".to_owned()).is_err());
    }
}
