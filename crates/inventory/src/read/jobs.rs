//! Reads `jobs:`, and checks each job against the service that runs it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use regex_lite::Regex;
use sha2::{Digest, Sha256};

use sdtd_catalog::ServiceFolder;
use sdtd_catalog::descriptor::JobEngineSpec;
use sdtd_model::digest::to_hex;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::JobName;
use sdtd_model::{DesiredJob, JobDefinition};

use super::config::{UpstreamKeys, read_config};
use super::reader::InventoryReader;
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::{quote_for_message, quote_list};
use crate::model::cluster::{Service, ServiceMap};
use crate::schema::keys::{self, JobKey};
use crate::yaml::tree::{MapEntry, YamlNode, YamlValue};

/// The default of `ready_within`, in seconds.
const READY_WITHIN: u64 = 300;

/// A service of the inventory that runs jobs, with its folder in the catalog.
struct EngineService<'a> {
    service: &'a Service,
    folder: &'a ServiceFolder,
    spec: &'a JobEngineSpec,
}

/// Reads `jobs:`, and hashes their files. A job without a valid name, engine or file is left out.
pub(crate) fn read_jobs(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    services: &ServiceMap,
) -> BTreeMap<JobName, DesiredJob> {
    let mut jobs = BTreeMap::new();
    let Some(all) = root
        .entry("jobs")
        .filter(|entry| entry.node.value != YamlValue::Null)
    else {
        return jobs;
    };

    let mut engines = Vec::new();
    for (name, folder) in reader.context.catalog.folders_of(services.keys()) {
        if let (Some(service), Some(spec)) = (services.get(name), &folder.descriptor.jobs) {
            engines.push(EngineService {
                service,
                folder,
                spec,
            });
        }
    }

    for entry in reader.map_entries(&all.node, "`jobs`") {
        match entry.key.parse::<JobName>() {
            Ok(name) => jobs.extend(read_job(reader, entry, &engines).map(|job| (name, job))),
            Err(error) => reader.add_finding(
                Finding::error(ErrorCode::InvalidValue, entry.key_span, error.to_string())
                    .with_help("write a name such as `clicks-per-minute`"),
            ),
        }
    }
    jobs
}

fn read_job(
    reader: &mut InventoryReader<'_>,
    entry: &MapEntry,
    engines: &[EngineService<'_>],
) -> Option<DesiredJob> {
    let what = format!("job `{}`", entry.key);
    let options = reader.known_fields(&entry.node, &what, keys::JOB);
    let Some(file_entry) = entry.node.entry("file") else {
        let finding = Finding::error(
            ErrorCode::MissingKey,
            entry.key_span,
            format!("{what} has no `file`"),
        );
        reader.add_finding(finding.with_help("name its program, such as `file: jobs/count.sql`"));
        return None;
    };

    let engine = choose_engine(reader, entry, engines)?;
    let file = reader.read_path(&file_entry.node, "`file`")?;
    let definition = read_program(reader, &file_entry.node, &file, engine)?;
    let mut job = DesiredJob {
        engine: engine.service.name.clone(),
        file,
        jar_files: Vec::new(),
        ready_within: READY_WITHIN,
        definition,
    };
    for (key, option) in options {
        read_job_option(reader, key, option, engine, &mut job);
    }
    if entry.node.entry("jars").is_none() {
        check_plugins(reader, &file_entry.node, &job.file, engine);
    }
    Some(job)
}

/// Returns the service that a job names as `engine`, or else the only one that runs jobs.
fn choose_engine<'a>(
    reader: &mut InventoryReader<'_>,
    job: &MapEntry,
    engines: &'a [EngineService<'a>],
) -> Option<&'a EngineService<'a>> {
    let finding = match (job.node.entry("engine"), engines) {
        (None, [only]) => return Some(only),
        (None, _) => Finding::error(
            ErrorCode::MissingKey,
            job.key_span,
            format!("job `{}` has no engine", job.key),
        ),
        (Some(entry), _) => {
            let name = reader.read_text(&entry.node, "`engine`")?;
            if let Some(engine) = engines
                .iter()
                .find(|engine| engine.service.name.as_str() == name)
            {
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
            quote_list(engines.iter().map(|engine| engine.service.name.as_str()))
        )
    };
    reader.add_finding(finding.with_help(help));
    None
}

/// Hashes a job's file, if the engine can run it. The rest of the definition has defaults.
fn read_program(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
    file: &Path,
    engine: &EngineService<'_>,
) -> Option<JobDefinition> {
    let kind = file
        .extension()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned();
    let name = &engine.service.name;
    let (cause, help) = match engine.spec.files.get(&kind) {
        None => (
            format!("`{name}` can't run this kind of file"),
            format!(
                "it runs files with these extensions: {}",
                quote_list(engine.spec.files.keys().map(String::as_str))
            ),
        ),
        Some(needed) if !needed.holds_with(&engine.service.settings) => (
            format!("`{name}` is not set up for `.{kind}` files"),
            format!("add `{needed}` to `{name}` under `services`"),
        ),
        Some(_) => match std::fs::read(file) {
            Ok(bytes) if bytes.is_empty() => (
                format!("{} is empty", file.display()),
                "write the job's program into it".to_owned(),
            ),
            Ok(bytes) => {
                return Some(JobDefinition {
                    kind,
                    sha256: to_hex(&Sha256::digest(bytes)),
                    parallelism: 1,
                    ..JobDefinition::default()
                });
            }
            Err(error) => (
                format!("{} can't be read: {error}", file.display()),
                "a relative path begins at the inventory's folder".to_owned(),
            ),
        },
    };
    reader.add_finding(Finding::error(ErrorCode::InvalidValue, node.span, cause).with_help(help));
    None
}

/// Reports the first plugin that a job's text names and its engine does not have.
fn check_plugins(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
    file: &Path,
    engine: &EngineService<'_>,
) -> Option<()> {
    let plugins = engine.spec.plugins.as_ref()?;
    // A file that is no text, such as a jar, brings its own.
    let text = std::fs::read_to_string(file).ok()?;
    let pattern = Regex::new(&plugins.pattern).ok()?;
    let mut names = pattern
        .captures_iter(&text)
        .filter_map(|found| found.get(1));
    let missing = names.find(|name| !plugins.installed.iter().any(|one| one == name.as_str()))?;

    let cause = format!(
        "line {} of this file needs `{}`, which `{}` does not have",
        text[..missing.start()].matches('\n').count() + 1,
        missing.as_str(),
        engine.service.name
    );
    let help = format!(
        "put its jars into a folder, and name that with `jars:`. Installed are {}",
        quote_list(plugins.installed.iter().map(String::as_str))
    );
    let finding = Finding::error(ErrorCode::UnknownReference, node.span, cause);
    reader.add_finding(finding.with_help(help));
    Some(())
}

/// Returns the paths of the jars in a folder, sorted, and the SHA-256 of each.
fn read_jars(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
) -> Option<(Vec<PathBuf>, Vec<String>)> {
    let folder = reader.read_path(node, "`jars`")?;
    let problem = match hash_jars(&folder) {
        Ok(jars) if jars.is_empty() => "has no jars".to_owned(),
        Ok(jars) => return Some(jars.into_iter().unzip()),
        Err(error) => format!("can't be read: {error}"),
    };
    let cause = format!("the folder {} {problem}", folder.display());
    let help = "name a folder with jars; a relative path begins at the inventory's folder";
    reader.add_finding(Finding::error(ErrorCode::InvalidValue, node.span, cause).with_help(help));
    None
}

fn hash_jars(folder: &Path) -> std::io::Result<BTreeMap<PathBuf, String>> {
    let mut jars = BTreeMap::new();
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|ending| ending == "jar") {
            let sha256 = to_hex(&Sha256::digest(std::fs::read(&path)?));
            jars.insert(path, sha256);
        }
    }
    Ok(jars)
}

/// Returns `None` if it gave up on the value, which it has reported.
fn read_job_option(
    reader: &mut InventoryReader<'_>,
    key: JobKey,
    option: &MapEntry,
    engine: &EngineService<'_>,
    job: &mut DesiredJob,
) -> Option<()> {
    let name = option.key.as_str();
    let node = &option.node;
    let definition = &mut job.definition;

    let has_effect = match key {
        JobKey::Class => definition.kind == "jar",
        JobKey::Args => definition.kind != "sql",
        _ => true,
    };
    if !has_effect {
        let cause = format!("`{name}` has no effect on a `.{}` file", definition.kind);
        reader.add_finding(
            Finding::error(ErrorCode::KeyWithoutEffect, option.key_span, cause)
                .with_help("remove it"),
        );
        return None;
    }

    match key {
        JobKey::Class => {
            definition.class = Some(reader.read_nonempty_text(node, "`class`")?.to_owned())
        }
        JobKey::Args => {
            let YamlValue::Seq(items) = &node.value else {
                reader.report_wrong_type(node, "`args`", "a list", "write `args: [first, second]`");
                return None;
            };
            for item in items {
                definition
                    .args
                    .push(reader.read_text(item, "an argument")?.to_owned());
            }
        }
        JobKey::Jars => (job.jar_files, definition.jars) = read_jars(reader, node)?,
        JobKey::Parallelism => {
            definition.parallelism = reader.read_number(node, name, 1, 1000)?.try_into().ok()?
        }
        JobKey::ReadyWithin => job.ready_within = reader.read_seconds(node, name, 30, 6 * 3600)?,
        JobKey::Config => {
            let config = engine.folder.descriptor.config.as_ref();
            let keys = UpstreamKeys {
                owner: engine.service.name.as_str(),
                known: config.and_then(|config| engine.folder.text_file(&config.known_keys)),
                reserved: config.map(|config| &config.reserved),
                sibling_keys: Vec::new(),
            };
            definition.config = read_config(reader, node, &keys);
        }
        // `read_job` has read them, since the others depend on them.
        JobKey::File | JobKey::Engine => {}
    }
    Some(())
}
