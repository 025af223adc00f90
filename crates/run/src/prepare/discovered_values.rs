//! Asks running services for the values of fixed settings that no record has yet, such as the id
//! that a cluster gave itself.

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ServiceName;
use sdtd_plan::values_to_discover;

use crate::error::RunError;
use crate::observed::Observed;
use crate::session::Session;

/// Returns each value with its service and setting. Fails if a service does not respond, or the inventory has another value.
pub(super) async fn discover_unrecorded_values(
    session: &Session,
    observed: &Observed,
) -> Result<Vec<(ServiceName, String, String)>, RunError> {
    let config = &session.config;
    let prober = session.create_prober(session.cluster_view(observed));
    let wanted = values_to_discover(session.plan_input(observed));

    let mut discovered = Vec::new();
    for (service, name, setting) in wanted {
        let Some(action) = &setting.discovered_by else {
            continue;
        };
        let driver = config.drivers.get(&action.driver);
        let Some(driver) = driver.and_then(|driver| driver.value_discovery()) else {
            continue;
        };
        let value = driver
            .discover_value(prober.driver_request(&action.action, service, None))
            .await
            .map_err(RunError::refused)?;

        let stated = &observed.cluster.services[service].settings[name];
        if !stated.is_null() && stated.as_str() != Some(value.as_str()) {
            let cause = format!(
                "`{service}.{name}` is `{value}` in the cluster, but {stated} in the inventory"
            );
            let help = format!("remove `{name}` from the inventory: sdtd gets it from {service}");
            let problem = Problem::new(ErrorCode::FixedSettingChanged, cause).with_help(help);
            return Err(RunError::refused(problem));
        }

        discovered.push((service.clone(), name.clone(), value));
    }
    Ok(discovered)
}
