//! What users are told about security: which ports stay open, and which step waits for them.

use indexmap::IndexMap;
use serde::Serialize;

use sdtd_inventory::{ClusterSecurity, SecuritySwitch};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_model::security::SecurityPhase;

use crate::input::{PlanError, PlanInput};
use crate::planning_context::{planned_placement, with_render_context};
use crate::render::context::RenderContext;

/// An instance's port in the security phase `closed`, with what anyone can still do there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PortExposure {
    /// The instance.
    pub instance: InstanceId,
    /// The port's name.
    pub name: String,
    /// Its number.
    pub port: u16,
    /// What is possible without a certificate or a password; `None` if nothing is.
    pub stays_open: Option<String>,
}

/// Lists all ports that the cluster would have in the security phase `closed`.
///
/// # Errors
/// [`PlanError::Render`] if a text under `tls.stays_open` can't be rendered.
pub fn port_exposures(input: PlanInput<'_>) -> Result<Vec<PortExposure>, PlanError> {
    let mut cluster = input.cluster.clone();
    cluster.security.state.phase = SecurityPhase::Closed;
    let placement = planned_placement(&cluster, input.catalog, input.facts);
    let closed = PlanInput {
        cluster: &cluster,
        ..input
    };
    let mut ports = with_render_context(closed, &placement, |_, context, _| {
        declared_exposures(context)
    })?;

    // A port of the load balancer is as open as the port behind it.
    for endpoint in cluster.balanced_endpoints(input.catalog) {
        let service = &endpoint.service.name;
        let is_open_behind = ports.iter().any(|port| {
            &port.instance.service == service
                && port.name == endpoint.spec.port
                && port.stays_open.is_some()
        });
        for port in &mut ports {
            if is_open_behind && port.name == endpoint.title() {
                port.stays_open = Some(format!("it forwards everyone to {service}"));
            }
        }
    }
    Ok(ports)
}

/// Lists the ports of all planned instances. Those of a role without TLS all stay open.
fn declared_exposures(context: &RenderContext<'_>) -> Result<Vec<PortExposure>, PlanError> {
    let mut ports = Vec::new();
    for member in context.planned_instances() {
        let id = &member.id;
        let service = context.service_context(&context.cluster.services[&id.service].name);
        let Some((service, role)) = service.zip(context.catalog.role_spec(&id.service, &id.role))
        else {
            continue;
        };

        let values = context.template_values(&service, &context.cluster.hosts[&id.host], member);
        for (name, port) in &member.ports {
            let template = role
                .tls
                .as_ref()
                .map_or("sdtd sets up neither TLS nor a login there", |tls| {
                    tls.stays_open.get(name).map_or("", String::as_str)
                });
            let text = context.renderer.render(
                &format!("{}/service.yaml (tls)", id.service),
                template,
                &values,
            )?;
            ports.push(PortExposure {
                instance: id.clone(),
                name: name.clone(),
                port: *port,
                stays_open: (!text.is_empty()).then_some(text),
            });
        }
    }
    Ok(ports)
}

/// Describes ports in a line for each service and exposure, such as `db 80, 81: closed`.
#[must_use]
pub fn describe_exposures(ports: &[PortExposure]) -> Vec<String> {
    let mut groups: IndexMap<(&ServiceName, &Option<String>), indexmap::IndexSet<String>> =
        IndexMap::new();
    for port in ports {
        groups
            .entry((&port.instance.service, &port.stays_open))
            .or_default()
            .insert(port.port.to_string());
    }
    groups
        .into_iter()
        .map(|((service, stays_open), numbers)| {
            let exposure = stays_open
                .as_ref()
                .map_or("closed".to_owned(), |text| format!("open, {text}"));
            format!(
                "{service} {}: {exposure}",
                Vec::from_iter(numbers).join(", ")
            )
        })
        .collect()
}

/// Warns of the ports that stay open with `security: on`; `None` without security, or if there are
/// none.
pub(crate) fn open_port_warning(input: PlanInput<'_>) -> Result<Option<Problem>, PlanError> {
    if input.cluster.security.switch != SecuritySwitch::On {
        return Ok(None);
    }
    let ports = port_exposures(input)?;
    Ok(ports.iter().any(|port| port.stays_open.is_some()).then(|| {
        Problem::new(
            ErrorCode::PortsStayOpen,
            "some ports stay open in the security phase `closed`",
        )
        .with_log(describe_exposures(&ports))
        .with_help("if that matters, let only hosts that you trust reach them")
    }))
}

/// Describes the security steps that wait for the user in this state, each with its command.
#[must_use]
pub fn pending_security_notes(security: &ClusterSecurity) -> Vec<Problem> {
    let phase = security.state.phase;
    let pending = match (security.switch, phase) {
        (SecuritySwitch::On, SecurityPhase::Closed)
        | (SecuritySwitch::Off | SecuritySwitch::Unset, SecurityPhase::Plain) => None,
        (SecuritySwitch::On, SecurityPhase::Moved) => Some((
            "anyone can still do anything in plaintext",
            "give all programs the settings of `sdtd users show NAME`, then run `sdtd security on --finalize`",
        )),
        (SecuritySwitch::Off, SecurityPhase::Open) => Some((
            "plaintext works again, and TLS still does",
            "move all programs to plaintext, then run `sdtd security off --finalize`",
        )),
        (SecuritySwitch::Unset, _) => Some((
            "the inventory has no `security:`",
            "add `security: on` to keep it, or `security: off`",
        )),
        _ => Some(("the inventory wants another one", "run `sdtd deploy`")),
    };
    let mut notes = Vec::from_iter(pending.map(|(cause, help)| {
        Problem::new(
            ErrorCode::SecurityUnfinished,
            format!("security is in the phase `{phase}`: {cause}"),
        )
        .with_help(help)
    }));

    if let [old, new] = security.state.authorities.as_slice() {
        let cause = format!(
            "the certificate authority {} has not replaced {} yet",
            new.id, old.id
        );
        let help = "restart all programs with the file of `sdtd security export-ca`, \
                    then run `sdtd security replace-ca --finalize`";
        notes.push(Problem::new(ErrorCode::SecurityUnfinished, cause).with_help(help));
    }
    notes
}
