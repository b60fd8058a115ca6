//! Small file systems, in memory or on a loop device (e2fsprogs, python3).

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

/// A file system that is mounted for one test.
pub struct TestFileSystem(pub PathBuf);

impl TestFileSystem {
    /// A file system of this size in memory.
    pub fn in_memory(at: &Path, mebibytes: u32) -> Self {
        fs::create_dir_all(at).unwrap();
        run(Command::new("mount").args(["-t", "tmpfs", "-o", &format!("size={mebibytes}m"), "tmpfs"]).arg(at));
        Self(at.to_owned())
    }

    /// An ext4 file system on a loop device over `image`.
    pub fn ext4(at: &Path, image: &Path, mebibytes: u64) -> Self {
        fs::create_dir_all(at).unwrap();
        File::create(image).unwrap().set_len(mebibytes << 20).unwrap();
        // Otherwise the kernel would write these tables later, in the background.
        run(Command::new("mkfs.ext4").args(["-q", "-E", "lazy_itable_init=0"]).arg(image));
        run(Command::new("mount").args(["-o", "loop"]).arg(image).arg(at));
        Self(at.to_owned())
    }

    /// The bytes that were written to its loop device, including the journal.
    pub fn written_bytes(&self) -> u64 {
        let device = rustix::fs::stat(&self.0).unwrap().st_dev;
        let path = format!("/sys/dev/block/{}:{}/stat", rustix::fs::major(device), rustix::fs::minor(device));
        // The seventh field counts the written sectors.
        512 * fs::read_to_string(path).unwrap().split_whitespace().nth(6).unwrap().parse::<u64>().unwrap()
    }

    fn filler(&self) -> PathBuf {
        self.0.join("filler")
    }

    /// Uses up all free space, to the last byte.
    pub fn fill(&self) {
        let mut file = File::options().create(true).append(true).open(self.filler()).unwrap();
        for size in [1 << 20, 4096, 64, 1] {
            let piece = vec![0x5a; size];
            loop {
                match file.write(&piece) {
                    Ok(written) => assert!(written > 0),
                    Err(error) if error.kind() == ErrorKind::StorageFull => break,
                    Err(error) => panic!("{error}"),
                }
            }
        }
    }

    pub fn free_space(&self) {
        fs::remove_file(self.filler()).unwrap();
    }

    /// Makes every further access fail, as if the device were gone (`FS_IOC_SHUTDOWN`).
    pub fn fail(&self) {
        let shut_down = "import fcntl, os, struct, sys; \
                         fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587d, struct.pack('I', 2))";
        run(Command::new("python3").args(["-c", shut_down]).arg(&self.0));
    }
}

impl Drop for TestFileSystem {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

fn run(command: &mut Command) {
    let status = command.status().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(status.success(), "{command:?} (is this root?): {status}");
}
