//! Obtains root privileges on connected hosts, and finds the passwords that their sudo asks for.
//!
//! 1. A host whose sudo asks nothing gets no password.
//! 2. Any other host gets the password that it accepted earlier in this process; else the stored
//!    one; else the first typed one that a host has accepted.
//! 3. The user is asked for the hosts that are left, until one has refused three passwords.
//!
//! Failed attempts can lock an account. So a password that no host has accepted yet is tried on one
//! host alone, and on no other if that one refuses it. No host is given a wrong password twice.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::future::join_all;

use sdtd_host::{HostError, RemoteHost, ShellHost, SudoPassword};
use sdtd_model::id::HostName;
use sdtd_security::SUDO_PASSWORD_VARIABLE;

use super::connect::ConnectResult;

/// How many typed passwords a host may refuse, as with sudo itself.
const MAX_PASSWORD_ATTEMPTS: usize = 3;

/// Variables of the secrets or of the environment, by name.
pub type Variables = BTreeMap<String, String>;

/// The SSH user of each host whose sudo asks for a password.
pub type SudoUsers = BTreeMap<HostName, String>;

/// Asks the user for the password of these hosts. The second argument says why the previous
/// password failed.
pub type AskPassword<'a> = &'a (dyn Fn(&SudoUsers, Option<String>) -> io::Result<String> + Sync);

/// Whether a variable has a password for sudo.
#[must_use]
pub fn is_password_variable(name: &str) -> bool {
    name.starts_with(SUDO_PASSWORD_VARIABLE)
}

fn variable_of_host(host: &HostName) -> String {
    let suffix = host.as_str().to_uppercase().replace(['-', '.'], "_");
    format!("{SUDO_PASSWORD_VARIABLE}_{suffix}")
}

fn stored_password<'a>(stored: &'a Variables, host: &HostName) -> Option<&'a String> {
    let names = [variable_of_host(host), SUDO_PASSWORD_VARIABLE.to_owned()];
    let mut values = names.iter().filter_map(|name| stored.get(name));
    values.find(|value| !value.is_empty())
}

/// The passwords that each host has accepted or refused. All runs of a process share the keyring,
/// so that the user is prompted once.
#[derive(Clone, Default)]
pub struct SudoKeyring(Arc<Mutex<Attempts>>);

#[derive(Default)]
struct Attempts {
    accepted: BTreeMap<HostName, Login>,
    /// The hosts that have refused each password.
    refused: BTreeMap<String, BTreeSet<HostName>>,
    first_typed: Option<String>,
    has_connected: bool,
}

struct Login {
    user: String,
    password: String,
}

impl std::fmt::Debug for SudoKeyring {
    /// Formats the keyring without revealing any password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SudoKeyring")
    }
}

/// A host on which sdtd can try to become root.
trait SudoHost {
    async fn try_password(&mut self, user: &str, password: &str) -> Result<(), HostError>;
}

impl SudoHost for ShellHost {
    async fn try_password(&mut self, user: &str, password: &str) -> Result<(), HostError> {
        self.become_root_with(SudoPassword::new(user, password))
            .await
    }
}

/// A host over SSH, with the result of the last attempt to become root there.
struct Candidate<'a, H> {
    name: HostName,
    host: &'a mut H,
    outcome: Result<(), HostError>,
}

impl<H> Candidate<'_, H> {
    /// Returns the login user, if the host waits for a password.
    fn waiting_user(&self) -> Option<&str> {
        match &self.outcome {
            Err(HostError::SudoNeedsPassword { user } | HostError::SudoPasswordWrong { user }) => {
                Some(user)
            }
            _ => None,
        }
    }

    fn has_refused(&self) -> bool {
        matches!(self.outcome, Err(HostError::SudoPasswordWrong { .. }))
    }
}

impl SudoKeyring {
    /// Obtains root privileges on all hosts over SSH. Hosts where that fails are disconnected, and
    /// moved to the failed hosts.
    ///
    /// `ask` is only used for the first hosts of this process. Later ones connect in the
    /// background, behind a full screen or while nobody is watching.
    ///
    /// # Errors
    /// When the user interrupts the question.
    pub async fn become_root(
        &self,
        hosts: &mut ConnectResult,
        stored: &Variables,
        ask: Option<AskPassword<'_>>,
    ) -> io::Result<()> {
        let is_first = !std::mem::replace(&mut self.lock().has_connected, true);
        let mut candidates = probe_hosts(&mut hosts.0).await;
        self.forget_hosts(&candidates);
        self.try_known_passwords(&mut candidates, stored).await;
        if let Some(ask) = ask.filter(|_| is_first) {
            self.try_typed_passwords(&mut candidates, ask).await?;
        }
        let errors = errors_of(candidates);
        move_to_failed(hosts, errors).await;
        Ok(())
    }

    async fn try_known_passwords(
        &self,
        hosts: &mut [Candidate<'_, impl SudoHost>],
        stored: &Variables,
    ) {
        let mut groups: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for host in hosts {
            if let Some(password) = self.choose_password(&host.name, stored) {
                groups.entry(password).or_default().push(host);
            }
        }
        for (password, mut group) in groups {
            // Hosts may connect one by one, so a refusal in an earlier call counts too.
            {
                let attempts = self.lock();
                if attempts.refused.contains_key(&password) && !attempts.is_accepted(&password) {
                    group.retain(|host| attempts.has_refused(&host.name, &password));
                }
            }
            self.try_on_hosts(group, &password).await;
        }
    }

    fn choose_password(&self, host: &HostName, stored: &Variables) -> Option<String> {
        let attempts = self.lock();
        let earlier = attempts.accepted.get(host).map(|login| &login.password);
        let known = earlier.or_else(|| stored_password(stored, host));
        known.or(attempts.first_typed.as_ref()).cloned()
    }

    async fn try_typed_passwords(
        &self,
        hosts: &mut [Candidate<'_, impl SudoHost>],
        ask: AskPassword<'_>,
    ) -> io::Result<()> {
        let mut refusals: BTreeMap<HostName, usize> = BTreeMap::new();
        let mut refused = refusing_hosts(hosts);
        let mut what = "the stored password";
        loop {
            let waiting = hosts
                .iter()
                .filter_map(|host| Some((host.name.clone(), host.waiting_user()?.to_owned())));
            let waiting: SudoUsers = waiting.collect();
            let Some(first) = waiting.keys().next() else {
                return Ok(());
            };
            // The first host gets each password first. Refusals of the others don't count, since
            // their passwords may just differ.
            if refusals.get(first) == Some(&MAX_PASSWORD_ATTEMPTS) {
                return Ok(());
            }

            let reason = (!refused.is_empty()).then(|| format!("{refused} did not accept {what}"));
            let password = match ask(&waiting, reason) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => return Err(error),
                Ok(password) if !password.is_empty() => password,
                // The user gives up, and the hosts' errors say what to do instead.
                _ => return Ok(()),
            };

            self.try_on_hosts(hosts.iter_mut().collect(), &password)
                .await;
            let mut attempts = self.lock();
            if attempts.is_accepted(&password) {
                attempts.first_typed.get_or_insert(password);
            }
            *refusals.entry(first.clone()).or_default() += 1;
            refused = refusing_hosts(hosts);
            what = "that password";
        }
    }

    /// Tries a password on the hosts that wait for one: in turn until one has accepted it, then on
    /// the rest concurrently.
    async fn try_on_hosts<H: SudoHost>(
        &self,
        mut hosts: Vec<&mut Candidate<'_, H>>,
        password: &str,
    ) {
        hosts.retain(|host| host.waiting_user().is_some());
        let mut hosts = hosts.into_iter();
        while !self.lock().is_accepted(password) {
            let Some(host) = hosts.next() else { return };
            self.try_on_host(host, password).await;
            if host.has_refused() {
                return;
            }
        }
        join_all(hosts.map(|host| self.try_on_host(host, password))).await;
    }

    async fn try_on_host<H: SudoHost>(&self, candidate: &mut Candidate<'_, H>, password: &str) {
        let user = candidate.waiting_user().unwrap_or_default().to_owned();
        if self.lock().has_refused(&candidate.name, password) {
            candidate.outcome = Err(HostError::SudoPasswordWrong { user });
            return;
        }
        candidate.outcome = candidate.host.try_password(&user, password).await;

        let mut attempts = self.lock();
        let name = candidate.name.clone();
        let password = password.to_owned();
        if candidate.outcome.is_ok() {
            attempts.accepted.insert(name, Login { user, password });
        } else if candidate.has_refused() {
            attempts.accepted.remove(&name);
            attempts.refused.entry(password).or_default().insert(name);
        }
    }

    /// Returns the variables by which a child process of sdtd gets the accepted passwords.
    #[must_use]
    pub fn child_environment(&self) -> Variables {
        let attempts = self.lock();
        let logins = attempts.accepted.iter();
        logins
            .map(|(host, login)| (variable_of_host(host), login.password.clone()))
            .collect()
    }

    /// Writes the accepted passwords into `variables`: one for all hosts if they are the same, else
    /// each for its own host alone. Returns the hosts that have one.
    pub fn store_in(&self, variables: &mut Variables) -> Vec<HostName> {
        let attempts = self.lock();
        let Some(first) = attempts.accepted.values().next() else {
            return Vec::new();
        };
        let mut logins = attempts.accepted.values();
        let is_shared = logins.all(|login| login.password == first.password);
        if is_shared {
            variables.insert(SUDO_PASSWORD_VARIABLE.to_owned(), first.password.clone());
        }
        for (host, login) in &attempts.accepted {
            if is_shared {
                variables.remove(&variable_of_host(host));
            } else {
                variables.insert(variable_of_host(host), login.password.clone());
            }
        }
        attempts.accepted.keys().cloned().collect()
    }

    /// Returns the users of the hosts that have accepted a password which `stored` lacks.
    #[must_use]
    pub fn users_not_in(&self, stored: &Variables) -> SudoUsers {
        let attempts = self.lock();
        let logins = attempts.accepted.iter();
        logins
            .filter(|(host, login)| stored_password(stored, host) != Some(&login.password))
            .map(|(host, login)| (host.clone(), login.user.clone()))
            .collect()
    }

    /// Forgets the passwords of hosts whose sudo no longer asks.
    fn forget_hosts<H>(&self, hosts: &[Candidate<'_, H>]) {
        let mut attempts = self.lock();
        for host in hosts.iter().filter(|host| host.outcome.is_ok()) {
            attempts.accepted.remove(&host.name);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Attempts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Attempts {
    fn is_accepted(&self, password: &str) -> bool {
        let mut logins = self.accepted.values();
        logins.any(|login| login.password == password)
    }

    fn has_refused(&self, host: &HostName, password: &str) -> bool {
        let hosts = self.refused.get(password);
        hosts.is_some_and(|hosts| hosts.contains(host))
    }
}

/// Obtains root privileges where sudo needs no password; on other hosts, commands run as the login
/// user. Returns whether there are such hosts.
pub async fn become_root_if_free(hosts: &mut ConnectResult) -> bool {
    let (lost, refusing): (Vec<_>, Vec<_>) = errors_of(probe_hosts(&mut hosts.0).await)
        .into_iter()
        .partition(|(_, error)| error.is_out_of_reach());
    move_to_failed(hosts, lost).await;
    !refusing.is_empty()
}

/// Tries sudo without a password on all hosts over SSH.
async fn probe_hosts(hosts: &mut BTreeMap<HostName, RemoteHost>) -> Vec<Candidate<'_, ShellHost>> {
    let mut probes = Vec::new();
    for (name, remote) in hosts {
        if let RemoteHost::Shell(host) = remote
            && host.is_remote()
        {
            probes.push(async move {
                Candidate {
                    name: name.clone(),
                    outcome: host.become_root().await,
                    host,
                }
            });
        }
    }
    join_all(probes).await
}

/// Returns the names of the hosts that have refused their last password, with commas.
fn refusing_hosts<H>(hosts: &[Candidate<'_, H>]) -> String {
    let refusing = hosts.iter().filter(|host| host.has_refused());
    let names: Vec<&str> = refusing.map(|host| host.name.as_str()).collect();
    names.join(", ")
}

fn errors_of<H>(hosts: Vec<Candidate<'_, H>>) -> Vec<(HostName, HostError)> {
    let hosts = hosts.into_iter();
    hosts
        .filter_map(|host| Some((host.name, host.outcome.err()?)))
        .collect()
}

async fn move_to_failed(hosts: &mut ConnectResult, errors: Vec<(HostName, HostError)>) {
    let (connected, failed) = hosts;
    let removed = errors.iter().filter_map(|(name, _)| connected.remove(name));
    join_all(removed.map(RemoteHost::close).collect::<Vec<_>>()).await;
    failed.extend(errors);
    failed.sort_by(|a, b| a.0.cmp(&b.0));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A host that knows its password, and lists those that were tried.
    struct TestHost {
        password: &'static str,
        tried: Vec<String>,
    }

    impl SudoHost for TestHost {
        async fn try_password(&mut self, user: &str, password: &str) -> Result<(), HostError> {
            self.tried.push(password.to_owned());
            let user = user.to_owned();
            (password == self.password)
                .then_some(())
                .ok_or(HostError::SudoPasswordWrong { user })
        }
    }

    /// Connects to `h-1`, `h-2` and so on, which have these passwords; an empty one means that sudo
    /// needs none. Returns the hosts of each prompt, and the passwords tried on each host.
    async fn connect(
        keyring: &SudoKeyring,
        passwords: &[&'static str],
        stored: &[(&str, &str)],
        typed: &[&str],
    ) -> (Vec<String>, Vec<String>) {
        let mut test_hosts: Vec<TestHost> = passwords
            .iter()
            .map(|password| TestHost {
                password,
                tried: Vec::new(),
            })
            .collect();
        let mut hosts = Vec::new();
        for (n, host) in (1..).zip(&mut test_hosts) {
            let user = "pi".to_owned();
            hosts.push(Candidate {
                name: format!("h-{n}").parse().unwrap(),
                outcome: (host.password.is_empty().then_some(()))
                    .ok_or(HostError::SudoNeedsPassword { user }),
                host,
            });
        }
        let stored = stored.iter().map(|(suffix, value)| {
            (
                format!("{SUDO_PASSWORD_VARIABLE}{suffix}"),
                (*value).to_owned(),
            )
        });
        let questions = Mutex::new(Vec::new());
        let ask = |users: &SudoUsers, _: Option<String>| {
            let mut questions = questions.lock().unwrap();
            let names: Vec<&str> = users.keys().map(HostName::as_str).collect();
            questions.push(names.join(" "));
            Ok((*typed.get(questions.len() - 1).unwrap_or(&"")).to_owned())
        };

        keyring
            .try_known_passwords(&mut hosts, &stored.collect())
            .await;
        keyring.try_typed_passwords(&mut hosts, &ask).await.unwrap();
        let tried = hosts.iter().map(|host| host.host.tried.join(" "));
        (questions.into_inner().unwrap(), tried.collect())
    }

    #[tokio::test]
    async fn mistyped_password_reaches_one_host_and_accepted_password_is_reused() {
        let keyring = SudoKeyring::default();
        let (questions, tried) = connect(&keyring, &["", "a", "a"], &[], &["x", "a"]).await;
        assert_eq!(questions, ["h-2 h-3", "h-2 h-3"]);
        assert_eq!(tried, ["", "x a", "a"]);

        let (questions, tried) = connect(&keyring, &["", "a", "a", "a"], &[], &[]).await;
        assert!(questions.is_empty());
        assert_eq!(tried, ["", "a", "a", "a"]);
    }

    #[tokio::test]
    async fn prompting_stops_after_three_wrong_passwords() {
        let keyring = SudoKeyring::default();
        let (questions, tried) = connect(&keyring, &["a", "a"], &[], &["x", "x", "y", "a"]).await;
        assert_eq!(questions.len(), 3);
        assert_eq!(tried, ["x y", ""]);
    }

    #[tokio::test]
    async fn differing_password_is_prompted_for_and_stored_per_host() {
        let keyring = SudoKeyring::default();
        let (questions, tried) = connect(&keyring, &["a", "b", "a"], &[], &["a", "b"]).await;
        assert_eq!(questions, ["h-1 h-2 h-3", "h-2"]);
        assert_eq!(tried, ["a", "a b", "a"]);

        let mut variables =
            Variables::from([(format!("{SUDO_PASSWORD_VARIABLE}_H_3"), "old".into())]);
        keyring.store_in(&mut variables);
        let stored: Vec<_> = variables.iter().map(|(k, v)| format!("{k}={v}")).collect();
        let expected =
            ["H_1=a", "H_2=b", "H_3=a"].map(|end| format!("{SUDO_PASSWORD_VARIABLE}_{end}"));
        assert_eq!(stored, expected);
        assert!(keyring.users_not_in(&variables).is_empty());
    }

    #[tokio::test]
    async fn wrong_stored_password_is_tried_once_per_process() {
        let keyring = SudoKeyring::default();
        let stored = [("", "old"), ("_H_3", "c")];
        let (_, tried) = connect(&keyring, &["a", "a", "c"], &stored, &[]).await;
        assert_eq!(tried, ["old", "", "c"]);
        let (_, tried) = connect(&keyring, &["a", "a", "c"], &stored, &[]).await;
        assert_eq!(tried, ["", "", "c"]);
        let (_, tried) = connect(&keyring, &["", "a", "c"], &stored, &[]).await;
        assert_eq!(tried, ["", "", "c"]);
    }
}
