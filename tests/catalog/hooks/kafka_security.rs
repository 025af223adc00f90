//! Kafka's hooks for security.

use sdtd_testkit::installed_shells;

use super::HookHost;

#[test]
fn znodes_are_protected_only_in_the_phase_closed() {
    // Columns: the broker's settings, the previous and the current phase, and the hook's action.
    let cases = [
        ("zookeeper.set.acl=true\n", "moved", "closed", "secure"),
        ("zookeeper.set.acl=false\n", "closed", "moved", "unsecure"),
        ("zookeeper.set.acl=false\n", "open", "moved", ""),
        ("process.roles=broker\n", "moved", "closed", ""),
    ];
    for shell in installed_shells() {
        for (settings, before, phase, expected) in cases {
            let host = HookHost::new(&shell)
                .with_env("SDTD_SECURITY_BEFORE", before)
                .with_env("SDTD_SECURITY", phase);
            host.write("config/server.properties", settings);
            host.write("config/metadata.sh", "set_znode_acls() { echo \"$1\"; }");
            assert_eq!(
                host.run("kafka/hooks/znode-acls.sh"),
                (Some(0), expected.to_owned())
            );
        }
    }
}

#[test]
fn recently_refused_clients_are_reported() {
    let failed = "INFO [SocketServer] Failed authentication with";
    // The year of a log line, its text, and the hook's expected output.
    let cases = [
        (2999, format!("{failed} /10.0.0.7 (channelId=x) (invalid credentials)"), "10.0.0.7 has a wrong name or password"),
        (2000, format!("{failed} /10.0.0.7 (channelId=x) (invalid credentials)"), ""),
        (2999, format!("{failed} /127.0.0.1 (channelId=x) (invalid credentials)"), ""),
        (2999, format!("{failed} pc/10.0.0.7 (channelId=x) (SSL handshake failed)"), "10.0.0.7 fails at TLS"),
        (
            2999,
            "INFO Principal = User:shop is Denied operation = WRITE from host = 10.0.0.7 on resource = Topic:LITERAL:pay for request".to_owned(),
            "shop at 10.0.0.7 may not WRITE Topic pay",
        ),
        (2999, "INFO Principal = User:CN=dashboard is Denied operation = DESCRIBE from host = 10.0.0.7 on resource = Group:LITERAL:g for request".to_owned(), ""),
    ];
    for shell in installed_shells() {
        for (year, line, expected) in &cases {
            let host = HookHost::new(&shell).with_env("SDTD_UNIT", "broker");
            let config = host.path("etc/kafka");
            let host = host.with_env("SDTD_CONFIG", config.to_str().unwrap());
            host.write(
                "var/log/kafka/broker.log",
                &format!("[{year}-01-01 00:00:00,000] {line}\n"),
            );
            let (code, printed) = host.run("kafka/hooks/refused-clients.sh");
            assert_eq!(
                code,
                Some((!expected.is_empty()).into()),
                "{shell:?}: {line}"
            );
            assert!(printed.starts_with(expected), "{printed}");
        }
    }
}
