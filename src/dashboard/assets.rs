//! The files in `web/`: templates, translations, scripts and styles. They are part of the binary.

use include_dir::{Dir, include_dir};

use sdtd_model::digest::sha256_hex;

/// The files that make up the page's one script, in order.
pub(super) const SCRIPTS: &[&str] = &[
    "vendor/uplot-1.6.32.min.js",
    "vendor/idiomorph-0.8.0.min.js",
    "dashboard.js",
];
/// The files that make up the page's one style sheet, in order.
pub(super) const STYLES: &[&str] = &["vendor/uplot-1.6.32.min.css", "dashboard.css"];

/// The dashboard's files from `web/`, embedded in the binary.
pub(super) static WEB_FILES: Dir = include_dir!("$CARGO_MANIFEST_DIR/src/dashboard/web");

/// Returns the text of a file of `web/` that is embedded in the binary; `None` if there is none.
pub(super) fn read_web_file(path: &str) -> Option<String> {
    Some(WEB_FILES.get_file(path)?.contents_utf8()?.to_owned())
}

/// Joins the texts of embedded files of `web/` with line breaks; skips those that do not exist.
pub(super) fn join_web_files(paths: &[&str]) -> String {
    let texts: Vec<String> = paths
        .iter()
        .filter_map(|path| read_web_file(path))
        .collect();
    texts.join("\n")
}

/// Returns a short hash of the embedded scripts and styles, which versions their URLs so that
/// browsers may cache them.
pub(super) fn compute_assets_version() -> String {
    sha256_hex(&(join_web_files(SCRIPTS) + &join_web_files(STYLES)))[..12].to_owned()
}
