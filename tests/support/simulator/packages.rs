//! A folder of tiny packages, one for each version of each service that has one, and one for a
//! patch that the catalog does not list.

use std::path::Path;

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::PackageSourceSpec;

/// Writes the packages. The same catalog always gives the same bytes.
pub fn write(folder: &Path, catalog: &Catalog) {
    std::fs::create_dir_all(folder).unwrap();
    for (name, service) in catalog.iter() {
        let Some(package) = &service.descriptor.package else {
            continue;
        };
        if package
            .sources
            .iter()
            .any(|source| matches!(source, PackageSourceSpec::Folder { .. }))
        {
            continue;
        }
        let unlisted = (name.as_str() == "kafka").then_some("3.9.0");
        let listed = service.descriptor.versions.keys().map(String::as_str);
        for version in listed.chain(unlisted) {
            let stem = format!("{name}-{version}");
            let text = format!("this is {stem}\n");
            let path = folder.join(format!("{stem}.tar"));
            std::fs::write(path, tar(&format!("{stem}/share/about"), &text)).unwrap();
        }
    }
}

/// Builds a tar archive that contains one file.
pub fn tar(path: &str, text: &str) -> Vec<u8> {
    let mut header = tar::Header::new_gnu();
    header.set_size(text.len() as u64);
    header.set_mode(0o644);
    header.set_mtime(0);
    let mut builder = tar::Builder::new(Vec::new());
    builder
        .append_data(&mut header, path, text.as_bytes())
        .unwrap();
    builder.into_inner().unwrap()
}
