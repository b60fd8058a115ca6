//! The program of a node. Its code is in the library; see `quorate_node::cli`.

use std::process::ExitCode;

use mimalloc::MiMalloc;
use quorate_node::cli::Cli;

/// A request allocates many short-lived strings and lists on one thread and frees them on another.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    quorate_node::cli::run(Cli::from_command_line())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    /// Shared pages for large blocks would take 4 MiB for each size and thread.
    /// Blocks in a shared page follow each other without a gap, and
    /// those with pages of their own begin just after a multiple of 64 KiB.
    #[test]
    fn large_buffers_share_no_page_of_the_allocator() {
        let buffers = [(); 8].map(|()| Vec::<u8>::with_capacity(100 << 10));
        let offsets = buffers.each_ref().map(|buffer| buffer.as_ptr().addr() % (64 << 10));
        assert!(offsets.iter().all(|offset| *offset < 16 << 10), "mimalloc has large pages: {offsets:?}");
    }

    #[test]
    fn allocator_turns_huge_pages_off() {
        let are_off = rustix::thread::transparent_huge_pages_are_disabled().unwrap();
        assert!(are_off, "mimalloc was built without its feature no_thp");
    }
}
