//! The interface for fake hosts in tests. The implementation is in `sdtd-testkit`.

use std::io;

use sdtd_facts::{FactsRequest, HostFacts};
use sdtd_model::dialer::BoxedStream;
use sdtd_plan_model::{InstanceView, Step};

use crate::host_error::HostError;
use crate::lock_request::{LockRequest, LockResponse};
use crate::package_upload::PackageUpload;
use crate::step_result::{HookResult, StepResult};
use crate::step_script::HostStatePaths;

/// A fake host without a shell, which responds synchronously.
///
/// Each method stands in for the one of [`RemoteHost`](crate::RemoteHost) with the same name, and
/// fails with the same errors.
pub trait InMemoryHost: Send + Sync {
    /// Returns the facts that the request asks for.
    fn collect_facts(&self, request: &FactsRequest) -> Result<HostFacts, HostError>;

    /// Runs steps until one fails, and reports each under its number, counted from `first`.
    fn run_steps(
        &self,
        state_paths: &HostStatePaths,
        first: usize,
        steps: &[Step],
        report: &mut (dyn FnMut(usize, StepResult) + Send),
    ) -> Result<(), HostError>;

    /// Receives a package, and returns how many of its bytes were missing.
    fn upload_package(
        &self,
        state_paths: &HostStatePaths,
        upload: PackageUpload<'_>,
        report: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<u64, HostError>;

    /// Opens a stream to an address and port as seen from the host.
    fn dial(&self, address: &str, port: u16) -> io::Result<BoxedStream>;

    /// Returns the exit code and the output of an instance's hook.
    fn run_hook(&self, member: &InstanceView, hook: &str) -> HookResult;

    /// Whether the host never responds to a lock request.
    fn hangs(&self) -> bool;

    /// Takes, renews, releases or breaks the cluster's lock.
    fn request_lock(&self, request: &LockRequest) -> Result<LockResponse, HostError>;

    /// Passes each line of a script's output to `line`, and returns its exit code.
    fn run_script(
        &self,
        script: &str,
        line: &mut (dyn FnMut(&str) + Send),
    ) -> Result<Option<i32>, HostError>;

    /// Returns the lines of an instance's log.
    fn read_log_tail(&self, member: &InstanceView) -> Vec<String>;

    /// Succeeds if the host can be reached.
    fn reconnect(&self) -> Result<(), HostError>;
}
