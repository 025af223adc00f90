//! The results of steps and hook scripts on a host.

/// The result of a step on a host. The failure variants contain the last lines of stderr.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StepResult {
    /// The step changed the host.
    Changed,
    /// The host was already in the desired state.
    Ok,
    /// The host is no longer as it was when the plan was made.
    Stale(Vec<String>),
    /// The uploaded package is damaged or incomplete; it must be sent again.
    Resend(Vec<String>),
    /// The host can't download a package of its distribution; this machine must upload it.
    PackageUnavailable(Vec<String>),
    /// The step failed for another reason.
    Failed(Vec<String>),
}

/// The exit code and output of an instance's hook script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HookResult {
    /// The hook's exit code; `None` if a signal killed it.
    pub code: Option<i32>,
    /// The hook's stdout; after a failure, followed by the last lines of its stderr.
    pub lines: Vec<String>,
}
