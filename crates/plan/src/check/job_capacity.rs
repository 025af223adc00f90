//! Checks that jobs fit the workers of their engine, by `jobs.capacity` of its descriptor.
//!
//! 1. A job whose processes can't all be placed on idle workers fails the check.
//! 2. Jobs that together need more than all workers offer only get a warning: one job may end
//!    before the next starts.
//! 3. Unknown capacity is left to the engine: a worker on an unreachable host, or an amount that is
//!    not a number.

use minijinja::context;
use minijinja::value::{Serde, Value};

use sdtd_catalog::RenderError;
use sdtd_catalog::descriptor::{JobCapacitySpec, JobResourcesSpec};
use sdtd_model::JobDefinition;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_model::text_for_people::count_noun;
use sdtd_model::units::parse_mebibytes;

use crate::render::context::{RenderContext, ServiceContext};

use super::{CheckKind, HostCheck};

/// Memory in MiB, cores, and slots.
type Amounts = [u64; 3];

struct Worker {
    host: HostName,
    offers: Amounts,
    /// The template values of the worker's instance.
    values: Value,
}

/// The processes of one kind that a job needs.
struct Processes<'a> {
    name: &'a str,
    count: u64,
    takes: Amounts,
}

/// Returns the checks of all jobs, for the hosts of their workers.
///
/// # Errors
/// When a template of `jobs.capacity` can't be rendered.
pub(crate) fn job_capacity_checks(
    context: &RenderContext<'_>,
) -> Result<Vec<HostCheck>, RenderError> {
    let mut checks = Vec::new();
    for name in context.cluster.services.keys() {
        if let Some(service) = context.service_context(name)
            && let Some(engine) = &service.folder.descriptor.jobs
            && let Some(spec) = &engine.capacity
            && context.cluster.jobs.values().any(|job| job.engine == *name)
        {
            let engine = Engine {
                context,
                service,
                spec,
            };
            checks.extend(engine.check_jobs()?);
        }
    }
    Ok(checks)
}

struct Engine<'a> {
    context: &'a RenderContext<'a>,
    service: ServiceContext<'a>,
    spec: &'a JobCapacitySpec,
}

impl Engine<'_> {
    fn name(&self) -> &ServiceName {
        self.service.name
    }

    fn check_jobs(&self) -> Result<Vec<HostCheck>, RenderError> {
        let workers = self.list_workers()?;
        let Some(first) = workers.first() else {
            return Ok(Vec::new());
        };
        let offers: Vec<Amounts> = workers.iter().map(|worker| worker.offers).collect();
        let offered = self.describe_offers(&offers);

        let mut misfits = Vec::new();
        let mut taken = Vec::new();
        for (name, job) in &self.context.cluster.jobs {
            if job.engine != *self.name() {
                continue;
            }
            let processes = self.list_processes(&job.definition, &first.values)?;
            if !can_place(&processes, &offers) {
                let needed: Vec<_> = processes.iter().map(describe_processes).collect();
                let needed = needed.join(" and ");
                misfits.push(format!("job {name} needs {needed}, but {offered}"));
            }
            taken.extend(
                processes
                    .iter()
                    .map(|kind| kind.takes.map(|n| n.saturating_mul(kind.count))),
            );
        }

        let taken = sum_amounts(&taken);
        let total = format!(
            "the jobs of {} take {} if all run at once, and {offered}",
            self.name(),
            describe_amounts(taken)
        );
        let help = &self.spec.help;
        let mut checks = Vec::new();
        for Worker { host, .. } in &workers {
            for found in &misfits {
                checks.push(
                    HostCheck::pass(CheckKind::Jobs, host, found)
                        .fail(ErrorCode::JobDoesNotFit, help),
                );
            }
            if misfits.is_empty() {
                let check = HostCheck::pass(CheckKind::Jobs, host, &total);
                checks.push(match count_fitting(taken, sum_amounts(&offers)) {
                    0 => check.warn(ErrorCode::JobDoesNotFit, help),
                    _ => check,
                });
            }
        }
        Ok(checks)
    }

    /// Returns the workers; an empty list if the capacity of any worker is unknown.
    fn list_workers(&self) -> Result<Vec<Worker>, RenderError> {
        let context = self.context;
        let mut workers = Vec::new();
        for (id, _) in &context.placement.instances {
            if id.service != *self.name() || id.role.as_str() != self.spec.role {
                continue;
            }
            let (Some(role), Some(host), true) = (
                context.catalog.role_spec(&id.service, &id.role),
                context.cluster.hosts.get(&id.host),
                context.facts.contains_key(&id.host),
            ) else {
                return Ok(Vec::new());
            };
            let member = context.instance_view(id, &self.service, role, host);
            let values = context.template_values(&self.service, host, &member);
            workers.push(Worker {
                host: id.host.clone(),
                offers: self.render_amounts(&self.spec.offers, &values, u64::MAX)?,
                values,
            });
        }
        Ok(workers)
    }

    fn list_processes(
        &self,
        job: &JobDefinition,
        worker_values: &Value,
    ) -> Result<Vec<Processes<'_>>, RenderError> {
        let mut config = self.service.service.config.clone();
        config.extend(job.config.clone());
        let config = Value::from(Serde(&config));
        let job = context! { parallelism => job.parallelism, config };
        let values = context! { job, ..worker_values.clone() };

        let mut processes = Vec::new();
        for (name, spec) in &self.spec.processes {
            let count = self.render(spec.count.as_deref().unwrap_or("1"), &values)?;
            processes.push(Processes {
                name,
                count: count.parse().unwrap_or(0),
                takes: self.render_amounts(&spec.takes, &values, 0)?,
            });
        }
        Ok(processes)
    }

    /// Renders amounts. An amount that is not a number becomes `unknown`.
    fn render_amounts(
        &self,
        spec: &JobResourcesSpec,
        values: &Value,
        unknown: u64,
    ) -> Result<Amounts, RenderError> {
        let [memory, cores, slots] = [&spec.memory, &spec.cores, &spec.slots]
            .map(|template| self.render(template.as_deref().unwrap_or("0"), values));
        let amounts = [
            parse_mebibytes(&memory?).ok(),
            cores?.parse().ok(),
            slots?.parse().ok(),
        ];
        Ok(amounts.map(|amount| amount.unwrap_or(unknown)))
    }

    fn render(&self, template: &str, values: &Value) -> Result<String, RenderError> {
        let name = format!("{}: jobs.capacity", self.name());
        let text = self.context.renderer.render(&name, template, values)?;
        Ok(text.trim().to_owned())
    }

    /// Returns a text such as `each of 2 workers offers 614 MiB, 4 cores`.
    fn describe_offers(&self, offers: &[Amounts]) -> String {
        let role = &self.spec.role;
        let all = count_noun(offers.len(), role);
        let mut texts: Vec<_> = offers.iter().copied().map(describe_amounts).collect();
        texts.dedup();
        match (&texts[..], offers.len()) {
            ([only], 1) => format!("the {role} offers {only}"),
            ([same], _) => format!("each of {all} offers {same}"),
            _ => {
                let each: Vec<_> = offers.iter().copied().map(describe_amounts).collect();
                format!("the {all} offer {}", each.join("; "))
            }
        }
    }
}

/// Whether all processes fit on the workers. The processes of one kind fill the workers in order,
/// and each worker is tried as the first. The result is exact for a single kind, and for kinds with
/// one process each.
fn can_place(processes: &[Processes<'_>], free: &[Amounts]) -> bool {
    let Some((kind, others)) = processes.split_first() else {
        return true;
    };
    (0..free.len()).any(|first| {
        let mut free = free.to_vec();
        free.rotate_left(first);
        let mut left = kind.count;
        for worker in &mut free {
            let placed = count_fitting(kind.takes, *worker).min(left);
            left -= placed;
            for (amount, taken) in worker.iter_mut().zip(kind.takes) {
                *amount -= taken * placed;
            }
        }
        left == 0 && can_place(others, &free)
    })
}

/// Returns how often `takes` fits into `free`.
fn count_fitting(takes: Amounts, free: Amounts) -> u64 {
    let pairs = free.into_iter().zip(takes);
    let counts = pairs.filter_map(|(free, taken)| free.checked_div(taken));
    counts.min().unwrap_or(u64::MAX)
}

fn sum_amounts(all: &[Amounts]) -> Amounts {
    std::array::from_fn(|n| {
        all.iter()
            .map(|amounts| amounts[n])
            .fold(0, u64::saturating_add)
    })
}

/// Returns a text such as `1 driver (512 MiB, 1 core)`.
fn describe_processes(processes: &Processes<'_>) -> String {
    let count = usize::try_from(processes.count).unwrap_or(usize::MAX);
    let each = if count == 1 { "" } else { " each" };
    let takes = describe_amounts(processes.takes);
    format!("{} ({takes}{each})", count_noun(count, processes.name))
}

fn describe_amounts([memory, cores, slots]: Amounts) -> String {
    let mut parts = Vec::new();
    if memory > 0 {
        parts.push(format!("{memory} MiB"));
    }
    for (amount, noun) in [(cores, "core"), (slots, "slot")] {
        let amount = usize::try_from(amount).unwrap_or(usize::MAX);
        parts.extend((amount > 0).then(|| count_noun(amount, noun)));
    }
    if parts.is_empty() {
        "nothing".to_owned()
    } else {
        parts.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_process_must_fit_on_a_single_worker() {
        let process = |memory| Processes {
            name: "",
            count: 1,
            takes: [memory, 1, 0],
        };
        let job = [process(512), process(1024)];
        for (workers, fits) in [
            (&[[1536, 2, 0]][..], true),
            (&[[1535, 2, 0]], false),
            (&[[1536, 1, 0]], false),
            // The first process must leave the larger worker to the second.
            (&[[1024, 2, 0], [512, 2, 0]], true),
            (&[[1000, 2, 0], [1000, 2, 0]], false),
        ] {
            assert_eq!(can_place(&job, workers), fits, "{workers:?}");
        }
    }
}
