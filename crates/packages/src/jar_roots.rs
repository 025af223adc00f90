//! Roots files, which list the direct jar dependencies from which Maven resolves transitive ones.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use super::PackageError;
use super::checksums::FileChecksums;
use super::jar_lock_file::{JarLockError, JarLockFile, LockedJar, MavenCoordinate};
use super::maven::MavenClient;

/// The Maven goal that copies a project's dependencies, including transitive ones.
const COPY_DEPENDENCIES_GOAL: &str =
    "org.apache.maven.plugins:maven-dependency-plugin:copy-dependencies";

/// The content of a roots file.
#[derive(Debug, Default)]
pub struct JarRoots {
    /// The Maven coordinates of the package's direct dependencies.
    pub wanted: Vec<MavenCoordinate>,
    /// The group and artifact of each transitive dependency to exclude.
    excluded: Vec<(String, String)>,
}

impl JarRoots {
    /// Parses lines of `group:artifact:version[:classifier]`, or of `!group:artifact` for a jar to
    /// leave out. `#` begins a comment.
    ///
    /// # Errors
    /// For the first malformed line, and for a file that lists no jar.
    pub fn parse(text: &str) -> Result<Self, JarLockError> {
        let mut roots = Self::default();
        for (index, content) in text.lines().enumerate() {
            let content = content.split('#').next().unwrap_or_default().trim();
            let line = index + 1;
            if let Some(name) = content.strip_prefix('!') {
                let jar = MavenCoordinate::parse(&format!("{name}:0")).map_err(|_| {
                    let why = format!("`{content}` must have the form !group:artifact");
                    JarLockError { line, why }
                })?;
                roots.excluded.push((jar.group, jar.artifact));
            } else if !content.is_empty() {
                let jar = MavenCoordinate::parse(content);
                roots
                    .wanted
                    .push(jar.map_err(|why| JarLockError { line, why })?);
            }
        }

        if roots.wanted.is_empty() {
            let why = "the file names no jars".to_owned();
            return Err(JarLockError { line: 1, why });
        }
        Ok(roots)
    }

    /// Runs `mvn` to download the jars and their runtime dependencies, and returns their lock file.
    ///
    /// # Errors
    /// When `mvn` is missing, or does not find a jar.
    pub async fn lock(&self) -> Result<JarLockFile, PackageError> {
        let work = tempfile::tempdir().map_err(PackageError::io(&std::env::temp_dir()))?;
        let pom = work.path().join("pom.xml");
        fs::write(&pom, self.render_pom()).map_err(PackageError::io(&pom))?;

        let maven = MavenClient {
            program: "mvn".into(),
            offline: false,
        };
        let mut lock = JarLockFile { jars: Vec::new() };
        let result = maven
            .run_maven(COPY_DEPENDENCIES_GOAL, &lock, work.path(), &|_| {})
            .await;
        result.map_err(|failure| failure.error)?;

        collect_jars(&work.path().join("jars"), &[], &mut lock.jars)?;
        // Parsing sorts the jars, and rejects duplicate file names.
        Ok(JarLockFile::parse(&lock.canonical_text())?)
    }

    /// Renders the `pom.xml`. Coordinates need no XML escaping, since parsing restricts their
    /// characters.
    fn render_pom(&self) -> String {
        let mut exclusions = String::new();
        for (group, artifact) in &self.excluded {
            let _ = write!(
                exclusions,
                "<exclusion><groupId>{group}</groupId><artifactId>{artifact}</artifactId></exclusion>"
            );
        }

        let mut dependencies = String::new();
        for jar in &self.wanted {
            let _ = writeln!(
                dependencies,
                "<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version>\
                 <classifier>{}</classifier><exclusions>{exclusions}</exclusions></dependency>",
                jar.group,
                jar.artifact,
                jar.version,
                jar.classifier.as_deref().unwrap_or_default()
            );
        }
        format!(
            "<project><modelVersion>4.0.0</modelVersion><groupId>sdtd</groupId>\
             <artifactId>package</artifactId><version>1</version><packaging>pom</packaging>\
             <properties><includeScope>runtime</includeScope><outputDirectory>jars</outputDirectory>\
             <mdep.useRepositoryLayout>true</mdep.useRepositoryLayout></properties>\
             <dependencies>\n{dependencies}</dependencies></project>\n"
        )
    }
}

/// Adds the jars below a folder that is laid out as a repository: `group/as/path/artifact/version/`.
/// `parents` are the names of the folders that lead to it.
fn collect_jars(
    folder: &Path,
    parents: &[String],
    jars: &mut Vec<LockedJar>,
) -> Result<(), PackageError> {
    for entry in fs::read_dir(folder).map_err(PackageError::io(folder))? {
        let path = entry.map_err(PackageError::io(folder))?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if path.is_dir() {
            collect_jars(&path, &[parents, &[name.into_owned()]].concat(), jars)?;
        } else if let (Some(stem), [group @ .., artifact, version]) =
            (name.strip_suffix(".jar"), parents)
        {
            let classifier = stem.strip_prefix(&format!("{artifact}-{version}-"));
            jars.push(LockedJar {
                coordinate: MavenCoordinate {
                    group: group.join("."),
                    artifact: artifact.clone(),
                    version: version.clone(),
                    classifier: classifier.map(str::to_owned),
                },
                sha256: FileChecksums::compute(&path)?.sha256,
            });
        }
    }
    Ok(())
}
