//! Finds the native code in a package: its ELF programs and libraries, also those inside its jars.
//!
//! Only ELF headers are read. An allocator that was compiled for one page size, as jemalloc is, can't
//! be recognized by them.

use std::fs;
use std::io::{self, BufReader, Read, Seek};
use std::path::Path;

use object::read::elf::{FileHeader, ProgramHeader as _};
use object::{Endianness, elf};
use serde::{Deserialize, Serialize};
use tracing::debug;

use super::cache_files::run_blocking;
use super::{ArchiveError, ArchiveFormat, CpuArchitecture, PackageCache, PackageError};

/// The smallest page size of Linux on the supported architectures, in bytes.
pub const MIN_PAGE_SIZE: u64 = 4096;
/// The largest page size of Linux on the supported architectures, in bytes.
const MAX_PAGE_SIZE: u64 = 64 * 1024;
/// Larger jars are copied to a temporary file, since a zip file is read from its end.
const MAX_JAR_IN_MEMORY: usize = 8 << 20;
/// Linkers put the program headers within this many bytes. `patchelf` may move them to the end.
const USUAL_HEADER_BYTES: u64 = 4096;

/// A program or shared library for Linux in a package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeFile {
    /// The file's path in the package's archive, or in its jar.
    pub path: String,
    /// The path of the jar that contains the file, if any.
    pub jar: Option<String>,
    /// The architecture that the file was built for.
    pub arch: CpuArchitecture,
    /// The largest page size, in bytes, with which the kernel can map the file's segments.
    pub max_page_size: u64,
}

impl PackageCache {
    /// Lists the native code for supported architectures in an archive. The list is cached by the
    /// archive's SHA-256.
    ///
    /// # Errors
    /// [`PackageError::Io`] if the archive can't be opened, [`PackageError::Layout`] if it is
    /// damaged.
    pub async fn list_native_files(
        &self,
        archive: &Path,
        sha256: &str,
        format: ArchiveFormat,
    ) -> Result<Vec<NativeFile>, PackageError> {
        let folder = self.cache.join("native-code");
        let saved = folder.join(format!("{sha256}.json"));
        let archive = archive.to_owned();
        run_blocking(move || {
            // A list that was cut short is no valid JSON, and is made again.
            if let Ok(files) = serde_json::from_slice(&fs::read(&saved).unwrap_or_default()) {
                return Ok(files);
            }
            let files = scan_archive(&archive, format)?;
            let save = || fs::write(&saved, serde_json::to_vec(&files)?);
            if let Err(error) = fs::create_dir_all(folder).and_then(|()| save()) {
                debug!(?saved, %error, "could not save a list of native code");
            }
            Ok(files)
        })
        .await
    }
}

fn scan_archive(path: &Path, format: ArchiveFormat) -> Result<Vec<NativeFile>, PackageError> {
    let tar = format
        .open_tar_stream(path)
        .map_err(PackageError::io(path))?;
    scan_tar(tar).map_err(|error| PackageError::Layout {
        path: path.to_owned(),
        source: ArchiveError::Unreadable(error),
    })
}

fn scan_tar(reader: impl Read) -> io::Result<Vec<NativeFile>> {
    let mut files = Vec::new();
    for entry in tar::Archive::new(reader).entries()? {
        let mut entry = entry?;
        let path = entry.path()?.to_string_lossy().into_owned();
        if !path.ends_with(".jar") {
            files.extend(read_native_file(&path, entry)?);
            continue;
        }

        let mut jar = tempfile::spooled_tempfile(MAX_JAR_IN_MEMORY);
        io::copy(&mut entry, &mut jar)?;
        match scan_jar(&path, BufReader::new(jar)) {
            Ok(found) => files.extend(found),
            // Java reports such a jar itself, if it ever needs it.
            Err(error) => debug!(path, %error, "could not search a jar for native code"),
        }
    }
    Ok(files)
}

fn scan_jar(jar_path: &str, jar: impl Read + Seek) -> io::Result<Vec<NativeFile>> {
    let mut jar = zip::ZipArchive::new(jar)?;
    let mut files = Vec::new();
    for index in 0..jar.len() {
        let name = jar.name_for_index(index).transpose()?;
        let name = name.filter(|name| name.ends_with(".so") || name.contains(".so."));
        let Some(name) = name.map(String::from) else {
            continue;
        };
        let file = read_native_file(&name, jar.by_index(index)?)?;
        files.extend(file.map(|file| NativeFile {
            jar: Some(jar_path.to_owned()),
            ..file
        }));
    }
    Ok(files)
}

/// Returns `None` unless the content is a program or library for Linux on a supported architecture.
fn read_native_file(path: &str, mut content: impl Read) -> io::Result<Option<NativeFile>> {
    // Jars and npm packages often have variants for Android, whose headers look like Linux's.
    if path.to_ascii_lowercase().contains("android") {
        return Ok(None);
    }
    let mut bytes = Vec::new();
    let mut header = content.by_ref().take(USUAL_HEADER_BYTES);
    header.read_to_end(&mut bytes)?;
    if !bytes.starts_with(&elf::ELFMAG) {
        return Ok(None);
    }

    let parse = |bytes: &[u8]| {
        parse_elf::<elf::FileHeader64<Endianness>>(path, bytes)
            .or_else(|_| parse_elf::<elf::FileHeader32<Endianness>>(path, bytes))
    };
    if let Ok(file) = parse(&bytes) {
        return Ok(file);
    }
    content.read_to_end(&mut bytes)?;
    Ok(parse(&bytes).unwrap_or_else(|error| {
        debug!(path, %error, "an ELF file is damaged");
        None
    }))
}

fn parse_elf<Header: FileHeader<Endian = Endianness>>(
    path: &str,
    bytes: &[u8],
) -> object::Result<Option<NativeFile>> {
    let header = Header::parse(bytes)?;
    let endian = header.endian()?;
    let arch = match header.e_machine(endian) {
        elf::EM_X86_64 => CpuArchitecture::X86_64,
        elf::EM_AARCH64 => CpuArchitecture::Aarch64,
        // Without this flag it is code for the soft-float ABI, or a microcontroller's firmware.
        elf::EM_ARM if header.e_flags(endian).0 & elf::EF_ARM_ABI_FLOAT_HARD != 0 => {
            CpuArchitecture::Armhf
        }
        _ => return Ok(None),
    };

    let headers = header.program_headers(endian, bytes)?.iter();
    let segments: Vec<Segment> = headers
        .filter(|segment| segment.p_type(endian) == elf::PT_LOAD)
        .map(|segment| Segment {
            offset: segment.p_offset(endian).into(),
            address: segment.p_vaddr(endian).into(),
            size: segment.p_memsz(endian).into(),
            alignment: segment.p_align(endian).into(),
        })
        .collect();
    let is_for_linux = [elf::ELFOSABI_NONE, elf::ELFOSABI_LINUX].contains(&header.e_ident().os_abi);
    Ok((is_for_linux && !segments.is_empty()).then(|| NativeFile {
        path: path.to_owned(),
        jar: None,
        arch,
        max_page_size: max_page_size(&segments),
    }))
}

/// A loadable segment (`PT_LOAD`). All values are in bytes.
struct Segment {
    offset: u64,
    address: u64,
    size: u64,
    alignment: u64,
}

/// Returns the largest page size with which the segments can be mapped.
///
/// A declared alignment is sufficient, but not necessary: since version 2.35, glibc only requires
/// that address and offset are congruent modulo the page size. Segments must not share a page
/// either, because a page has one set of permissions.
fn max_page_size(segments: &[Segment]) -> u64 {
    let fits = |page: &u64| {
        let is_congruent = |segment: &Segment| segment.address % page == segment.offset % page;
        let has_own_pages = |pair: &[Segment]| {
            let end = pair[0].address.saturating_add(pair[0].size);
            end.div_ceil(*page) <= pair[1].address / page
        };
        segments.iter().all(is_congruent)
            && (segments.iter().all(|segment| segment.alignment >= *page)
                || segments.windows(2).all(has_own_pages))
    };
    let mut sizes = [MAX_PAGE_SIZE, 16 * 1024].into_iter();
    sizes.find(fits).unwrap_or(MIN_PAGE_SIZE)
}

#[cfg(test)]
mod tests {
    use std::io::{Cursor, Write as _};

    use sdtd_testkit::aarch64_library;

    use super::*;

    fn scan(files: &[(&str, &[u8])]) -> Vec<NativeFile> {
        let mut tar = tar::Builder::new(Vec::new());
        for (path, content) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(content.len() as u64);
            tar.append_data(&mut header, path, *content).unwrap();
        }
        scan_tar(&tar.into_inner().unwrap()[..]).unwrap()
    }

    #[test]
    fn libraries_are_found_by_content_and_inside_jars() {
        let library = aarch64_library(4096);
        let mut jar = zip::ZipWriter::new(Cursor::new(Vec::new()));
        for name in ["linux/libz.so.1", "android-aarch64/libz.so"] {
            let options = zip::write::SimpleFileOptions::default();
            jar.start_file(name, options).unwrap();
            jar.write_all(&library).unwrap();
        }
        let jar = jar.finish().unwrap().into_inner();

        let found = scan(&[
            ("bin/server", &aarch64_library(65536)),
            ("lib/z.jar", &jar),
            ("lib/damaged.jar", b"PK"),
            ("lib/truncated.so", &library[..70]),
            ("lib/text.so", b"INPUT(libz.so.1)"),
        ]);
        let file = |path: &str, jar: Option<&str>, max_page_size| NativeFile {
            path: path.to_owned(),
            jar: jar.map(str::to_owned),
            arch: CpuArchitecture::Aarch64,
            max_page_size,
        };
        let expected = [
            file("bin/server", None, 65536),
            file("linux/libz.so.1", Some("lib/z.jar"), 4096),
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn program_headers_at_the_end_of_a_file_are_found() {
        let mut library = aarch64_library(16384);
        let headers = library.split_off(64);
        library[32..40].copy_from_slice(&10_000_u64.to_le_bytes());
        library.resize(10_000, 0);
        library.extend(headers);
        assert_eq!(scan(&[("a.so", &library)])[0].max_page_size, 16384);
    }

    #[test]
    fn page_size_follows_from_the_layout_if_the_alignment_is_small() {
        let with_data_at = |offset, address| {
            let segment = |offset, address| Segment {
                offset,
                address,
                size: 0x800,
                alignment: 4096,
            };
            max_page_size(&[segment(0, 0), segment(offset, address)])
        };
        assert_eq!(with_data_at(0x1000, 0x11000), 65536);
        assert_eq!(with_data_at(0x1000, 0x5000), 16384);
        assert_eq!(with_data_at(0x1000, 0x12000), 4096, "not congruent");
        assert_eq!(with_data_at(0x1000, 0x1000), 4096, "a shared page");
    }
}
