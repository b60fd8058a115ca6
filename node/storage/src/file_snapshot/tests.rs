use std::fs;

use super::*;
use crate::tests::REMEDY;

async fn save(folder: &Path, image: &'static [u8]) {
    save_of(7, folder, image).await;
}

async fn save_of(node: u64, folder: &Path, bytes: &'static [u8]) {
    let store = FileSnapshotStore::open(folder).unwrap();
    store.bind(node);
    let image = store.begin().await.unwrap();
    image.clone().append(Bytes::from_static(bytes)).await.unwrap();
    image.keep().await.unwrap();
}

/// Loads the last snapshot as at a start.
async fn load(folder: &Path) -> Result<Option<Bytes>, String> {
    let store = FileSnapshotStore::open(folder).unwrap();
    store.bind(7);
    let Some(image) = store.last().await.map_err(|error| error.to_string())? else { return Ok(None) };
    Ok(Some(image.clone().read(0, usize::try_from(image.length()).unwrap()).await.unwrap()))
}

#[tokio::test]
async fn saved_snapshot_replaces_the_old_one_and_is_loaded_again() {
    let folder = tempfile::tempdir().unwrap();
    let is_present = || FileSnapshotStore::open(folder.path()).unwrap().is_present();
    assert_eq!(load(folder.path()).await.unwrap(), None);
    assert!(!is_present());
    for image in [&b"first"[..], b"", b"third"] {
        save(folder.path(), image).await;
        assert_eq!(load(folder.path()).await.unwrap().unwrap(), image);
    }
    assert!(is_present());
}

#[tokio::test]
async fn partially_written_snapshots_are_deleted_and_the_old_one_stays() {
    let folder = tempfile::tempdir().unwrap();
    save(folder.path(), b"old").await;
    for number in ["0", "17"] {
        fs::write(folder.path().join(format!("snapshot.{number}.tmp")), b"QUORS").unwrap();
    }
    let other = folder.path().join("snapshot.mine.tmp");
    fs::write(&other, b"of another program").unwrap();
    assert_eq!(load(folder.path()).await.unwrap().unwrap(), b"old"[..]);
    let file_count = || fs::read_dir(folder.path()).unwrap().count();
    assert_eq!(file_count(), 2);
    assert!(other.exists());
    // The remaining files do not prevent new snapshots.
    save(folder.path(), b"new").await;
    assert_eq!((load(folder.path()).await.unwrap().unwrap(), file_count()), (b"new"[..].into(), 2));
}

#[tokio::test]
async fn snapshot_with_any_damaged_byte_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    save(folder.path(), b"an image").await;
    let path = folder.path().join("snapshot.bin");
    let complete = fs::read(&path).unwrap();
    for at in 0..complete.len() {
        let mut bytes = complete.clone();
        bytes[at] ^= 4;
        fs::write(&path, &bytes).unwrap();
        load(folder.path()).await.expect_err("a flipped bit");
        fs::write(&path, &complete[..at]).unwrap();
        load(folder.path()).await.expect_err("a cut file");
    }
}

#[tokio::test]
async fn damaged_snapshot_is_reported_with_file_damage_and_remedy() {
    let folder = tempfile::tempdir().unwrap();
    save(folder.path(), b"an image").await;
    let path = folder.path().join("snapshot.bin");
    let complete = fs::read(&path).unwrap();
    let file = path.display();
    let refused = |change: fn(&mut Vec<u8>)| {
        let mut bytes = complete.clone();
        change(&mut bytes);
        fs::write(&path, bytes).unwrap();
        load(folder.path())
    };
    assert_eq!(
        refused(|bytes| bytes.truncate(5)).await.unwrap_err(),
        format!("{file} is damaged at offset 0: it has 5 bytes, which is less than a header; {REMEDY}")
    );
    assert_eq!(
        refused(|bytes| bytes[0] = b'q').await.unwrap_err(),
        format!("{file} is damaged at offset 0: it does not begin with the magic number of a snapshot; {REMEDY}")
    );
    assert_eq!(
        refused(|bytes| bytes.push(0)).await.unwrap_err(),
        format!("{file} is damaged at offset 12: its header states another length than its 9 bytes; {REMEDY}")
    );
    assert_eq!(
        refused(|bytes| bytes[35] ^= 1).await.unwrap_err(),
        format!("{file} is damaged at offset 32: its checksum does not match; {REMEDY}")
    );
    assert_eq!(
        refused(|bytes| bytes[8] = 2).await.unwrap_err(),
        format!(
            "{file} has version 2, but this release knows only 1; run the version of the limiter that wrote it, or a \
             later one"
        )
    );
}

#[tokio::test]
async fn snapshot_of_another_node_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    save_of(8, folder.path(), b"an image").await;
    let refusal = load(folder.path()).await.unwrap_err();
    assert!(
        refusal.contains("belongs to node 0000000000000008, but this folder belongs to node 0000000000000007"),
        "{refusal}"
    );
    save_of(7, folder.path(), b"an image").await;
    assert_eq!(load(folder.path()).await.unwrap().unwrap(), b"an image"[..]);
}

#[tokio::test]
async fn huge_snapshot_file_is_refused_before_it_is_read() {
    let folder = tempfile::tempdir().unwrap();
    save(folder.path(), b"an image").await;
    let file = fs::File::options().write(true).open(folder.path().join("snapshot.bin")).unwrap();
    file.set_len(1 << 42).unwrap();
    assert!(load(folder.path()).await.unwrap_err().contains("another length"));
}

#[tokio::test]
async fn dropped_store_closes_its_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    save(folder.path(), b"an image").await;
    let store = FileSnapshotStore::open(folder.path()).unwrap();
    let image = Arc::downgrade(&store.last().await.unwrap().unwrap());
    drop(store);
    assert!(image.upgrade().is_none());
}
