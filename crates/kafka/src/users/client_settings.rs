//! Ready-to-use configuration files with which common clients authenticate.

use std::collections::BTreeMap;

use serde_json::json;

use sdtd_driver::ClientAccess;
use sdtd_model::format::properties::escape_value;

use super::scram::MECHANISM;

/// The first lines of the settings for `kcat`. Earlier versions of librdkafka send their nonce
/// twice.
const KCAT_HEAD: &str = "\
# Save this as kcat.conf, then: kcat -F kcat.conf -L
# Kafka 4 refuses any password from librdkafka before 2.6.1, which Debian 12 has; see `kcat -V`.
";
/// The first lines of the settings for Python.
const PYTHON_HEAD: &str = "\
# For confluent-kafka: Producer(settings), Consumer({**settings, \"group.id\": GROUP})
settings = {
";
/// The first line of the settings for Java.
const JAVA_HEAD: &str = "# Save this as client.properties, for --producer.config, --consumer.config or --command-config\n";

/// Returns ready-to-use SASL/TLS configuration texts, including the password, by client: `kcat`,
/// `java` and `python`.
pub(super) fn settings_by_client(access: &ClientAccess) -> BTreeMap<&'static str, String> {
    let ClientAccess {
        servers,
        login,
        password,
        ca_file,
    } = access;
    let common = [
        ("bootstrap.servers", servers.as_str()),
        ("security.protocol", "SASL_SSL"),
        ("sasl.mechanism", MECHANISM),
    ];

    let for_librdkafka = [
        ("sasl.username", login.as_str()),
        ("sasl.password", password),
        ("ssl.ca.location", ca_file),
    ];

    let mut kcat = KCAT_HEAD.to_owned();
    let mut python = PYTHON_HEAD.to_owned();
    for (key, value) in common.into_iter().chain(for_librdkafka) {
        kcat += &format!("{key}={value}\n");
        python += &format!("    \"{key}\": {},\n", json!(value));
    }

    let jaas = format!(
        "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"{login}\" password={};",
        json!(password)
    );
    let for_java = [
        ("sasl.jaas.config", jaas.as_str()),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", ca_file),
    ];
    let mut java = JAVA_HEAD.to_owned();
    for (key, value) in common.into_iter().chain(for_java) {
        java += &format!("{key}={}\n", escape_value(value));
    }

    BTreeMap::from([("kcat", kcat), ("java", java), ("python", python + "}\n")])
}
