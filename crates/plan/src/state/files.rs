//! The files in which each host keeps the cluster's state, beside its record and its ledger.

use sdtd_facts::HostFacts;
use sdtd_plan_model::Step;

use crate::hosts::paths::HostPaths;

/// The content of a file in a host's state folder.
pub trait StateFile: Sized {
    /// The file's name, which is stored. The hosts are asked for it once `facts_requests.rs` lists it.
    const NAME: &str;
    /// The file's permissions. A dashboard on a host reads as any user.
    const MODE: &str = "0644";

    /// Parses the file; `None` if it is damaged. This is its gate, so it validates each value.
    fn parse(text: &str) -> Option<Self>;

    /// Returns the text of the file.
    fn to_text(&self) -> String;

    /// Returns the path of the file on a host.
    #[must_use]
    fn path(paths: &HostPaths) -> String {
        format!("{}/{}", paths.state_folder(), Self::NAME)
    }

    /// Returns the text that a host has; `None` if the file is missing.
    #[must_use]
    fn text_on<'a>(paths: &HostPaths, facts: &'a HostFacts) -> Option<&'a str> {
        Some(&facts.files.get(&Self::path(paths))?.text)
    }

    /// Returns what a host claims; `None` if the file is missing or damaged.
    #[must_use]
    fn read(paths: &HostPaths, facts: &HostFacts) -> Option<Self> {
        Self::parse(Self::text_on(paths, facts)?)
    }

    /// Returns the step that gives a host this content, whatever it has; `None` removes the file.
    #[must_use]
    fn write_step(paths: &HostPaths, content: Option<&Self>) -> Step {
        match content {
            None => Step::remove(Self::path(paths)),
            Some(content) => Step::File {
                path: Self::path(paths),
                // A garbled text matches any content.
                before: Some("\0".to_owned()),
                after: content.to_text(),
                owner: paths.system_file_owner(),
                mode: Self::MODE.to_owned(),
                is_internal: true,
            },
        }
    }
}
