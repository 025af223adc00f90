//! Checks that a host can run the native code in a package that it is about to get.
//!
//! 1. Code for the host's architecture must fit the host's page size, which is 16 KiB on a
//!    Raspberry Pi 5.
//! 2. Many packages have code for several architectures, or optional code for one. So code for
//!    another architecture only counts if the package, or its jar, has none for the host's.

use sdtd_catalog::Catalog;
use sdtd_facts::HostFacts;
use sdtd_inventory::Service;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::{CpuArchitecture, HostName};
use sdtd_packages::NativeFile;

use crate::packages::package_request;

use super::{CheckKind, HostCheck};

/// What a package contains, which decides whether its native code is essential.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PackageContent {
    /// A service whose package is the same for all architectures. Its native code is optional.
    PortableService,
    /// A service that has a package for each architecture.
    NativeService,
    /// Libraries that the user has chosen, which may have a fallback for their native code.
    Libraries,
    /// The user's own files.
    UserFiles,
}

impl PackageContent {
    /// Classifies a service's own package, by whether the catalog has one for each architecture.
    #[must_use]
    pub fn of_service(catalog: &Catalog, service: &Service) -> Self {
        let sources = |arch: CpuArchitecture| {
            let request = package_request(catalog, service, arch);
            request.ok().map(|request| request.sources)
        };
        if sources(CpuArchitecture::X86_64) == sources(CpuArchitecture::Aarch64) {
            Self::PortableService
        } else {
            Self::NativeService
        }
    }
}

/// Checks a package's native files against a host. `service` names the package's service or app.
/// Returns nothing if all files fit.
#[must_use]
pub fn native_code_checks(
    (host, facts): (&HostName, &HostFacts),
    service: &str,
    content: PackageContent,
    files: &[NativeFile],
) -> Vec<HostCheck> {
    let arch = facts.arch;
    let report = |file: &NativeFile, problem: String| {
        let outer_path = file.jar.as_ref().unwrap_or(&file.path);
        // An app's package has the user's folder as `code/`.
        let users_path = outer_path.strip_prefix("code/");
        let outer_path = users_path.unwrap_or(outer_path);
        let place = match &file.jar {
            Some(_) => format!("`{}` in `{outer_path}`", file.path),
            None => format!("`{outer_path}`"),
        };
        let found = format!("{service} has {place}, which is built for {problem}");
        HostCheck::pass(CheckKind::NativeCode, host, found)
    };
    let mut checks = Vec::new();

    let needs_smaller_pages =
        |file: &&NativeFile| file.arch == arch && file.max_page_size < facts.page_size;
    if let Some(file) = files.iter().find(needs_smaller_pages) {
        let (has, wanted) = (file.max_page_size / 1024, facts.page_size / 1024);
        let problem = format!("memory pages of {has} KiB; this host's have {wanted} KiB");
        let help = "use another version of it, or a kernel with pages of 4 KiB: on a Raspberry Pi 5, \
                    add `kernel=kernel8.img` to /boot/firmware/config.txt and reboot";
        checks.push(report(file, problem).fail(ErrorCode::WrongArchitecture, help));
    }

    let has_no_variant_for_host = |file: &&NativeFile| {
        let mut variants = files.iter().filter(|other| are_variants(file, other));
        variants.all(|other| other.arch != arch)
    };
    let foreign_files = files.iter().filter(has_no_variant_for_host);
    // A file outside of jars weighs more, so it is the one to report.
    let Some(file) = foreign_files.min_by_key(|file| file.jar.is_some()) else {
        return checks;
    };
    let check = report(file, format!("{}; this host is {arch}", file.arch));
    let code = ErrorCode::WrongArchitecture;
    checks.extend(match (content, &file.jar) {
        (PackageContent::NativeService, None) => {
            Some(check.fail(code, format!("use its package for {arch}")))
        }
        (PackageContent::UserFiles, None) => {
            let help = format!("build it for {arch}, or leave it out with `exclude:`");
            Some(check.fail(code, help))
        }
        (PackageContent::UserFiles | PackageContent::Libraries, _) => {
            let help = format!("if that code is needed, use a version with code for {arch}");
            Some(check.warn(code, help))
        }
        (PackageContent::NativeService | PackageContent::PortableService, _) => None,
    });
    checks
}

/// Whether two files may be the same code for different architectures: both are outside of jars, in
/// one jar, or in jars that differ only in Maven's classifier, as Netty's do.
fn are_variants(a: &NativeFile, b: &NativeFile) -> bool {
    let [a, b] = [a, b].map(|file| file.jar.as_ref().and_then(|jar| jar.split("-linux").next()));
    a == b
}

#[cfg(test)]
mod tests {
    use CpuArchitecture::{Aarch64, X86_64};
    use PackageContent::{Libraries, NativeService, PortableService, UserFiles};

    use super::*;
    use crate::check::CheckVerdict::{self, Fail, Warn};

    fn file(jar: Option<&str>, arch: CpuArchitecture, max_page_size: u64) -> NativeFile {
        NativeFile {
            path: "a.so".to_owned(),
            jar: jar.map(str::to_owned),
            arch,
            max_page_size,
        }
    }

    fn verdicts(
        page_size: u64,
        content: PackageContent,
        files: &[NativeFile],
    ) -> Vec<CheckVerdict> {
        let facts = HostFacts {
            page_size,
            ..HostFacts::bare("pi1", Aarch64, 1024)
        };
        let checks = native_code_checks((&"pi1".parse().unwrap(), &facts), "web", content, files);
        checks.iter().map(|check| check.verdict).collect()
    }

    #[test]
    fn only_code_for_the_hosts_architecture_must_fit_its_pages() {
        for jar in [None, Some("a.jar")] {
            let small_pages = [file(jar, Aarch64, 4096)];
            assert_eq!(verdicts(4096, PortableService, &small_pages), []);
            assert_eq!(verdicts(16384, PortableService, &small_pages), [Fail]);
            let variants = [file(jar, X86_64, 4096), file(jar, Aarch64, 16384)];
            assert_eq!(verdicts(16384, UserFiles, &variants), []);
        }
    }

    #[test]
    fn foreign_code_is_refused_only_where_it_is_essential() {
        let loose = [file(None, X86_64, 4096)];
        assert_eq!(verdicts(4096, NativeService, &loose), [Fail]);
        assert_eq!(verdicts(4096, UserFiles, &loose), [Fail]);
        assert_eq!(verdicts(4096, Libraries, &loose), [Warn]);
        assert_eq!(verdicts(4096, PortableService, &loose), []);

        let in_jar = [file(Some("a.jar"), X86_64, 4096), file(None, Aarch64, 4096)];
        assert_eq!(verdicts(4096, UserFiles, &in_jar), [Warn]);
        assert_eq!(verdicts(4096, NativeService, &in_jar), []);

        let jar_for_each = [
            file(Some("epoll-4-linux-x86_64.jar"), X86_64, 4096),
            file(Some("epoll-4-linux-aarch_64.jar"), Aarch64, 4096),
        ];
        assert_eq!(verdicts(4096, Libraries, &jar_for_each), []);
    }
}
