//! Reads `jobs:`, and checks each job against the service that runs it.
//!
//! Jobs are read before the services, since their references are dependencies of their engines.
//! [`InventoryJobs::complete`] then checks what depends on the engines' settings.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};

use sdtd_model::digest::to_hex;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::{JobName, ServiceName};
use sdtd_model::{DesiredJob, JobDefinition, JobFolder, job_secret_setting};

use super::config::{UpstreamKeys, read_config};
use super::folder_setting::{hash_files, read_exclusions, read_folder};
use super::job_libraries::{JobEngine, check_local_addresses, check_plugins, read_jar_package};
use super::program_variables::{ProgramVariables, entries_mut, escape_variables, variable_names};
use super::reader::{InventoryReader, describe_value};
use super::references::{ReferenceUse, check_reference, read_references, references_in};
use super::requirements::read_wheel_package;
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::{quote_for_message, quote_list};
use crate::model::cluster::{Service, ServiceMap};
use crate::model::process::{ExtraFile, LibraryPackage};
use crate::schema::keys::{self, JobKey};
use crate::yaml::tree::{MapEntry, YamlNode, YamlValue};

/// The default of `ready_within`, in seconds.
const DEFAULT_READY_WITHIN: u64 = 300;
/// The reference to a job's own name, which is only available in jobs.
const JOB_NAME_REFERENCE: &str = "job.name";

/// The jobs of an inventory after parsing, before they are stored in the cluster.
pub(crate) struct InventoryJobs<'a>(BTreeMap<JobName, JobDraft<'a>>);

/// A parsed job, with the variables and libraries that it adds to its engine's service.
struct JobDraft<'a> {
    entry: &'a MapEntry,
    engine: JobEngine<'a>,
    job: DesiredJob,
    variables: ProgramVariables,
    libraries: BTreeMap<ServiceName, LibraryPackage>,
}

impl InventoryJobs<'_> {
    /// Lists the references that the jobs use, which their engines' hosts must resolve.
    pub(crate) fn references(&self) -> impl Iterator<Item = ReferenceUse> {
        self.0.iter().flat_map(|(name, draft)| {
            let references = draft.variables.references.iter();
            references.map(move |reference| ReferenceUse {
                service: draft.engine.name.clone(),
                reference: reference.clone(),
                user: Some((format!("job `{name}`"), draft.entry.key_span)),
            })
        })
    }

    /// Hashes the jobs' folders, gives their secrets and libraries to their engines, and returns
    /// the jobs.
    pub(crate) fn complete(
        self,
        reader: &mut InventoryReader<'_>,
        services: &mut ServiceMap,
    ) -> BTreeMap<JobName, DesiredJob> {
        let mut jobs = BTreeMap::new();
        for (name, mut draft) in self.0 {
            let Some(service) = services.get_mut(draft.engine.name) else {
                continue;
            };
            draft.check_engine_settings(reader, service);
            draft.read_folder(reader);

            service.libraries.extend(draft.libraries);
            for (variable, value) in draft.variables.secret_values {
                let setting = job_secret_setting(&name, &variable);
                service.settings.insert(setting, value.into());
            }
            draft.job.logins = draft.variables.logins;
            draft.job.definition.env = draft.variables.env;
            draft.job.definition.secrets = draft.variables.secrets;
            jobs.insert(name, draft.job);
        }
        jobs
    }
}

/// Prepares `jobs:` for variable substitution: expands `${job.name}`, and escapes a job's own
/// variables in `args` and `config`, which are expanded on the hosts.
pub(crate) fn prepare_variables(jobs: &mut YamlNode) {
    for job in entries_mut(jobs) {
        let names = variable_names(&job.node);
        for option in entries_mut(&mut job.node) {
            if matches!(option.key.as_str(), "args" | "config") {
                escape_variables(&mut option.node, &names);
            }
        }
        replace_job_name(&mut job.node, &job.key);
    }
}

fn replace_job_name(node: &mut YamlNode, name: &str) {
    match &mut node.value {
        YamlValue::Null => {}
        YamlValue::Scalar(scalar) => {
            scalar.text = scalar
                .text
                .replace(&format!("${{{JOB_NAME_REFERENCE}}}"), name);
        }
        YamlValue::Seq(items) => items
            .iter_mut()
            .for_each(|item| replace_job_name(item, name)),
        YamlValue::Map(entries) => {
            for entry in entries {
                replace_job_name(&mut entry.node, name);
            }
        }
    }
}

/// Reads `jobs:`, and hashes their files. A job without a valid name, engine or file is left out.
pub(crate) fn read_jobs<'a, 'catalog: 'a>(
    reader: &mut InventoryReader<'catalog>,
    root: &'a YamlNode,
) -> InventoryJobs<'a> {
    let mut jobs = BTreeMap::new();
    let all = root.find_path(&["jobs"]);
    let Some(all) = all.filter(|node| node.value != YamlValue::Null) else {
        return InventoryJobs(jobs);
    };

    let catalog = reader.context.catalog;
    let mut engines = Vec::new();
    for name in catalog.service_names() {
        if root.find_path(&["services", name.as_str()]).is_some()
            && let Some(folder) = catalog.service_folder(name)
            && let Some(spec) = &folder.descriptor.jobs
        {
            engines.push(JobEngine { name, folder, spec });
        }
    }

    for entry in reader.map_entries(all, "`jobs`") {
        match entry.key.parse::<JobName>() {
            Ok(name) => {
                let draft = read_job(reader, root, entry, &engines);
                jobs.extend(draft.map(|draft| (name, draft)));
            }
            Err(error) => reader.add_finding(
                Finding::error(ErrorCode::InvalidValue, entry.key_span, error.to_string())
                    .with_help("write a name such as `clicks-per-minute`"),
            ),
        }
    }
    InventoryJobs(jobs)
}

fn read_job<'a>(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    entry: &'a MapEntry,
    engines: &[JobEngine<'a>],
) -> Option<JobDraft<'a>> {
    let what = format!("job `{}`", entry.key);
    let options = reader.known_fields(&entry.node, &what, keys::JOB);
    let Some(file_node) = entry.node.find_path(&["file"]) else {
        let finding = Finding::error(
            ErrorCode::MissingKey,
            entry.key_span,
            format!("{what} has no `file`"),
        );
        reader.add_finding(finding.with_help("name its program, such as `file: jobs/count.sql`"));
        return None;
    };

    let engine = *choose_engine(reader, entry, engines)?;
    let (file, bytes) = read_program(reader, &entry.node, file_node, engine)?;
    let definition = JobDefinition {
        kind: file_kind(&file),
        sha256: to_hex(&Sha256::digest(&bytes)),
        parallelism: 1,
        ..JobDefinition::default()
    };
    let mut draft = JobDraft {
        entry,
        engine,
        job: DesiredJob {
            engine: engine.name.clone(),
            file,
            folder_files: BTreeMap::new(),
            logins: BTreeMap::new(),
            ready_within: DEFAULT_READY_WITHIN,
            definition,
        },
        variables: ProgramVariables::default(),
        libraries: BTreeMap::new(),
    };
    for (key, option) in options {
        if let Some(reason) = draft.explain_missing_effect(key) {
            let cause = format!("`{}` has no effect {reason}", option.key);
            let finding = Finding::error(ErrorCode::KeyWithoutEffect, option.key_span, cause);
            reader.add_finding(finding.with_help("remove it"));
        } else {
            draft.read_option(reader, root, key, option);
        }
    }

    // A binary file, such as a jar, has no source to search for plugins or references.
    let text = String::from_utf8(bytes).unwrap_or_default();
    let jars = entry.node.find_path(&["jars"]);
    check_plugins(reader, (file_node, &text), jars, &engine);
    check_local_addresses(reader, (file_node, &text));
    let sql = if draft.job.definition.kind == "sql" {
        &text
    } else {
        ""
    };
    draft.read_sql_references(reader, root, (file_node, sql));
    if !engine.spec.own_processes {
        draft.refuse_unused_variables(reader, sql);
    }
    Some(draft)
}

/// Returns the service that a job names as `engine`, or else the only one that runs jobs.
fn choose_engine<'e, 'a>(
    reader: &mut InventoryReader<'_>,
    job: &MapEntry,
    engines: &'e [JobEngine<'a>],
) -> Option<&'e JobEngine<'a>> {
    let finding = match (job.node.entry("engine"), engines) {
        (None, [only]) => return Some(only),
        (None, _) => Finding::error(
            ErrorCode::MissingKey,
            job.key_span,
            format!("job `{}` has no engine", job.key),
        ),
        (Some(entry), _) => {
            let name = reader.read_text(&entry.node, "`engine`")?;
            if let Some(engine) = engines.iter().find(|engine| engine.name.as_str() == name) {
                return Some(engine);
            }
            Finding::error(
                ErrorCode::UnknownReference,
                entry.node.span,
                format!(
                    "the inventory has no service {} that runs jobs",
                    quote_for_message(name)
                ),
            )
        }
    };

    let help = if engines.is_empty() {
        let known = reader
            .context
            .catalog
            .iter()
            .filter(|(_, folder)| folder.descriptor.jobs.is_some());
        format!(
            "add one of these under `services`: {}",
            quote_list(known.map(|(name, _)| name.as_str()))
        )
    } else {
        format!(
            "write `engine:` with one of these: {}",
            quote_list(engines.iter().map(|engine| engine.name.as_str()))
        )
    };
    reader.add_finding(finding.with_help(help));
    None
}

fn file_kind(file: &Path) -> String {
    let extension = file.extension().unwrap_or_default();
    extension.to_string_lossy().into_owned()
}

/// Returns the path and the content of a job's file, if the engine runs files of its kind.
fn read_program(
    reader: &mut InventoryReader<'_>,
    job: &YamlNode,
    node: &YamlNode,
    engine: JobEngine<'_>,
) -> Option<(PathBuf, Vec<u8>)> {
    let (file, path_help) = match job.find_path(&["from"]) {
        Some(from) => {
            let name = reader.read_nonempty_text(node, "`file`")?;
            let folder = reader.read_path(from, "the folder")?;
            if !folder.is_dir() {
                let cause = format!("{} is not a folder", describe_value(from));
                return reader.refuse_value(
                    from,
                    cause,
                    "a relative path begins at the inventory's folder",
                );
            }
            (
                reader.record_input(folder.join(name)),
                "write its path inside the folder of `from`",
            )
        }
        None => (
            reader.read_path(node, "`file`")?,
            "a relative path begins at the inventory's folder",
        ),
    };

    if !engine.spec.files.contains_key(&file_kind(&file)) {
        let cause = format!("`{}` can't run this kind of file", engine.name);
        let help = format!(
            "it runs files with these extensions: {}",
            quote_list(engine.spec.files.keys().map(String::as_str))
        );
        return reader.refuse_value(node, cause, &help);
    }
    let bytes = super::process_options::read_bytes(&file);
    match bytes.map(|bytes| sdtd_model::decode_job_program(&file_kind(&file), bytes)) {
        Ok(bytes) if bytes.is_empty() => {
            let cause = format!("{} is empty", file.display());
            reader.refuse_value(node, cause, "write the job's program into it")
        }
        Ok(bytes) => Some((file, bytes)),
        Err(error) => {
            let cause = format!("{} can't be read: {error}", file.display());
            reader.refuse_value(node, cause, path_help)
        }
    }
}

impl JobDraft<'_> {
    /// Says why a key would have no effect on this job; `None` if it has one.
    fn explain_missing_effect(&self, key: JobKey) -> Option<String> {
        let kind = self.job.definition.kind.as_str();
        let on_file = || format!("on a `.{kind}` file");
        match key {
            JobKey::Class if kind != "jar" => Some(on_file()),
            JobKey::Args if kind == "sql" => Some(on_file()),
            JobKey::Python if kind != "py" => Some(on_file()),
            JobKey::From if !self.engine.spec.own_processes => Some(format!(
                "on `{}`, which takes only the file of a job",
                self.engine.name
            )),
            JobKey::Exclude if self.entry.node.entry("from").is_none() => {
                Some("without `from`".to_owned())
            }
            _ => None,
        }
    }

    /// Reads one key of the job. Returns `None` after reporting an invalid value.
    fn read_option(
        &mut self,
        reader: &mut InventoryReader<'_>,
        root: &YamlNode,
        key: JobKey,
        option: &MapEntry,
    ) -> Option<()> {
        let (name, node) = (option.key.as_str(), &option.node);
        let (engine, definition) = (self.engine, &mut self.job.definition);
        let references = &mut self.variables.references;
        match key {
            JobKey::Class => {
                definition.class = Some(reader.read_nonempty_text(node, "`class`")?.to_owned())
            }
            JobKey::Args => {
                let YamlValue::Seq(items) = &node.value else {
                    reader.report_wrong_type(
                        node,
                        "`args`",
                        "a list",
                        "write `args: [first, second]`",
                    );
                    return None;
                };
                for item in items {
                    let argument = reader.read_text(item, "an argument")?;
                    definition.args.push(argument.to_owned());
                    references.extend(read_references(reader, root, item));
                }
            }
            JobKey::Config => {
                let config = engine.folder.descriptor.config.as_ref();
                let keys = UpstreamKeys {
                    owner: engine.name.as_str(),
                    known: config.and_then(|config| engine.folder.text_file(&config.known_keys)),
                    reserved: config.map(|config| &config.reserved),
                    sibling_keys: Vec::new(),
                };
                definition.config = read_config(reader, node, &keys);
                for setting in node.entries() {
                    references.extend(read_references(reader, root, &setting.node));
                }
            }
            JobKey::Env | JobKey::Secrets => self.variables.read_map(reader, root, option),
            JobKey::Jars => {
                let (name, package) = read_jar_package(reader, node, &engine, engine.name)?;
                definition.jar_package = Some(name.clone());
                self.libraries.insert(name, package);
            }
            JobKey::Python => {
                let from = self.entry.node.find_path(&["from"]);
                let skipped = &engine.spec.own_requirements;
                let (name, package) = read_wheel_package(reader, node, from, engine.name, skipped)?;
                definition.wheel_package = Some(name.clone());
                self.libraries.insert(name, package);
            }
            JobKey::Parallelism => {
                definition.parallelism = reader.read_number(node, name, 1, 1000)?.try_into().ok()?
            }
            JobKey::ReadyWithin => {
                self.job.ready_within = reader.read_seconds(node, name, 30, 6 * 3600)?
            }
            // `file` and `engine` are read first, since other keys depend on them. `from` and
            // `exclude` are read once all secrets are known.
            JobKey::File | JobKey::Engine | JobKey::From | JobKey::Exclude => {}
        }
        Some(())
    }

    fn read_sql_references(
        &mut self,
        reader: &mut InventoryReader<'_>,
        root: &YamlNode,
        (file, sql): (&YamlNode, &str),
    ) {
        for (index, line) in sql.lines().enumerate() {
            for reference in references_in(line).filter(|name| *name != JOB_NAME_REFERENCE) {
                let place = format!(" (line {} of this file)", index + 1);
                if check_reference(reader, root, reference, file.span, &place) {
                    self.variables.references.insert(reference.to_owned());
                }
            }
        }
    }

    /// Reports variables that no SQL, `args` or `config` uses. Jobs that share a process can't read
    /// their variables from the environment.
    fn refuse_unused_variables(&self, reader: &mut InventoryReader<'_>, sql: &str) {
        let definition = &self.job.definition;
        let maps = ["env", "secrets"].map(|key| self.entry.node.find_path(&[key]));
        for variable in maps.into_iter().flatten().flat_map(YamlNode::entries) {
            let usage = format!("${{{}}}", variable.key);
            let mut texts = definition.args.iter().chain(definition.config.values());
            if !sql.contains(&usage) && !texts.any(|text| text.contains(&usage)) {
                let cause = format!(
                    "`{}` has no effect: the jobs of `{}` share their processes, and so their environment",
                    variable.key, self.engine.name
                );
                let help = format!("use it as `{usage}` in a SQL file, in `args` or in `config`");
                let finding = Finding::error(ErrorCode::KeyWithoutEffect, variable.key_span, cause);
                reader.add_finding(finding.with_help(help));
            }
        }
    }

    fn check_engine_settings(&self, reader: &mut InventoryReader<'_>, service: &Service) {
        let (engine, kind) = (self.engine.name, &self.job.definition.kind);
        let needed = &self.engine.spec.files[kind];
        if let Some(file) = self.entry.node.find_path(&["file"])
            && !needed.holds_with(&service.settings)
        {
            let cause = format!("`{engine}` is not set up for `.{kind}` files");
            let help = format!("add `{needed}` to `{engine}` under `services`");
            reader.refuse_value::<()>(file, cause, &help);
        }

        let needed = &self.engine.spec.secrets_need;
        if let Some(secrets) = self.entry.node.entry("secrets")
            && !needed.holds_with(&service.settings)
        {
            let cause = format!(
                "without `{needed}`, `{engine}` stores all values of a job where other hosts can read them"
            );
            let finding = Finding::error(ErrorCode::SettingsConflict, secrets.key_span, cause);
            reader.add_finding(finding.with_help("if you accept that, write them under `env`"));
        }
    }

    /// Lists and hashes the files of `from`, if the job has that key.
    fn read_folder(&mut self, reader: &mut InventoryReader<'_>) -> Option<()> {
        let from = self.entry.node.find_path(&["from"])?;
        let patterns = match self.entry.node.find_path(&["exclude"]) {
            Some(node) => read_exclusions(reader, node)?,
            None => Vec::new(),
        };
        let mut files = read_folder(reader, from, Some(&patterns))?.files;
        // Wheels are shipped separately, already installed, and only when the requirements change.
        files.retain(|name, file| !name.ends_with(".whl") && !reader.is_secret_source(file));
        let path_of =
            |(name, file): (String, ExtraFile)| Some((name, file.local_path()?.to_owned()));
        let files: BTreeMap<String, PathBuf> = files.into_iter().filter_map(path_of).collect();

        let file_node = self.entry.node.find_path(&["file"])?;
        let Some((entry, _)) = files.iter().find(|(_, path)| **path == self.job.file) else {
            let cause = format!(
                "{} is not among the files that hosts get from {}",
                describe_value(file_node),
                describe_value(from)
            );
            let help = "write its path inside that folder, and don't exclude it";
            return reader.refuse_value(file_node, cause, help);
        };
        let sha256 = match hash_files(&files) {
            Ok(sha256) => sha256,
            Err(error) => {
                let cause = format!("a file of {} can't be read: {error}", describe_value(from));
                return reader.refuse_value(from, cause, "run the command again");
            }
        };

        let entry = entry.clone();
        self.job.definition.folder = Some(JobFolder { sha256, entry });
        self.job.folder_files = files;
        Some(())
    }
}
