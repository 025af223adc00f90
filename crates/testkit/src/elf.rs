//! ELF files for other architectures, which tests can't compile.

/// Returns the headers of a shared library for aarch64, as a linker lays it out for pages of
/// `page_size` bytes: a segment of code, and a segment of data that begins one page later.
#[must_use]
pub fn aarch64_library(page_size: u64) -> Vec<u8> {
    const ET_DYN: u16 = 3;
    const EM_AARCH64: u16 = 183;
    const PT_LOAD: u32 = 1;
    let (header_size, segment_header_size) = (64_u16, 56_u16);

    let mut file = b"\x7fELF\x02\x01\x01".to_vec();
    file.resize(16, 0);
    file.extend([ET_DYN, EM_AARCH64, 1, 0].map(u16::to_le_bytes).concat());
    file.extend(
        [0, u64::from(header_size), 0]
            .map(u64::to_le_bytes)
            .concat(),
    );
    let sizes_and_counts = [0, 0, header_size, segment_header_size, 2, 0, 0, 0];
    file.extend(sizes_and_counts.map(u16::to_le_bytes).concat());

    let size = 0x800;
    for (permissions, offset, address) in [(5, 0, 0), (6, size, page_size + size)] {
        file.extend([PT_LOAD, permissions].map(u32::to_le_bytes).concat());
        let fields = [offset, address, address, size, size, page_size];
        file.extend(fields.map(u64::to_le_bytes).concat());
    }
    file
}
