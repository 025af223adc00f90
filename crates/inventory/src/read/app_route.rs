//! Reads an app's `route:`: which requests the load balancer sends to it.

use std::path::PathBuf;

use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use sdtd_catalog::app_definition::AppRoute;
use sdtd_model::text_input::read_small_text;

use super::reader::{InventoryReader, describe_value};
use crate::diagnostics::nearest::quote_for_message;
use crate::schema::keys::{ROUTE, RouteKey};
use crate::yaml::tree::{MapEntry, YamlNode};

/// The user's own certificate for a route.
pub(super) struct RouteCertificate {
    /// The certificate, its chain and its key.
    pub pem: String,
    /// The canonical paths of the PEM files.
    pub files: Vec<PathBuf>,
}

/// Reads `route:` and its certificate, if any. Returns `None` after reporting an error.
pub(super) fn read_route(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
) -> Option<(AppRoute, Option<RouteCertificate>)> {
    let mut route = AppRoute {
        port: if node.entry("certificate").is_some() {
            443
        } else {
            80
        },
        ..AppRoute::default()
    };
    let mut certificate = None;
    for (key, entry) in reader.known_fields(node, "`route`", ROUTE) {
        match key {
            RouteKey::Port => route.port = reader.read_port(&entry.node, "port")?,
            RouteKey::Path => route.path = read_url_path(reader, entry)?,
            RouteKey::Host => route.hosts = read_host_names(reader, &entry.node)?,
            RouteKey::Sticky => route.is_sticky = reader.read_boolean(&entry.node, "`sticky`")?,
            RouteKey::Certificate => certificate = Some(read_certificate(reader, &entry.node)?),
        }
    }
    route.path = format!("/{}", route.path.trim_matches('/'));
    route.has_certificate = certificate.is_some();
    Some((route, certificate))
}

/// Reads the path of a URL that needs no escaping in any file.
pub(super) fn read_url_path(reader: &mut InventoryReader<'_>, entry: &MapEntry) -> Option<String> {
    let text = reader.read_text(&entry.node, &quote_for_message(&entry.key))?;
    if text.starts_with('/') && has_only(text, "/-._~") {
        return Some(text.to_owned());
    }
    let cause = format!("{} is not a valid path", describe_value(&entry.node));
    let help = "begin with `/`, and use only letters, digits, `/`, `-`, `.`, `_` and `~`";
    reader.refuse_value(&entry.node, cause, help)
}

fn read_host_names(reader: &mut InventoryReader<'_>, node: &YamlNode) -> Option<Vec<String>> {
    let mut names = Vec::new();
    for item in node.as_list() {
        let name = reader.read_nonempty_text(item, "`host`")?;
        if !has_only(name, "-.") || name.starts_with(['-', '.']) {
            let cause = format!("{} is not a host name", describe_value(item));
            let help = "write whole names without a scheme or a port: `host: [example.org, www.example.org]`";
            return reader.refuse_value(item, cause, help);
        }
        names.push(name.to_lowercase());
    }
    Some(names)
}

fn read_certificate(reader: &mut InventoryReader<'_>, node: &YamlNode) -> Option<RouteCertificate> {
    let help = "name the PEM files with the certificate and its key: `certificate: [fullchain.pem, privkey.pem]`";
    let mut pem = String::new();
    let mut files = Vec::new();
    for item in node.as_list() {
        let path = reader.read_path(item, "`certificate`")?;
        files.extend(path.canonicalize());
        match read_small_text(&path) {
            Ok(text) => pem.extend(pem_lines(&text).map(|line| format!("{line}\n"))),
            Err(error) => {
                let cause = format!("{} can't be read: {error}", describe_value(item));
                return reader.refuse_value(item, cause, help);
            }
        }
    }

    let (cause, help) = if !pem.contains("BEGIN CERTIFICATE-") {
        ("`certificate` has no certificate", help)
    } else if !pem.contains("PRIVATE KEY-") {
        ("`certificate` has no private key", help)
    } else if pem.contains("BEGIN ENCRYPTED") || pem.contains("Proc-Type:") {
        (
            "the key of `certificate` has a passphrase",
            "write a copy without it: `openssl pkey -in KEY -out PLAIN`",
        )
    } else if has_mismatched_key(&pem) {
        (
            "the key of `certificate` does not belong to its first certificate",
            "name the key that it was issued for, and your own certificate before its chain",
        )
    } else {
        return Some(RouteCertificate { pem, files });
    };
    reader.refuse_value(node, cause.to_owned(), help)
}

/// Whether the private key does not match the first certificate. Key types that rustls does not
/// support are left to the load balancer's own check.
fn has_mismatched_key(pem: &str) -> bool {
    let chain = CertificateDer::pem_slice_iter(pem.as_bytes()).flatten();
    PrivateKeyDer::from_pem_slice(pem.as_bytes()).is_ok_and(|key| {
        #[expect(
            deprecated,
            reason = "its successor needs a large C build for each target"
        )]
        let pair = CertifiedKey::from_der(chain.collect(), key, &ring::default_provider());
        matches!(pair, Err(rustls::Error::InconsistentKeys(_)))
    })
}

/// Returns the lines of a text's PEM blocks, without the explanations that tools write between them.
fn pem_lines(text: &str) -> impl Iterator<Item = &str> {
    let mut is_inside = false;
    text.lines().map(str::trim).filter(move |line| {
        let is_kept = is_inside || line.starts_with("-----BEGIN ");
        is_inside = is_kept && !line.starts_with("-----END ");
        is_kept
    })
}

/// Whether `text` consists only of ASCII letters, digits and the characters in `punctuation`.
pub(super) fn has_only(text: &str, punctuation: &str) -> bool {
    text.chars()
        .all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
}
