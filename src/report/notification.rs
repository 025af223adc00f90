//! Sends alerts to a webhook or a command, for `sdtd watch` and for the dashboards on the hosts.
//!
//! 1. An alert is sent once when it fires, and once when it is resolved. Secrets are masked.
//! 2. A message that reached no channel stays due, so it is sent again.
//! 3. A heartbeat says "you will hear of any alert". So the senders withhold it while an alert has
//!    reached nobody.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use serde::Serialize;
use tokio::io::AsyncWriteExt;
use tracing::debug;
use webpki_root_certs::TLS_SERVER_ROOT_CERTS;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, SCHEMA_VERSION};
use sdtd_monitor::AlertChange;

use super::secret_mask::{SecretMask, hide_secrets};
use super::style::remove_control_characters;

/// How long a webhook or a command may take.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a heartbeat may take. A dashboard sends no alerts meanwhile.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum length of each part of a message. A host could otherwise suppress its alert with a
/// cause that is too long for an environment variable or a chat service.
const MAX_FIELD_CHARACTERS: usize = 500;

/// The message that an alert has begun or is over, or a test message.
#[derive(Debug, Default, Serialize)]
pub struct AlertNotification {
    v: u32,
    /// The notification's state: `firing`, `resolved` or `test`.
    state: &'static str,
    cluster: String,
    kind: String,
    subject: String,
    host: String,
    cause: String,
    help: String,
    /// The whole notification as readable text, in the field that Slack and Mattermost read.
    pub text: String,
    /// A copy of the notification's text, in the field that Discord reads.
    content: String,
}

impl AlertNotification {
    /// Creates the message that an alert has begun, with its cause and help, or that it is over.
    #[must_use]
    pub fn new(cluster: &str, change: &AlertChange) -> Self {
        let (alert, is_over) = (&change.alert, change.is_over);
        let [sentence, subject, cause, help] = [
            &alert.sentence(),
            &alert.subject,
            &alert.cause,
            &alert.help(),
        ]
        .map(|text| remove_control_characters(&SecretMask::default().mask_text(text)))
        .map(|text| format!("{text:.MAX_FIELD_CHARACTERS$}"));
        let text = match (is_over, cause.as_str()) {
            (true, _) => format!("{cluster}: over: {sentence}."),
            (false, "") => format!("{cluster}: {sentence}. {help}"),
            (false, cause) => format!("{cluster}: {sentence} ({cause}). {help}"),
        };
        Self {
            v: SCHEMA_VERSION,
            state: if is_over { "resolved" } else { "firing" },
            cluster: cluster.to_owned(),
            kind: format!("{:?}", alert.kind),
            subject,
            host: alert
                .host
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default(),
            cause,
            help,
            content: text.clone(),
            text,
        }
    }

    /// Creates a test message for a cluster, with which the user checks that alerts arrive.
    #[must_use]
    pub fn for_test(cluster: &str) -> Self {
        let text = format!("{cluster}: this is a test of `sdtd watch`.");
        Self {
            v: SCHEMA_VERSION,
            state: "test",
            cluster: cluster.to_owned(),
            content: text.clone(),
            text,
            ..Self::default()
        }
    }
}

/// The outcome of sending a notification.
pub(crate) struct AlertDelivery {
    pub notification: AlertNotification,
    /// Whether the notification counts as sent. One successful channel is enough, since retries
    /// would flood that channel with duplicates.
    pub is_sent: bool,
    /// The error of the first channel that failed.
    pub result: Result<(), Problem>,
}

/// Sends alerts to an optional webhook and an optional command.
pub struct AlertSender {
    /// The URL to which each alert is posted as JSON.
    pub webhook: Option<reqwest::Url>,
    /// The shell command that is run for each alert.
    pub command: Option<String>,
    /// The time that replaces the delays of all alerts.
    pub alert_after: Option<Duration>,
}

impl AlertSender {
    /// Whether alerts go anywhere but to the output.
    pub(crate) fn has_channel(&self) -> bool {
        self.webhook.is_some() || self.command.is_some()
    }

    /// Tests whether the webhook's server responds at all, without sending it an alert.
    ///
    /// # Errors
    /// When the server is unreachable.
    pub(crate) async fn reach_webhook(&self) -> anyhow::Result<()> {
        if let Some(url) = &self.webhook {
            let request = create_webhook_client()?.head(url.join("/")?);
            let response = request.send().await.map_err(reqwest::Error::without_url);
            response.context("the webhook failed")?;
        }
        Ok(())
    }

    /// Posts a notification to the webhook, then runs the command. Each may take 30 seconds.
    pub(crate) async fn send(&self, notification: AlertNotification) -> AlertDelivery {
        let mut results = Vec::new();
        if let Some(url) = &self.webhook {
            results.push(
                post_to_webhook(url, &notification)
                    .await
                    .context("the webhook failed"),
            );
        }
        if let Some(command) = &self.command {
            results.push(
                run_alert_command(command, &notification)
                    .await
                    .context("the command failed"),
            );
        }

        let is_sent = results.is_empty() || results.iter().any(Result::is_ok);
        let result = results.into_iter().collect::<anyhow::Result<()>>();
        AlertDelivery {
            notification,
            is_sent,
            result: result.map_err(|error| {
                Problem::new(ErrorCode::AlertNotDelivered, format!("{error:#}"))
                    .with_help("try it with `sdtd watch --test`")
            }),
        }
    }
}

/// Calls a heartbeat's address by GET, as healthchecks.io and Uptime Kuma expect.
///
/// # Errors
/// `AlertNotDelivered` unless the response is a success. It omits the URL, which is a secret.
pub(crate) async fn call_heartbeat(url: &reqwest::Url) -> Result<(), Problem> {
    let calling = async {
        let request = create_webhook_client()?.get(url.clone());
        let response = request.timeout(HEARTBEAT_TIMEOUT).send().await;
        let status = response.map_err(reqwest::Error::without_url)?.status();
        debug!(%status, "called the heartbeat");
        ensure!(status.is_success(), "it answered {status}");
        Ok(())
    };
    calling.await.map_err(|error: anyhow::Error| {
        let cause = format!("the heartbeat failed: {error:#}");
        Problem::new(ErrorCode::AlertNotDelivered, cause)
            .with_help("check its address, and try it with `sdtd watch --test`")
    })
}

/// Parses the address of a webhook or a heartbeat, and masks it in all later output. An empty text
/// is no address.
///
/// # Errors
/// When the text is not an HTTP URL. The error has `name`, and not the text.
pub(crate) fn parse_secret_url(name: &str, text: &str) -> Result<Option<reqwest::Url>, Problem> {
    if text.is_empty() {
        return Ok(None);
    }
    match text.parse::<reqwest::Url>() {
        Ok(url) if matches!(url.scheme(), "http" | "https") => {
            hide_secrets(vec![text.to_owned(), url.to_string()]);
            Ok(Some(url))
        }
        _ => {
            let cause = format!("the {name} is not a URL");
            Err(Problem::new(ErrorCode::InvalidArgument, cause)
                .with_help("write the whole address, beginning with `https://`"))
        }
    }
}

/// Creates an HTTP client that follows no redirects.
fn create_webhook_client() -> reqwest::Result<reqwest::Client> {
    // This fails only if a provider is installed already, which works as well.
    #[expect(
        deprecated,
        reason = "its successor needs a large C build for each target"
    )]
    let _ = rustls::crypto::ring::default_provider().install_default();
    // A redirect would drop the body, and might lead to a login page that returns 200.
    let client = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none());
    // Add bundled root CAs to the system's trust store, which may be empty on a small host.
    let authorities = TLS_SERVER_ROOT_CERTS
        .iter()
        .filter_map(|der| reqwest::Certificate::from_der(der).ok());
    client
        .tls_certs_merge(authorities)
        .connect_timeout(DELIVERY_TIMEOUT / 6)
        .timeout(DELIVERY_TIMEOUT)
        .build()
}

/// Posts an alert as JSON. Errors omit the URL, which is a secret.
async fn post_to_webhook(
    url: &reqwest::Url,
    notification: &AlertNotification,
) -> anyhow::Result<()> {
    let request = create_webhook_client()?
        .post(url.clone())
        .header("content-type", "application/json")
        .body(serde_json::to_string(notification)?);
    let status = request
        .send()
        .await
        .map_err(reqwest::Error::without_url)?
        .status();
    debug!(%status, "posted an alert to the webhook");
    ensure!(status.is_success(), "it answered {status}");
    Ok(())
}

/// The command gets the alert on its input, and in the variables `SDTD_ALERT_*`.
async fn run_alert_command(command: &str, notification: &AlertNotification) -> anyhow::Result<()> {
    let AlertNotification {
        cluster,
        kind,
        subject,
        host,
        cause,
        help,
        text,
        ..
    } = notification;
    let fields = [
        ("CLUSTER", cluster),
        ("KIND", kind),
        ("SUBJECT", subject),
        ("HOST", host),
        ("CAUSE", cause),
        ("HELP", help),
        ("TEXT", text),
    ];
    let mut child = tokio::process::Command::new("sh")
        .args(["-c", command])
        .env("SDTD_ALERT_STATE", notification.state)
        .envs(fields.map(|(name, value)| (format!("SDTD_ALERT_{name}"), value)))
        .stdin(Stdio::piped())
        .stdout(std::io::stderr())
        .kill_on_drop(true)
        .spawn()?;
    if let Some(mut input) = child.stdin.take() {
        // A command that only reads its environment closes its input early.
        let _ = input.write_all(format!("{text}\n").as_bytes()).await;
    }
    let status = tokio::time::timeout(DELIVERY_TIMEOUT, child.wait()).await??;
    ensure!(status.success(), "{status}");
    Ok(())
}
