use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use sdtd_model::security::{
    CertificateSpec, SecretsSource, SecurityPhase, SecurityState, TUNNEL_NAME,
};
use sdtd_model::units::DAY;
use sdtd_model::unix_time_seconds;

use super::*;

fn generated_secrets() -> ClusterSecrets {
    let mut secrets = ClusterSecrets::default();
    secrets.add_authority().unwrap();
    secrets.ensure_password(&"app".parse().unwrap());
    secrets
        .variables
        .insert("LOOKS_LIKE_A_NUMBER".to_owned(), "0123e456".to_owned());
    secrets
}

/// Connects to a server whose certificate of one day is from `issuer`, and returns the error.
async fn handshake_error(client: &Credentials, issuer: &ClusterSecrets, issued_at: u64) -> String {
    let spec = CertificateSpec {
        subject: "db".to_owned(),
        names: [TUNNEL_NAME.to_owned()].into(),
        issuer: issuer.newest_authority().unwrap().id.clone(),
        issued_at,
        life: DAY,
    };
    let issued = issuer.issue_certificate(&spec).unwrap();
    let chain = vec![CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap()];
    let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).unwrap();
    let config = rustls::ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .unwrap();
    let (near, far) = tokio::io::duplex(1 << 16);
    let server = tokio_rustls::TlsAcceptor::from(Arc::new(config)).accept(far);
    let (connected, _) = tokio::join!(client.start_tls(Box::pin(near)), server);
    connected
        .err()
        .map(|error| error.to_string())
        .unwrap_or_default()
}

#[tokio::test]
async fn only_valid_certificates_of_the_cluster_are_accepted() {
    let (own, foreign, now) = (
        generated_secrets(),
        generated_secrets(),
        unix_time_seconds(),
    );
    let state = SecurityState {
        phase: SecurityPhase::Closed,
        authorities: vec![own.newest_authority().unwrap().clone()],
        issuer: 0,
    };
    let client = Credentials::new(own.clone(), &state);
    let identity = client.identity().unwrap().unwrap();
    assert!(!identity.is_foreign_certificate(&identity.issued.certificate));
    assert!(identity.is_foreign_certificate(&foreign.newest_authority().unwrap().pem));
    assert!(identity.is_foreign_certificate("damaged"));
    assert_eq!(handshake_error(&client, &own, now).await, "");
    assert!(
        handshake_error(&client, &own, now - 2 * DAY)
            .await
            .contains("has expired")
    );
    assert!(
        handshake_error(&client, &own, now + 2 * DAY)
            .await
            .contains("clock")
    );
    assert!(
        handshake_error(&client, &foreign, now)
            .await
            .contains("not from the cluster's authority")
    );
    assert!(
        handshake_error(&Credentials::new(foreign, &state), &own, now)
            .await
            .contains("lack the key")
    );
}

fn git(folder: &Path, args: &[&str]) {
    sdtd_testkit::require_programs(&["git"]);
    assert!(
        Command::new("git")
            .args(args)
            .current_dir(folder)
            .output()
            .unwrap()
            .status
            .success()
    );
}

fn opening_error(source: &SecretsSource) -> String {
    SecretStore::open(source.clone())
        .err()
        .map(|problem| problem.cause)
        .unwrap_or_default()
}

#[test]
fn a_file_is_private_and_stays_out_of_git() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("c.secrets.yaml");
    let source = SecretsSource::File(path.clone());
    git(folder.path(), &["init"]);
    let [mut first, mut second] = [(); 2].map(|()| SecretStore::open(source.clone()).unwrap());
    first.save(&ClusterSecrets::default()).unwrap();
    assert!(!path.exists());
    first.save(&generated_secrets()).unwrap();
    assert!(
        second
            .save(&generated_secrets())
            .unwrap_err()
            .cause
            .contains("changed since")
    );
    git(folder.path(), &["add", "."]);
    assert!(SecretStore::open(source.clone()).unwrap().secrets() == first.secrets());
    git(folder.path(), &["add", "--force", "."]);
    assert!(opening_error(&source).contains("git tracks"));
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o640)).unwrap();
    assert!(opening_error(&source).contains("other users"));
}

fn command_source(folder: &Path, save: Option<&str>) -> SecretsSource {
    SecretsSource::Command {
        read: "cat vault".to_owned(),
        save: save.map(str::to_owned),
        folder: folder.to_owned(),
    }
}

#[test]
fn commands_read_and_save_and_no_error_quotes_a_secret() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, vault) = (folder.path(), folder.path().join("vault"));
    assert!(opening_error(&command_source(folder, None)).contains("failed"));
    for text in [
        "passwords: hunter2",
        "hunter2: x",
        "passwords: { app: [hunter2",
        "passwords: { app: hunter2 }",
    ] {
        std::fs::write(&vault, text).unwrap();
        let error = opening_error(&command_source(folder, None));
        assert!(
            !error.is_empty() && !error.contains("hunter2"),
            "{text}: {error}"
        );
    }
    std::fs::write(&vault, "").unwrap();
    for (save, is_saved) in [
        (None, false),
        (Some("cat >elsewhere"), false),
        (Some("cat >vault"), true),
    ] {
        let mut store = SecretStore::open(command_source(folder, save)).unwrap();
        assert_eq!(
            store.save(&generated_secrets()).is_ok(),
            is_saved,
            "{save:?}"
        );
    }
}
