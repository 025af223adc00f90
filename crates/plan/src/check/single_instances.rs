//! Checks for roles that can run as a single instance, without a coordination service.

use std::collections::BTreeSet;

use sdtd_catalog::RenderError;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::InstanceId;
use sdtd_plan_model::RoleRef;

use crate::input::PlanInput;
use crate::placement::Placement;
use crate::render::context::RenderContext;

/// Returns a note on what is not highly available for each new instance that is alone in its role.
pub(crate) fn single_instance_notes(
    context: &RenderContext<'_>,
    new_instances: &BTreeSet<InstanceId>,
) -> Result<Vec<Problem>, RenderError> {
    let mut notes = Vec::new();
    for member in context.planned_instances() {
        let id = &member.id;
        let role = context.catalog.role_spec(&id.service, &id.role);
        let template = role.and_then(|role| role.when_alone.as_ref());
        let (Some(template), Some(service)) = (template, context.service_context(&id.service))
        else {
            continue;
        };
        let role = RoleRef::of_instance(id);
        if !new_instances.contains(id) || context.placement.members_of(&role).count() > 1 {
            continue;
        }

        let values = context.template_values(&service, &context.cluster.hosts[&id.host], member);
        let place = format!("{}/service.yaml (when_alone)", service.folder.origin);
        let text = context.renderer.render(&place, template, &values)?;
        if !text.trim().is_empty() {
            let cause = format!("{} is not highly available: {}", id.service, text.trim());
            notes.push(Problem::new(ErrorCode::NotHighlyAvailable, cause));
        }
    }
    Ok(notes)
}

/// Refuses to change the members of a role without the service that its `scale` needs. A new member
/// would begin empty beside the old one, and the old one's data would then be deleted.
pub(crate) fn uncoordinated_change_refusals(
    input: PlanInput<'_>,
    placement: &Placement,
) -> Vec<Problem> {
    let leaving = placement.leaving.iter().map(|(id, _)| id);
    let changing = leaving.chain(&placement.joining).map(RoleRef::of_instance);

    let mut problems = Vec::new();
    for role in changing.collect::<BTreeSet<_>>() {
        let spec = input.catalog.role_spec(&role.service, &role.role);
        if let Some(need) = spec.and_then(|spec| spec.scale.as_ref()?.needs.as_ref())
            && !input.cluster.services.contains_key(need)
        {
            let cause = format!("the members of {role} can't change without {need}");
            let help = format!(
                "have `{need}: {{}}` under `services` for this deploy; with one member, the next deploy can remove it"
            );
            problems.push(
                Problem::new(ErrorCode::MembersNeedService, cause)
                    .about(&role.service)
                    .with_help(help),
            );
        }
    }
    problems
}
