//! Authenticates and authorizes the dashboard's HTTP requests. The rules, in order:
//!
//! 1. `Host` names this server, which stops DNS rebinding.
//! 2. `Origin`, if present, is this server. A POST must have it, and a header that forms of other
//!    sites can't set.
//! 3. The request has the session cookie, issued for a one-time token, or the password (RFC 7617).
//!    Browsers send cookies to all ports of a host, so a POST with the cookie also needs the
//!    script's secret as a CSRF token. An address that sends wrong passwords is throttled.
//! 4. The options allow what the route does.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, PoisonError};

use axum::http::header::{AUTHORIZATION, COOKIE, HOST, ORIGIN};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, StatusCode};
use base64::prelude::{BASE64_STANDARD, Engine};
use sha2::{Digest, Sha256};

use crate::report::print_note;

use super::login_throttle::LoginThrottle;

/// The header that the page's script adds to each POST.
const SCRIPT_HEADER: &str = "x-sdtd-request";
/// The minimum length of the password, in characters.
pub const MIN_PASSWORD_LENGTH: usize = 12;

/// Where a dashboard runs.
pub enum DashboardPlace {
    /// On the operator's machine, with SSH to the hosts.
    Operator,
    /// On a host of the cluster, without privileges.
    Host {
        /// The secret with which the dashboards on the other hosts fetch its report.
        peer_token: String,
    },
}

/// Who may reach a dashboard, and what it offers.
pub struct AccessOptions {
    /// Where the dashboard runs.
    pub place: DashboardPlace,
    /// The address on which the server listens.
    pub address: SocketAddr,
    /// Additional host names that the `Host` header may have.
    pub names: Vec<String>,
    /// The password that may be used instead of a token.
    pub password: Option<String>,
    /// Whether actions are allowed.
    pub allows_actions: bool,
    /// Whether the contents of messages are shown.
    pub shows_messages: bool,
}

/// What a route gives access to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Permission {
    /// No cluster data: only scripts, styles, and the login.
    Anonymous,
    /// The route reads the state of the cluster.
    Read,
    /// The logs of instances and of runs, which only the operator's machine can read.
    Logs,
    /// The report for the dashboards on other hosts. It requires the peer token, which grants no
    /// other permission.
    Peer,
    /// The route reads the contents of messages.
    Messages,
    /// The route runs actions that change the cluster.
    Actions,
}

/// The HTTP status and the message with which a request is refused.
pub(super) type HttpRefusal = (StatusCode, &'static str);

/// Applies the rules of this module to requests, and holds the token and session secrets.
pub struct AccessGuard {
    /// What the command line allows.
    pub(super) options: AccessOptions,
    token: Mutex<String>,
    /// The names and addresses of the cluster and its hosts, for a dashboard that runs on them.
    cluster_names: Mutex<Vec<String>>,
    throttle: Mutex<LoginThrottle>,
    session: String,
    /// The value of [`SCRIPT_HEADER`], which the page keeps where no other port can read it.
    pub(super) script_secret: String,
}

impl AccessGuard {
    /// Creates a guard with a new token and new secrets.
    #[must_use]
    pub fn new(options: AccessOptions) -> Self {
        Self {
            options,
            token: Mutex::new(generate_secret()),
            cluster_names: Mutex::default(),
            throttle: Mutex::default(),
            session: generate_secret(),
            script_secret: generate_secret(),
        }
    }

    /// Returns the dashboard's URL with the current one-time token, which logs one browser in.
    /// The token follows `#`, so it reaches no log and no link preview.
    #[must_use]
    pub fn login_link(&self) -> String {
        let token = self.token.lock().unwrap_or_else(PoisonError::into_inner);
        // Any other page would make the browser ask for the password before it has seen the token.
        let page = self.options.password.as_ref().map_or("", |_| "welcome");
        format!("http://{}/{page}#token={token}", self.options.address)
    }

    /// Whether browsers log in by a one-time link: only if the dashboard runs on the operator's
    /// machine, on loopback.
    #[must_use]
    pub fn uses_login_link(&self) -> bool {
        self.options.address.ip().is_loopback()
            && matches!(self.options.place, DashboardPlace::Operator)
    }

    /// Replaces the names of the cluster and its hosts that a request's `Host` header may have.
    pub fn replace_cluster_names(&self, names: Vec<String>) {
        *self
            .cluster_names
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = names;
    }

    /// Redeems and rotates the one-time token. Returns the session's `Set-Cookie` value, or `None`
    /// if the token is wrong.
    pub(super) fn redeem_token(&self, given: &str) -> Option<String> {
        let mut token = self.token.lock().unwrap_or_else(PoisonError::into_inner);
        is_same_secret(given, &token).then(|| {
            *token = generate_secret();
            format!(
                "{}={}; HttpOnly; SameSite=Strict",
                self.cookie_name(),
                self.session
            )
        })
    }

    /// Whether this dashboard offers routes with this permission at all, given its options and
    /// where it runs.
    pub(super) fn allows_permission(&self, permission: Permission) -> bool {
        match permission {
            Permission::Anonymous | Permission::Read => true,
            Permission::Logs => matches!(self.options.place, DashboardPlace::Operator),
            Permission::Peer => matches!(self.options.place, DashboardPlace::Host { .. }),
            Permission::Messages => self.options.shows_messages,
            Permission::Actions => self.options.allows_actions,
        }
    }

    /// Checks a request against the four rules of this module, in their order.
    pub(super) fn check_request(
        &self,
        peer: IpAddr,
        method: &Method,
        headers: &HeaderMap,
        permission: Permission,
    ) -> Result<(), HttpRefusal> {
        let host = headers
            .get(HOST)
            .and_then(|host| host.to_str().ok())
            .unwrap_or_default();
        if !self.is_own_host(host) {
            return Err((
                StatusCode::MISDIRECTED_REQUEST,
                "This is not a name of the dashboard. `--name` adds one, or `names:` in the inventory.",
            ));
        }

        let is_own_origin = headers.get(ORIGIN).map(|origin| {
            ["http", "https"]
                .iter()
                .any(|scheme| *origin == format!("{scheme}://{host}"))
        });
        let is_from_own_script = is_own_origin == Some(true) && headers.contains_key(SCRIPT_HEADER);
        if is_own_origin == Some(false) || !method.is_safe() && !is_from_own_script {
            return Err((
                StatusCode::FORBIDDEN,
                "Only the dashboard's own pages may send this request.",
            ));
        }

        let is_authenticated = match permission {
            Permission::Anonymous => true,
            Permission::Peer => self.has_peer_token(headers),
            _ => self.has_session(method, headers) || self.has_password(peer, headers)?,
        };
        if !is_authenticated {
            return Err((
                StatusCode::UNAUTHORIZED,
                "Open the link that `sdtd dashboard` printed last.",
            ));
        }

        if self.allows_permission(permission) {
            Ok(())
        } else {
            Err((StatusCode::FORBIDDEN, "This dashboard does not allow that."))
        }
    }

    /// Whether a `Host` header is `localhost`, a known name, or an IP address (only loopback with
    /// login links). Any port is accepted, for tunnels and proxies.
    fn is_own_host(&self, header: &str) -> bool {
        let Ok(authority) = header.parse::<Authority>() else {
            return false;
        };
        let name = authority.host().to_ascii_lowercase();
        let address = name.trim_matches(['[', ']']).parse::<IpAddr>();
        let cluster_names = self
            .cluster_names
            .lock()
            .unwrap_or_else(PoisonError::into_inner);

        // DNS rebinding needs a host name, so a server that others may reach accepts any IP.
        name == "localhost"
            || address.is_ok_and(|address| address.is_loopback() || !self.uses_login_link())
            || self
                .options
                .names
                .iter()
                .chain(&*cluster_names)
                .any(|known| known.eq_ignore_ascii_case(&name))
    }

    /// Whether a request has the right password. Fails if the client is throttled.
    fn has_password(&self, peer: IpAddr, headers: &HeaderMap) -> Result<bool, HttpRefusal> {
        let (Some(password), Some(given)) = (&self.options.password, find_basic_password(headers))
        else {
            return Ok(false);
        };

        let client = self.forwarded_client(peer, headers).unwrap_or(peer);
        let mut throttle = self.throttle.lock().unwrap_or_else(PoisonError::into_inner);
        if throttle.must_wait(client) {
            return Err((
                StatusCode::TOO_MANY_REQUESTS,
                "Too many wrong passwords. Try again in a few seconds.",
            ));
        }

        let is_right = is_same_secret(&given, password);
        if !is_right && throttle.count_failure(client) {
            print_note(&format!(
                "{client} keeps sending wrong passwords, and is slowed down"
            ));
        }
        Ok(is_right)
    }

    /// Returns the client's address from `X-Forwarded-For` if the peer is a host of the cluster.
    /// Only the last value is trusted, since the load balancer appended it.
    fn forwarded_client(&self, peer: IpAddr, headers: &HeaderMap) -> Option<IpAddr> {
        let names = self
            .cluster_names
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if !names.contains(&peer.to_string()) {
            return None;
        }
        let last = headers.get_all("x-forwarded-for").iter().next_back()?;
        last.to_str().ok()?.parse().ok()
    }

    /// Whether a request has the session cookie and, unless it only reads, the script's secret.
    fn has_session(&self, method: &Method, headers: &HeaderMap) -> bool {
        let cookie = find_cookie(headers, &self.cookie_name()).unwrap_or_default();
        let script_secret = headers
            .get(SCRIPT_HEADER)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default();
        is_same_secret(cookie, &self.session)
            && (method.is_safe() || is_same_secret(script_secret, &self.script_secret))
    }

    /// Whether a request has the token of the dashboards on the hosts (RFC 6750).
    fn has_peer_token(&self, headers: &HeaderMap) -> bool {
        let DashboardPlace::Host { peer_token } = &self.options.place else {
            return false;
        };
        let header = headers
            .get(AUTHORIZATION)
            .and_then(|value| value.to_str().ok());
        is_same_secret(header.unwrap_or_default(), &format!("Bearer {peer_token}"))
    }

    /// The session cookie's name includes the port, since all ports of a host share their cookies.
    fn cookie_name(&self) -> String {
        format!("sdtd-session-{}", self.options.address.port())
    }
}

/// Returns the value of a request's cookie; `None` if it has none of this name.
pub(super) fn find_cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let mut cookies = headers.get(COOKIE)?.to_str().ok()?.split(';');
    cookies.find_map(|cookie| cookie.trim().strip_prefix(name)?.strip_prefix('='))
}

/// Returns the password of a request's basic authentication, whatever the user is.
fn find_basic_password(headers: &HeaderMap) -> Option<String> {
    let encoded = headers
        .get(AUTHORIZATION)?
        .to_str()
        .ok()?
        .strip_prefix("Basic ")?;
    let credentials = String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok()?;
    Some(credentials.split_once(':')?.1.to_owned())
}

/// A random UUID has 122 random bits.
fn generate_secret() -> String {
    uuid::Uuid::new_v4().simple().to_string()
}

/// Compares two secrets by their hashes, to prevent timing attacks.
fn is_same_secret(given: &str, expected: &str) -> bool {
    Sha256::digest(given) == Sha256::digest(expected)
}
