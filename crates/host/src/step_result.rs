//! The results of steps and hook scripts on a host.

/// The result of a step on a host. One that did not succeed has the last lines of the error output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StepResult {
    /// It changed something.
    Changed,
    /// It found everything as it should be.
    Ok,
    /// The host is no longer as it was when the plan was made.
    Stale(Vec<String>),
    /// The uploaded package is damaged or incomplete; it must be sent again.
    Resend(Vec<String>),
    /// The host can't download a package of its distribution; this machine must upload it.
    PackageUnavailable(Vec<String>),
    /// It failed for another reason.
    Failed(Vec<String>),
}

/// The exit code and output of an instance's hook script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HookResult {
    /// Its exit code; none if it was killed.
    pub code: Option<i32>,
    /// Its output; if it failed, also the last lines of its error output.
    pub lines: Vec<String>,
}
