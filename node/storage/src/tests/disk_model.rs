//! A disk that keeps, at a power failure, what was flushed and any subset of the other changes.
//!
//! Only a sector and a rename are atomic. The flush of a file does not cover its name, nor that of a folder its files.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::recorder::Call;
use crate::log_codec::without_padding;

pub const SECTOR_BYTES: usize = 512;
/// With more unflushed changes, only some of their subsets are tried.
const EXHAUSTIVE_MAX: usize = 6;

/// A file or a folder, whatever its name is. The root is 0.
type Inode = usize;
type Name = (Inode, OsString);

/// Zeros follow the bytes, up to the length.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Content {
    bytes: Vec<u8>,
    length: u64,
}

#[derive(Clone)]
enum Change {
    Names(Vec<(Name, Option<Inode>)>),
    Sector(Inode, usize, Vec<u8>),
    Length(Inode, u64),
}

impl Change {
    fn affects(&self, inode: Inode) -> bool {
        match self {
            Self::Names(names) => names.iter().any(|((folder, _), _)| *folder == inode),
            Self::Sector(file, ..) | Self::Length(file, _) => *file == inode,
        }
    }
}

#[derive(Clone, Default)]
struct Tree {
    names: Rc<BTreeMap<Name, Inode>>,
    files: BTreeMap<Inode, Rc<Content>>,
}

impl Tree {
    fn apply(&mut self, change: &Change) {
        match change {
            Change::Names(changed) => {
                let names = Rc::make_mut(&mut self.names);
                for (name, inode) in changed {
                    names.remove(name);
                    names.extend(inode.map(|inode| (name.clone(), inode)));
                }
            }
            Change::Sector(file, offset, bytes) => {
                let file = Rc::make_mut(self.files.get_mut(file).unwrap());
                let end = offset + bytes.len();
                file.bytes.resize(file.bytes.len().max(end), 0);
                file.bytes[*offset..end].copy_from_slice(bytes);
                file.length = file.length.max(end as u64);
            }
            Change::Length(file, length) => {
                let file = Rc::make_mut(self.files.get_mut(file).unwrap());
                file.bytes.truncate(usize::try_from(*length).unwrap());
                file.length = *length;
            }
        }
    }

    /// Each folder precedes what is in it.
    fn paths(&self) -> Vec<(PathBuf, Inode)> {
        let mut paths = vec![(PathBuf::new(), 0)];
        let mut next = 0;
        while let Some((path, folder)) = paths.get(next).cloned() {
            let children = self.names.iter().filter(|((parent, _), _)| *parent == folder);
            paths.extend(children.map(|((_, name), inode)| (path.join(name), *inode)));
            next += 1;
        }
        paths
    }

    fn files(&self) -> Files {
        Files(self.paths().into_iter().map(|(path, inode)| (path, self.files.get(&inode).cloned())).collect())
    }
}

/// What a process finds. A folder has no content.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Files(Vec<(PathBuf, Option<Rc<Content>>)>);

impl Files {
    /// Replaces what is in `root`.
    pub fn write_to(&self, root: &Path) {
        fs::remove_dir_all(root).unwrap();
        for (path, content) in &self.0 {
            let Some(content) = content else {
                fs::create_dir(root.join(path)).unwrap();
                continue;
            };
            let mut file = fs::File::create(root.join(path)).unwrap();
            file.write_all(&content.bytes).unwrap();
            file.set_len(content.length).unwrap();
        }
    }

    /// Fails if a change of `root` has bypassed `file_system`.
    pub fn assert_same_as(&self, root: &Path) {
        let mut names = 1;
        for (path, content) in &self.0 {
            if let Some(content) = content {
                let mut bytes = content.bytes.clone();
                bytes.resize(usize::try_from(content.length).unwrap(), 0);
                assert!(fs::read(root.join(path)).unwrap() == bytes, "a change of {} is not recorded", path.display());
            } else {
                names += fs::read_dir(root.join(path)).unwrap().count();
            }
        }
        assert_eq!(names, self.0.len(), "the creation of a file is not recorded");
    }
}

#[derive(Clone, Default)]
pub struct DiskModel {
    durable: Tree,
    unflushed: Vec<Change>,
    /// The last inode of each path. It stays after a removal, because the file may be open.
    inodes: BTreeMap<PathBuf, Inode>,
    created: Inode,
}

impl DiskModel {
    pub fn call(&mut self, path: &Path, call: &Call) {
        match call {
            Call::CreateFile | Call::CreateFolder => {
                self.created += 1;
                self.inodes.insert(path.to_owned(), self.created);
                if matches!(call, Call::CreateFile) {
                    self.durable.files.insert(self.created, Rc::default());
                }
                self.unflushed.push(Change::Names(vec![(self.name(path), Some(self.created))]));
            }
            Call::Write(offset, bytes) => self.write(self.inode(path), usize::try_from(*offset).unwrap(), bytes),
            Call::SetLength(length) => {
                let file = self.inode(path);
                // A file whose name cannot come back would only multiply the subsets.
                if [&self.durable, &self.keeping(|_| true)].iter().any(|it| it.names.values().any(|it| *it == file)) {
                    self.unflushed.push(Change::Length(file, *length));
                }
            }
            Call::Rename(to) => {
                let inode = self.inode(path);
                self.inodes.insert(to.clone(), inode);
                self.unflushed.push(Change::Names(vec![(self.name(path), None), (self.name(to), Some(inode))]));
            }
            Call::Remove => self.unflushed.push(Change::Names(vec![(self.name(path), None)])),
            Call::Flush(_) => {
                let inode = self.inode(path);
                self.unflushed.extract_if(.., |it| it.affects(inode)).for_each(|it| self.durable.apply(&it));
            }
        }
    }

    fn write(&mut self, file: Inode, mut offset: usize, mut bytes: &[u8]) {
        if without_padding(bytes) == 0 && offset as u64 >= self.keeping(|_| true).files[&file].length {
            return self.unflushed.push(Change::Length(file, (offset + bytes.len()) as u64));
        }
        while !bytes.is_empty() {
            let part = bytes.split_off(..bytes.len().min(SECTOR_BYTES - offset % SECTOR_BYTES)).unwrap();
            // Of bytes that are overwritten again and again, only the oldest and the newest are tried.
            let place = (file, offset, part.len());
            self.unflushed.retain(|it| !matches!(it, Change::Sector(of, at, old) if (*of, *at, old.len()) == place));
            self.unflushed.push(Change::Sector(file, offset, part.to_vec()));
            offset += part.len();
        }
    }

    fn inode(&self, path: &Path) -> Inode {
        if path.as_os_str().is_empty() { 0 } else { self.inodes[path] }
    }

    fn name(&self, path: &Path) -> Name {
        (self.inode(path.parent().unwrap()), path.file_name().unwrap().to_owned())
    }

    fn keeping(&self, mut keeps: impl FnMut(usize) -> bool) -> Tree {
        let mut tree = self.durable.clone();
        self.unflushed.iter().enumerate().filter(|(at, _)| keeps(*at)).for_each(|(_, change)| tree.apply(change));
        tree
    }

    pub fn is_flushed(&self, path: &Path) -> bool {
        !self.unflushed.iter().any(|change| change.affects(self.inode(path)))
    }

    /// What a process finds while the power stays on.
    pub fn files(&self) -> Files {
        self.keeping(|_| true).files()
    }

    /// The disk after a power failure that keeps the unflushed changes with these numbers.
    pub fn after_power_failure(&self, keeps: impl FnMut(usize) -> bool) -> Self {
        let durable = self.keeping(keeps);
        Self { inodes: durable.paths().into_iter().collect(), durable, unflushed: Vec::new(), created: self.created }
    }

    /// What a power failure can leave now.
    pub fn outcomes(&self) -> impl Iterator<Item = Files> {
        let count = self.unflushed.len();
        let subsets: Vec<u128> = if count <= EXHAUSTIVE_MAX {
            (0..1 << count).collect()
        } else {
            let random = StdRng::seed_from_u64(0).random_iter().take(16);
            (0..=count).flat_map(|at| [1 << at, !(1 << at)]).chain(random).collect()
        };
        subsets.into_iter().map(|subset| self.keeping(|at| subset >> at & 1 == 1).files())
    }
}
