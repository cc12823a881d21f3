//! Coded chunks on real nodes.

use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use onefold_files::{FileSystem, FilesError};
use onefold_files_chunkserver::SLOT_AT;
use onefold_files_erasure::FragmentId;
use onefold_types::ChunkId;

use crate::cluster::{BUCKET, Cluster, chunk_files, content, eventually, get, put};

/// The files on some nodes, each with its code or `copies`.
fn stored(cluster: &Cluster, nodes: &[u64]) -> Vec<(String, PathBuf)> {
    let code = |path: &PathBuf| {
        let id = u64::from_str_radix(path.file_stem()?.to_str()?, 16).ok()?;
        Some(FragmentId::of_file(ChunkId(id))?.code.to_string())
    };
    let paths = nodes.iter().flat_map(|node| chunk_files(&cluster.folder(*node)));
    paths.map(|path| (code(&path).unwrap_or("copies".to_owned()), path)).collect()
}

async fn until_stored_as(cluster: &Cluster, nodes: &[u64], code: &str, files: usize) {
    eventually(code, || async {
        let stored = stored(cluster, nodes);
        (stored.len() == files && stored.iter().all(|it| it.0 == code)).then_some(())
    })
    .await;
}

async fn start(nodes: usize, setting: &str) -> Cluster {
    let cluster = Cluster::start(nodes).await;
    cluster.set_storage(setting).await;
    eventually("all nodes have reported", || async {
        cluster.files(1).usage().await.ok()?.servers.iter().all(|it| it.alive).then_some(())
    })
    .await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_file_is_coded_at_once_and_follows_its_bucket_and_the_cluster() {
    let (cluster, all, data) = (start(5, "auto").await, [1, 2, 3, 4, 5], content(15 << 20, 1));
    put(&cluster.client(), "x", &data).await.unwrap();
    assert_eq!(Vec::from_iter(stored(&cluster, &all).into_iter().map(|it| it.0)), ["3+2"; 5]);
    for (setting, code, files) in [("4+1", "4+1", 5), ("copies", "copies", 3), ("auto", "3+2", 5)] {
        cluster.set_storage(setting).await;
        until_stored_as(&cluster, &all, code, files).await;
        assert!(get(&cluster.files(2), "x").await.unwrap() == data, "{setting}");
    }
    cluster.set_leaving(&[5]);
    until_stored_as(&cluster, &all, "2+2", 4).await;
    assert!(get(&cluster.files(5), "x").await.unwrap() == data);
    let too_wide = cluster.files(2).set_storage(BUCKET.to_owned(), "3+2".parse().unwrap()).await;
    assert!(
        matches!(too_wide, Err(FilesError::Invalid { reason }) if reason.contains("needs 5 disks"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flipped_bit_and_a_swapped_fragment_give_no_wrong_byte_and_are_rebuilt() {
    let (mut cluster, data) = (start(4, "2+2").await, content(4 << 20, 2));
    put(&cluster.files(1), "x", &data).await.unwrap();
    let [flipped, swapped, other] = [1, 2, 3].map(|node| stored(&cluster, &[node]).remove(0).1);
    let body = |path| Some(std::fs::read(path).ok()?.split_off(8192));
    let good = [&flipped, &swapped].map(body);
    cluster.stop(2).await;
    std::fs::copy(other, &swapped).unwrap();
    let file = std::fs::OpenOptions::new().write(true).open(&flipped).unwrap();
    file.write_all_at(&[good[0].as_ref().unwrap()[70_000] ^ 1], 8192 + 70_000).unwrap();
    cluster.restart(2).await;
    assert!(get(&cluster.files(3), "x").await.unwrap() == data);
    cluster.files(3).scrub().await.unwrap();
    eventually("both are rebuilt", || async {
        ([&flipped, &swapped].map(body) == good).then_some(())
    })
    .await;
}

/// Without bindings, as 0.3.0 wrote them, only the record tells two fragments apart.
#[tokio::test(flavor = "multi_thread")]
async fn exchanged_bodies_of_fragments_give_no_wrong_byte_and_are_rebuilt() {
    let (mut cluster, data) = (start(4, "2+2").await, content(2 << 20, 4));
    let all = [1, 2, 3, 4];
    put(&cluster.files(1), "x", &data).await.unwrap();
    let mut paths = Vec::from_iter(stored(&cluster, &all).into_iter().map(|(_, path)| path));
    paths.sort_by_key(|path| path.file_name().map(ToOwned::to_owned));
    let read = |index: usize| std::fs::read(&paths[index]).unwrap_or_default();
    let is_sealed = |index| SLOT_AT.iter().any(|at| read(index)[*at as usize + 28] & 1 == 1);
    for node in all {
        cluster.stop(node).await;
        cluster.restart(node).await;
    }
    eventually("the chunk is sealed", || async { (0..4).all(is_sealed).then_some(()) }).await;
    let good = [0, 1, 2, 3].map(read);
    let is_good = |index: usize| read(index).get(4096..) == Some(&good[index][4096..]);
    // A reader meets the data fragments, and only the scrub the parity.
    for (one, other) in [(0, 1), (2, 3)] {
        for node in all {
            cluster.stop(node).await;
        }
        for (to, from) in [(one, other), (other, one)] {
            let mut wrong = [&good[to][..4096], &good[from][4096..]].concat();
            for at in SLOT_AT {
                wrong[at as usize..][36..44].fill(0);
            }
            std::fs::write(&paths[to], wrong).unwrap();
        }
        for node in all {
            cluster.restart(node).await;
        }
        let files = cluster.files(1);
        assert!(eventually("it is read", || async { get(&files, "x").await.ok() }).await == data);
        eventually("both are rebuilt", || async {
            if one == 2 {
                files.scrub().await.ok()?;
            }
            (is_good(one) && is_good(other)).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_goes_on_when_a_holder_dies_and_its_fragment_is_rebuilt() {
    let (mut cluster, data) = (start(4, "2+1").await, content((29 << 20) + 5, 3));
    let files = cluster.files(1);
    let mut writer = files.create(BUCKET, "x", Default::default()).await.unwrap();
    // More stripes than may be under way, so that one is acknowledged and stays coded.
    writer.write(data.slice(..19 << 20)).await.unwrap();
    let holder = (2..=4).find(|node| !stored(&cluster, &[*node]).is_empty()).unwrap();
    cluster.stop(holder).await;
    writer.write(data.slice(19 << 20..)).await.unwrap();
    writer.finish(Default::default()).await.unwrap();
    assert!(get(&files, "x").await.unwrap() == data);
    eventually("all chunks are whole without it", || async {
        let usage = files.usage().await.ok()?;
        (usage.servers.iter().any(|it| !it.alive) && usage.chunks_under_replicated == 0)
            .then_some(())
    })
    .await;
    // The chunks would survive another loss, but the three voters that are left of four would not.
    assert_eq!(files.redundancy().await.unwrap().tolerance.unwrap().nodes, 0);
}
