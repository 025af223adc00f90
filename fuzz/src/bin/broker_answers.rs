//! A broker's responses.

#![no_main]

use std::alloc::{GlobalAlloc, Layout, System};
use std::ptr::null_mut;

use rustix::mm::{MapFlags, ProtFlags, mmap_anonymous, munmap};

/// The size from which memory is only reserved.
const HUGE: usize = 1 << 26;

/// kafka-protocol 0.18 allocates as many items as an array claims to have, which ends the process.
/// `SECURITY.md` names that fault. This allocator lets the fuzzer get past it, to look for others.
struct OvercommittingAllocator;

#[global_allocator]
static ALLOCATOR: OvercommittingAllocator = OvercommittingAllocator;

// SAFETY: a block is freed in the way in which it was allocated, since both go by its size, and
// pages are aligned for all types here.
unsafe impl GlobalAlloc for OvercommittingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if layout.size() < HUGE {
            return unsafe { System.alloc(layout) };
        }
        let access = ProtFlags::READ | ProtFlags::WRITE;
        let flags = MapFlags::PRIVATE | MapFlags::NORESERVE;
        let block = unsafe { mmap_anonymous(null_mut(), layout.size(), access, flags) };
        block.map_or(null_mut(), |block| block.cast())
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        if layout.size() < HUGE {
            unsafe { System.dealloc(block, layout) };
        } else if unsafe { munmap(block.cast(), layout.size()) }.is_err() {
            std::process::abort();
        }
    }
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    sdtd_kafka::fuzzing::decode_response(bytes);
});
