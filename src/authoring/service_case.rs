//! The test cases of a service, in `cases/*.yaml`: inventories that must plan, and lines that files
//! must have.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::Deserialize;

use sdtd_catalog::DESCRIPTOR_FILE;
use sdtd_inventory::nearest::{find_nearest, quote_list};
use sdtd_inventory::{Cluster, Finding, InventoryVariables, ReadContext, check_inventory};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::format::contains_in_any_form;
use sdtd_model::id::{CpuArchitecture, HostName, InstanceId, RoleName};
use sdtd_packages::PackageSource;
use sdtd_plan::{
    DesiredFile, PlanError, PlanInput, assumed_facts, package_request, plan, rendered_files,
    secrets_to_mask,
};

use super::folder_check::{FolderCheck, span_in_line, span_of_text};
use super::script_checks::find_shell_mistakes;
use super::template_checks::report_render_error;

/// A test case of a service: an inventory, one of its hosts, and lines that the files of that host
/// must have.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServiceCase {
    /// A description of what the test case verifies.
    pub about: String,
    /// The inventory's text.
    pub inventory: String,
    /// The host whose files are examined.
    pub host: HostName,
    /// The memory that hosts report, in MiB; 4096 for hosts that are not listed.
    #[serde(default)]
    pub memory: BTreeMap<HostName, u64>,
    /// The lines that files must have, keyed by a suffix of the file's path.
    #[serde(default)]
    pub expect: BTreeMap<String, Vec<String>>,
}

/// The rendered configuration files of each instance.
type FilesByInstance = Vec<(InstanceId, Vec<DesiredFile>)>;

/// Plans each test case in `cases/` and reports its mistakes; without errors, warns of roles that
/// no case covers.
pub(super) fn check_cases(check: &mut FolderCheck<'_>, dir: &Path) {
    let mut tested_roles = BTreeSet::new();
    for (path, text) in check.folder.text_files() {
        if path.starts_with("cases/") && path.ends_with(".yaml") {
            let mut case_check = CaseCheck { check, path, text };
            tested_roles.extend(case_check.run(dir).unwrap_or_default());
        }
    }

    if check.has_errors() {
        return;
    }
    for role in check
        .folder
        .descriptor
        .roles
        .keys()
        .filter(|role| !tested_roles.contains(*role))
    {
        let cause = format!("no case has the role `{role}`, so its templates were not rendered");
        let finding = Finding::warning(
            ErrorCode::ServiceCaseFailed,
            check.key_span(&format!("roles.{role}")),
            cause,
        );
        check.report(
            DESCRIPTOR_FILE,
            finding.with_help(
                "add a file `cases/NAME.yaml`, as docs/extend/test-your-service.md shows",
            ),
        );
    }
}

/// The check of one test case.
struct CaseCheck<'a, 'f> {
    check: &'a mut FolderCheck<'f>,
    path: &'a str,
    text: &'a str,
}

impl CaseCheck<'_, '_> {
    /// Returns the service's roles that the test case covers; `None` if planning fails.
    fn run(&mut self, dir: &Path) -> Option<Vec<RoleName>> {
        let (case, cluster) = self.read_case(dir)?;
        let mut facts = assumed_facts(&cluster);
        for (host, facts) in &mut facts {
            facts.memory_mb = case.memory.get(host).copied().unwrap_or(facts.memory_mb);
        }
        let input = PlanInput::of_new_hosts(&cluster, self.check.catalog, &facts);
        let mut instances = match self.plan_files(input) {
            Ok(instances) => instances,
            Err(error) => {
                self.report_plan_error(error);
                return None;
            }
        };

        self.check_expected_lines(&case, &instances);
        instances.retain(|(id, _)| &id.service == self.check.name);
        let secrets = secrets_to_mask(input);
        for (id, files) in &instances {
            for file in files {
                self.check_secrets(id, file, &secrets);
                if id.host == case.host {
                    self.check_script(file);
                }
            }
        }
        Some(instances.into_iter().map(|(id, _)| id.role).collect())
    }

    /// Parses the case and checks its inventory; reports the errors and returns `None` if one of
    /// them is wrong.
    fn read_case(&mut self, dir: &Path) -> Option<(ServiceCase, Cluster)> {
        let case: ServiceCase = match serde_yaml::from_str(self.text) {
            Ok(case) => case,
            Err(error) => {
                let line = error
                    .location()
                    .and_then(|at| usize::try_from(at.line()).ok());
                let span = span_in_line(self.text, line.unwrap_or(1), "");
                let finding = Finding::error(
                    ErrorCode::ServiceCaseFailed,
                    span,
                    error.without_snippet().to_string(),
                );
                let help = "a case has `about`, `host` and `inventory: |`, and may have `memory` and `expect`";
                self.check.report(self.path, finding.with_help(help));
                return None;
            }
        };

        let variables = InventoryVariables::from([("HOME".to_owned(), "/home/user".to_owned())]);
        let context = ReadContext {
            catalog: self.check.catalog,
            variables: &variables,
            folder: &dir.join("cases"),
        };
        match check_inventory(&case.inventory, &context) {
            Ok((cluster, _)) if cluster.hosts.contains_key(&case.host) => {
                return Some((case, cluster));
            }
            Ok(_) => self.report_at(
                "host:",
                format!("the case's inventory has no host `{}`", case.host),
                "name one of its hosts".to_owned(),
            ),
            Err(findings) => {
                // The findings' line numbers are relative to the embedded inventory.
                let key_line = span_of_text(self.text, "inventory:").line;
                for finding in findings {
                    let part = case.inventory.get(finding.span.start..finding.span.end);
                    let span = span_in_line(
                        self.text,
                        key_line + finding.span.line,
                        part.unwrap_or_default(),
                    );
                    self.check.report(
                        self.path,
                        Finding {
                            span,
                            also: Vec::new(),
                            ..finding
                        },
                    );
                }
            }
        }
        None
    }

    /// Plans a first deploy and returns the rendered files of all instances; reports a package
    /// folder without files.
    fn plan_files(&mut self, input: PlanInput<'_>) -> Result<FilesByInstance, PlanError> {
        let service = input.cluster.services.get(self.check.name);
        if let Some(service) = service.filter(|_| self.check.folder.descriptor.package.is_some()) {
            let request = package_request(input.catalog, service, CpuArchitecture::Aarch64)?;
            let has_empty_folder = request.sources.iter().any(|source| match source {
                PackageSource::Files { texts, others, .. } => texts.is_empty() && others.is_empty(),
                _ => false,
            });
            if has_empty_folder {
                let finding = Finding::error(
                    ErrorCode::DescriptorNameUnknown,
                    self.check.key_span("package.sources"),
                    "the folder of the package is missing or empty",
                );
                self.check.report(
                    DESCRIPTOR_FILE,
                    finding.with_help("`path` names a folder beside service.yaml"),
                );
            }
        }

        plan(input)?;
        rendered_files(input)
    }

    /// Reports why the case can't be planned: at the faulty template, or else at the case's
    /// inventory.
    fn report_plan_error(&mut self, error: PlanError) {
        match error {
            PlanError::Render(error) => report_render_error(self.check, &error, self.path),
            PlanError::Refused(problems) | PlanError::Blocked(problems) => {
                for problem in problems {
                    self.report_at(
                        "inventory:",
                        problem.cause,
                        problem
                            .help
                            .unwrap_or_else(|| "change the inventory".to_owned()),
                    );
                }
            }
        }
    }

    /// Reports each file or line that the test case expects on its host, but that the rendered
    /// files lack.
    fn check_expected_lines(&mut self, case: &ServiceCase, instances: &FilesByInstance) {
        let on_host = instances.iter().filter(|(id, _)| id.host == case.host);
        let files: Vec<&DesiredFile> = on_host.flat_map(|(_, files)| files).collect();
        for (name, expected_lines) in &case.expect {
            let Some(file) = files
                .iter()
                .find(|file| Path::new(&file.path).ends_with(name))
            else {
                let paths = quote_list(files.iter().map(|file| file.path.as_str()));
                self.report_at(
                    name,
                    format!("{} gets no file `{name}`", case.host),
                    format!("it gets {paths}"),
                );
                continue;
            };

            let lines: Vec<&str> = file.text.lines().map(str::trim).collect();
            for missing in expected_lines
                .iter()
                .filter(|line| !lines.contains(&line.trim()))
            {
                let help = match find_nearest(missing, lines.iter().copied()) {
                    Some(line) => format!("it has the line `{line}`"),
                    None => "`sdtd service render` shows the whole file".to_owned(),
                };
                self.report_at(
                    missing,
                    format!("{} lacks this line on {}", file.path, case.host),
                    help,
                );
            }
        }
    }

    /// Reports a world-readable file that contains one of `secrets`.
    fn check_secrets(&mut self, id: &InstanceId, file: &DesiredFile, secrets: &[String]) {
        let is_public = file.mode.ends_with(['4', '5', '6', '7']);
        if !is_public
            || !secrets
                .iter()
                .any(|secret| contains_in_any_form(&file.text, secret))
        {
            return;
        }

        let role_files = &self.check.folder.descriptor.roles[&id.role].files;
        let (key, help) = match role_files
            .iter()
            .position(|spec| Some(&spec.template) == file.template.as_ref())
        {
            Some(index) => (format!("files.{index}"), "add `mode: \"0600\"`"),
            None => (
                "run".to_owned(),
                "write the secret into a file with `mode: \"0600\"`, and let the program or a start script read that",
            ),
        };

        let cause = format!(
            "{} contains a secret, and every user of the host can read it",
            file.path
        );
        let span = self.check.key_span(&format!("roles.{}.{key}", id.role));
        self.check.report(
            DESCRIPTOR_FILE,
            Finding::error(ErrorCode::SecretExposed, span, cause).with_help(help),
        );
    }

    /// Reports syntax errors and ShellCheck's warnings of a rendered sh or bash script, at their
    /// template lines.
    fn check_script(&mut self, file: &DesiredFile) {
        let Some(template) = &file.template else {
            return;
        };
        let source = self.check.folder.text_file(template).unwrap_or_default();
        for finding in find_shell_mistakes(&file.text) {
            // Rendering moves lines, so take the template's nearest line with the same text.
            let rendered = &file.text[finding.span.start..finding.span.end];
            let same_lines = (1..)
                .zip(source.lines())
                .filter(|(_, line)| line.trim() == rendered);
            let nearest = same_lines
                .map(|(number, _)| number)
                .min_by_key(|number| finding.span.line.abs_diff(*number));
            let span = span_in_line(source, nearest.unwrap_or(finding.span.line), "");
            let label = format!("line {} of {}", finding.span.line, file.path);
            self.check
                .report(template, Finding { span, ..finding }.with_label(label));
        }
    }

    /// Reports an error at the first place where the case's file has this text, else at line 1.
    fn report_at(&mut self, text: &str, cause: String, help: String) {
        let finding = Finding::error(
            ErrorCode::ServiceCaseFailed,
            span_of_text(self.text, text),
            cause,
        );
        self.check.report(self.path, finding.with_help(help));
    }
}
