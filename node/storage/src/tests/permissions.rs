//! Who may read a data folder, and which rights a node needs around it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, Permissions};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;

use super::scratch;
use super::workload::life_of_a_node;
use crate::{Disk, Identity, create_private_folder, write_addresses};

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().mode() & 0o7777
}

/// The modes of `path` and of everything below it.
fn modes(path: &Path) -> BTreeSet<u32> {
    let below = fs::read_dir(path).into_iter().flatten().flat_map(|entry| modes(&entry.unwrap().path()));
    below.chain([mode(path)]).collect()
}

#[test]
fn new_files_are_private_unless_their_folder_passes_its_group_on() {
    for (volume, expected) in
        [(0o755, [0o600, 0o700]), (0o1777, [0o600, 0o700]), (0o2777, [0o660, 0o2770]), (0o2750, [0o640, 0o2750])]
    {
        let root = scratch();
        // On macOS it has the group of its parent, and only members of that may set the bit.
        chown(root.path(), None, Some(rustix::process::getegid().as_raw())).unwrap();
        set_mode(root.path(), volume);
        life_of_a_node(root.path());
        write_addresses(&root.path().join("data/node"), BTreeMap::new()).unwrap();
        assert_eq!(modes(&root.path().join("data")), expected.into(), "in a folder with {volume:o}");
    }
}

#[test]
fn existing_folders_and_files_keep_their_modes() {
    let root = scratch();
    drop(Disk::open(root.path()).unwrap());
    let earlier = [("", 0o755), ("log", 0o755), ("LOCK", 0o644), ("log/flushed", 0o644)];
    for (name, mode) in earlier {
        set_mode(&root.path().join(name), mode);
    }
    drop(Disk::open(root.path()).unwrap());
    assert_eq!(earlier.map(|(name, _)| (name, mode(&root.path().join(name)))), earlier);
}

#[test]
fn folder_is_created_however_its_path_is_spelled() {
    let root = scratch();
    for path in ["a/b/", "c/./d/.", "e/../f"].map(|path| root.path().join(path)) {
        create_private_folder(&path).unwrap();
        assert_eq!(mode(&path), 0o700);
    }
}

const GROUP: u32 = 60_000;

/// Root may do everything, so it runs `work` as this user of [`GROUP`]. Anybody else remains who they are.
fn as_user(user: u32, work: impl FnOnce() + Send) {
    let changed = || {
        // Only on Linux can one thread have another user.
        #[cfg(target_os = "linux")]
        if rustix::process::geteuid().is_root() {
            rustix::thread::set_thread_gid(rustix::process::Gid::from_raw(GROUP)).unwrap();
            rustix::thread::set_thread_uid(rustix::process::Uid::from_raw(user)).unwrap();
        }
        work();
    };
    std::thread::scope(|scope| assert!(scope.spawn(changed).join().is_ok(), "as user {user} of group {GROUP}"));
}

#[test]
fn node_starts_below_a_folder_that_it_cannot_list() {
    let root = scratch();
    let folder = root.path().join("data");
    // First it may create its folder there, and then only pass through.
    for mode in [0o333, 0o111] {
        set_mode(root.path(), mode);
        as_user(60_001, || {
            Disk::open(&folder).unwrap();
            crate::sync_folder_of(&folder).unwrap();
        });
    }
    set_mode(root.path(), 0o700);
}

#[test]
fn volume_with_fs_group_is_used_by_one_user_after_another() {
    let root = scratch();
    DirBuilder::new().mode(0o500).create(root.path().join("lost+found")).unwrap();
    // Only root may do this, and only root needs it.
    let _ = chown(root.path(), None, Some(GROUP));
    set_mode(root.path(), 0o2770);
    for (user, boot, removed) in [(60_001, 1, false), (60_002, 2, true), (60_003, 1, false)] {
        as_user(user, || {
            let (disk, _lock) = Disk::open(root.path()).unwrap();
            disk.log.bind(7, boot).unwrap();
            disk.identity.save(&Identity { boot, removed, ..Identity::first(7, String::new(), None) }).unwrap();
        });
    }
}
