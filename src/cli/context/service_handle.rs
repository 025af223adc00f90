//! Finds the service that supports a command, and its driver.

use std::sync::Arc;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_catalog::ServiceDescriptor;
use sdtd_catalog::descriptor::DriverAction;
use sdtd_driver::{DriverRequest, ServiceDriver, Users};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ServiceName;
use sdtd_run::Observed;
use sdtd_run::verify::Prober;

use super::run::CommandRun;

/// A service of the cluster, with the driver for its protocol.
pub struct ServiceHandle {
    /// The name of the service that the driver connects to.
    pub service: ServiceName,
    /// The driver's action that the descriptor names.
    pub action: DriverAction,
    /// The service's driver.
    pub driver: Arc<dyn ServiceDriver>,
    /// The prober for the service's cluster.
    pub prober: Prober,
}

impl ServiceHandle {
    /// Finds the first service whose descriptor has the wanted driver action. Facts of some hosts
    /// may be missing.
    ///
    /// # Errors
    /// When there is no such service (`does` is for that message, as in "supports topics"), the
    /// service is not deployed, or sdtd's own credentials for the cluster are unusable.
    pub fn find(
        run: &CommandRun,
        observed: &Observed,
        select_action: impl Fn(&ServiceDescriptor) -> Option<&DriverAction>,
        does: &str,
    ) -> Result<Self, CommandFailure> {
        let prober = run
            .session
            .create_prober(run.session.cluster_view(observed));
        prober.credentials.identity()?;

        for service in run.session.inventory.services.keys() {
            let folder = run.session.config.catalog.service_folder(service);
            let action = folder.and_then(|f| select_action(&f.descriptor)).cloned();
            let driver = action
                .as_ref()
                .and_then(|a| run.session.config.drivers.get(&a.driver))
                .cloned();
            if let (Some(action), Some(driver)) = (action, driver) {
                run.ensure_deployed(observed, service)?;
                return Ok(Self {
                    service: service.clone(),
                    action,
                    driver,
                    prober,
                });
            }
        }

        let cause = format!("no service in this inventory {does}");
        Err(CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::NoServiceForCommand,
            cause,
        ))
    }

    /// Returns the driver's capability to manage logins. Fails if the cluster has no security.
    pub fn require_users(&self) -> Result<&dyn Users, Problem> {
        if self.prober.view.security.authorities.is_empty() {
            return Err(Problem::new(
                ErrorCode::UnknownLogin,
                "the cluster has no logins, since it has no security",
            )
            .with_help("`sdtd security on` switches it on"));
        }
        self.driver.require_users()
    }

    /// Returns the context that each call to the driver takes.
    pub fn driver_request(&self) -> DriverRequest<'_> {
        self.prober
            .driver_request(&self.action.action, &self.service, None)
    }
}
