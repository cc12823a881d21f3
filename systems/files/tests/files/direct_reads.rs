//! A client that knows one node reads large pieces at their holders.

use bytes::Bytes;
use onefold_files::methods::ReadAtHolder;
use onefold_files::{FileSystem, FilesError, RemoteFiles};
use onefold_transport::Class;
use onefold_types::ClusterId;

use crate::cluster::{Cluster, LONG, client_peers, content, eventually, get, put};

/// The pieces that each node has read for a client.
async fn reads_of(cluster: &Cluster, client: &RemoteFiles, data: &Bytes) -> Vec<u64> {
    let counts = || Vec::from_iter((1..=5).map(|node| cluster.files(node).metrics().reads));
    let before = counts();
    assert!(get(client, "x").await.unwrap() == *data);
    counts().iter().zip(before).map(|(after, before)| after - before).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn pieces_come_from_their_holders_and_from_any_node_once_those_are_gone() {
    let mut cluster = Cluster::start(5).await;
    cluster.set_storage("3+2").await;
    eventually("all nodes have reported", || async {
        let usage = cluster.files(1).usage().await.ok()?;
        usage.servers.iter().all(|server| server.alive).then_some(())
    })
    .await;
    let data = content(12 << 20, 1);
    put(&cluster.files(1), "x", &data).await.unwrap();

    let client = RemoteFiles::new(client_peers(), vec![cluster.address(1)]);
    let reads = eventually("each data fragment is read where it lies", || async {
        let reads = reads_of(&cluster, &client, &data).await;
        reads.iter().all(|pieces| [0, 4].contains(pieces)).then_some(reads)
    })
    .await;
    assert_eq!(reads.iter().sum::<u64>(), 12);
    assert_eq!(cluster.files(1).direct_read_bytes(), 0, "the client is connected to it");
    for node in 2..=5 {
        assert!(cluster.files(node).direct_read_bytes() >= reads[node as usize - 1] << 20);
    }

    for node in (2..=5).filter(|node| reads[*node as usize - 1] > 0).take(2) {
        cluster.stop(node).await;
        assert!(get(&client, "x").await.unwrap() == data);
    }
}

/// Through a tunnel, the address of a holder may be that of another cluster's node, which has the same chunk ids.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_of_another_cluster_gives_no_bytes() {
    let cluster = Cluster::start(1).await;
    let peers = client_peers();
    let read = async |id| {
        let request = (ClusterId(id), Vec::new());
        let address = cluster.address(1);
        let call =
            peers.call_address::<ReadAtHolder>(&address, Class::Bulk, &request, Bytes::new(), LONG);
        call.await.unwrap().0
    };
    assert_eq!(read(1).await, Ok(()));
    assert!(matches!(read(2).await, Err(FilesError::Invalid { .. })));
}
