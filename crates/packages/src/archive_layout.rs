//! Detects an archive's format, and how many leading path components to strip when unpacking it.
//!
//! The whole file is read, so that a truncated archive is detected here and not on a host.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::{Component, Path, PathBuf};

use flate2::read::MultiGzDecoder;

use super::{ArchiveFormat, PackageError};

/// Top-level directories that are part of a program's tree, and are never stripped as a wrapper.
const TREE_FOLDERS: [&str; 6] = ["bin", "conf", "etc", "lib", "libs", "share"];

/// Why an archive can't be installed. The message continues a sentence that starts with its path.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// The file has the named format instead of tar.
    #[error("is {0}; use a .tar or .tar.gz file")]
    UnsupportedFormat(&'static str),
    /// The end-of-archive marker is missing.
    #[error("is damaged or incomplete: its end is missing")]
    Truncated,
    /// Decompression or parsing failed.
    #[error("is damaged or incomplete: {0}")]
    Corrupt(#[from] io::Error),
    /// An archive that was accepted earlier can no longer be read.
    #[error(transparent)]
    Unreadable(io::Error),
    /// An entry has an absolute path, or one with `..`.
    #[error("has an entry outside its own folder: {}", .0.display())]
    PathTraversal(PathBuf),
    /// No single `--strip-components` fits all entries.
    #[error("has entries with and without a leading `./`")]
    MixedPrefixes,
    /// The archive has no entries.
    #[error("is empty")]
    Empty,
}

/// Detects an archive's format, and how many leading path components to drop.
pub(crate) fn detect_layout(path: &Path) -> Result<(ArchiveFormat, usize), PackageError> {
    let wrong = |source| PackageError::Layout {
        path: path.into(),
        source,
    };

    let mut file = File::open(path).map_err(PackageError::io(path))?;
    let mut head = Vec::new();
    file.by_ref()
        .take(512)
        .read_to_end(&mut head)
        .map_err(PackageError::io(path))?;
    file.rewind().map_err(PackageError::io(path))?;

    let format = detect_format(&head).map_err(wrong)?;
    let file = BufReader::with_capacity(128 * 1024, file);
    let strip = match format {
        ArchiveFormat::Tar => check_tar_end(path).and_then(|()| count_components_to_strip(file)),
        ArchiveFormat::TarGz => count_components_to_strip(MultiGzDecoder::new(file)),
    };
    Ok((format, strip.map_err(wrong)?))
}

/// Detects the format from the magic bytes in `head`. The error names a known unsupported format.
fn detect_format(head: &[u8]) -> Result<ArchiveFormat, ArchiveError> {
    let other = match head {
        [0x1f, 0x8b, ..] => return Ok(ArchiveFormat::TarGz),
        _ if head.get(257..262) == Some(b"ustar") => return Ok(ArchiveFormat::Tar),
        [b'P', b'K', ..] => "a zip file",
        [0xfd, b'7', b'z', ..] => "an xz file",
        [b'B', b'Z', b'h', ..] => "a bzip2 file",
        [0x28, 0xb5, 0x2f, 0xfd, ..] => "a zstd file",
        [] => "empty",
        _ => "not an archive",
    };
    Err(ArchiveError::UnsupportedFormat(other))
}

/// Fails if a tar file lacks its end-of-archive block: it may be truncated between two entries.
fn check_tar_end(path: &Path) -> Result<(), ArchiveError> {
    let mut last = [1; 512];
    let mut file = File::open(path)?;
    file.seek(SeekFrom::End(-512))?;
    file.read_exact(&mut last)?;
    if last != [0; 512] {
        return Err(ArchiveError::Truncated);
    }
    Ok(())
}

/// Counts the leading path components to drop: `./`, and a single top folder, unless that belongs
/// to the program as `bin` does.
///
/// Fails if the archive is damaged, or has paths that escape its root.
fn count_components_to_strip(reader: impl Read) -> Result<usize, ArchiveError> {
    let mut archive = tar::Archive::new(reader);
    let mut tops = BTreeSet::new();
    let mut has_dotted_names = false;
    let mut has_plain_names = false;
    let mut has_file_at_top = false;

    for entry in archive.entries()? {
        let entry = entry?;
        let name = entry.path()?.into_owned();

        // Ignore git's pax global header and macOS's `._*` metadata files.
        let is_extra = entry.header().entry_type().is_pax_global_extensions();
        let file = name.file_name().unwrap_or_default().as_encoded_bytes();
        if is_extra || file.starts_with(b"._") {
            continue;
        }

        // tar counts a leading `./` as a component, so no single count fits an archive that mixes
        // both forms.
        match name.as_os_str().as_encoded_bytes() {
            b"." | b"./" => continue,
            [b'.', b'/', ..] => has_dotted_names = true,
            _ => has_plain_names = true,
        }

        let mut parts = name.components().filter(|part| *part != Component::CurDir);
        if parts
            .clone()
            .any(|part| !matches!(part, Component::Normal(_)))
        {
            return Err(ArchiveError::PathTraversal(name));
        }
        let Some(top) = parts.next() else { continue };
        tops.insert(top.as_os_str().to_owned());
        has_file_at_top |= parts.next().is_none() && !entry.header().entry_type().is_dir();
    }

    // Read to the end, since gzip's checksum follows the last entry.
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    if has_dotted_names && has_plain_names {
        return Err(ArchiveError::MixedPrefixes);
    }

    let wrapped = match tops.iter().collect::<Vec<_>>()[..] {
        [] => return Err(ArchiveError::Empty),
        [top] => !has_file_at_top && !TREE_FOLDERS.iter().any(|name| top.as_os_str() == *name),
        _ => false,
    };
    Ok(usize::from(has_dotted_names) + usize::from(wrapped))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::support::{gzip, tar};
    use std::fs;

    fn strip_of(names: &[&str]) -> Result<usize, String> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("x.tar");
        fs::write(&path, tar(names)).unwrap();
        detect_layout(&path)
            .map(|(_, strip)| strip)
            .map_err(|e| e.to_string())
    }

    #[test]
    fn leading_components_to_strip_are_detected() {
        assert_eq!(
            strip_of(&["mill_2.13-3.9.1/libs/a.jar", "mill_2.13-3.9.1/NOTICE"]),
            Ok(1)
        );
        assert_eq!(strip_of(&["libs/a.jar", "bin/x.sh"]), Ok(0));
        assert_eq!(strip_of(&["lib/a.jar", "lib/b.jar"]), Ok(0));
        assert_eq!(strip_of(&["tool"]), Ok(0));
        assert_eq!(strip_of(&["./mill/libs/a.jar", "./mill/NOTICE"]), Ok(2));
        assert_eq!(strip_of(&["./lib/a.jar", "./bin/x"]), Ok(1));
        assert!(
            strip_of(&["./lib/a.jar", "bin/x"])
                .unwrap_err()
                .contains("leading `./`")
        );
        assert!(strip_of(&[]).is_err());
    }

    #[test]
    fn git_and_macos_metadata_entries_are_ignored() {
        let names = ["._mill", "mill/libs/a.jar", "mill/._NOTICE", "mill/NOTICE"];
        assert_eq!(strip_of(&names), Ok(1));
        let mut bytes = tar(&["pax_global_header"]);
        bytes.truncate(2 * 512);
        let header = tar::Header::from_byte_slice(&bytes[..512]);
        let mut header = header.clone();
        header.set_entry_type(tar::EntryType::XGlobalHeader);
        header.set_size(26);
        header.set_cksum();
        bytes[..512].copy_from_slice(header.as_bytes());
        bytes[512..].fill(0);
        bytes[512..538].copy_from_slice(b"26 comment=0123456789abcd\n");
        bytes.extend(tar(&["mill/libs/a.jar", "mill/NOTICE"]));
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("x.tgz");
        fs::write(&path, gzip(&bytes)).unwrap();
        assert_eq!(detect_layout(&path).unwrap(), (ArchiveFormat::TarGz, 1));
    }

    #[test]
    fn unsupported_or_truncated_archive_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let why = |bytes: &[u8]| {
            let path = dir.path().join("x");
            fs::write(&path, bytes).unwrap();
            detect_layout(&path)
                .map(|(format, _)| format)
                .map_err(|e| e.to_string())
        };
        let whole = gzip(&tar(&["mill/libs/a.jar"]));
        assert_eq!(why(&whole), Ok(ArchiveFormat::TarGz));
        assert!(
            why(&whole[..whole.len() - 9])
                .unwrap_err()
                .contains("incomplete")
        );
        assert!(why(b"PK\x03\x04").unwrap_err().contains("a zip file"));
        assert!(why(b"").unwrap_err().contains("empty"));
        let long = tar(&["mill/libs/a.jar", "mill/libs/b.jar"]);
        assert!(
            why(&long[..1536])
                .unwrap_err()
                .contains("its end is missing")
        );
        assert!(why(&long[..1600]).unwrap_err().contains("incomplete"));
    }
}
