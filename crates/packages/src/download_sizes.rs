//! Finds out, before a download begins, which archives a package needs and how large they are.

use super::{LocalTool, PackageCache, PackageRequest, PackageSource};

impl PackageCache {
    /// Returns the file name and the size in bytes of each archive that [`Self::resolve`] would
    /// download first. It asks their servers, and leaves out those that don't tell a size.
    ///
    /// Maven, pip and Go know no sizes in advance, so the list is empty for their packages.
    pub async fn download_sizes(&self, request: &PackageRequest) -> Vec<(String, u64)> {
        let mut sizes = Vec::new();
        for archive in self.archives_to_download(request) {
            let (PackageSource::Archive { url, .. }, Some(name)) = (archive, archive.file_name())
            else {
                continue;
            };
            let addresses = [self.net.mirror.url_of(url), Some(url.clone())];
            for address in addresses.iter().flatten() {
                if let Some(size) = self.net.fetch_size(address).await {
                    sizes.push((name.to_owned(), size));
                    break;
                }
            }
        }
        sizes
    }

    fn archives_to_download<'a>(&self, request: &'a PackageRequest) -> Vec<&'a PackageSource> {
        if !self.may_use_network()
            || self.has_bundle_or_package(request)
            || self.find_cached(request).is_some()
        {
            return Vec::new();
        }

        let mut sources = self.sources_in_order(request).into_iter();
        let first = sources
            .find(|source| LocalTool::of_source(source).is_none_or(|tool| self.has_tool(tool)));
        let mut archives = match first {
            Some(archive @ PackageSource::Archive { .. }) => vec![archive],
            Some(PackageSource::Parts { parts, .. }) => {
                parts.iter().map(|part| &part.archive).collect()
            }
            _ => Vec::new(),
        };
        archives.retain(|archive| {
            self.user_copy_of(archive).is_none() && self.cached_from(request, archive).is_none()
        });
        archives
    }
}
