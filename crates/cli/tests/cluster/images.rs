//! An image is one moment of a cluster, and makes another cluster the same.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use onefold_client::Client;
use onefold_client::files::image::BucketEntry;
use onefold_client::files::{Content, CreateOptions, FinishOptions};
use onefold_client::kv::{PutRequest, RangeRequest, StoreEntry};
use onefold_hypervisor::simulated;
use onefold_image::pages::Entries;
use onefold_image::{
    At, Blob, Cluster, Image, ImageError, LoadOptions, Manifest, Part, Selection, Source, load,
    records,
};
use onefold_records::schema;
use onefold_types::Revision;

use crate::local_cluster::LocalCluster;
use crate::readme::{bash, must};

/// `s3 METHOD PATH ARGUMENTS` is curl at a cluster's first node.
pub fn s3(cluster: &LocalCluster) -> Option<String> {
    let (curl, address) = (onefold_untested::program("/usr/bin/curl")?, &cluster.nodes[0].s3);
    Some(format!(
        r#"s3() {{ {curl} -sS --fail-with-body --aws-sigv4 aws:amz:us-east-1:s3 -u onefold:onefold-secret \
           -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -X $1 "http://{address}/$2" "${{@:3}}"; }};"#
    ))
}

pub fn client(cluster: &LocalCluster) -> Client {
    Client::new(cluster.nodes.iter().map(|node| node.peer.clone()).collect()).expect("addresses")
}

pub fn reach(cluster: &LocalCluster) -> Cluster {
    Cluster::new(client(cluster).any_node().clone())
}

/// Some of everything that a cluster can hold.
pub fn fill(cluster: &LocalCluster, folder: &Path) {
    let commands = r#"
        for n in 1 2 3 4 5; do onefold kv put colour $n; done; onefold kv put gone 1; onefold kv del gone
        onefold kv compact 4
        onefold kv put held 1 --lease $(onefold kv lease grant 600)
        onefold kv keyspace create team; onefold kv --keyspace team put a 1
        onefold s3 key create --access-key second --secret-key second-secret
        head -c 9000000 /dev/urandom >large; seq 3000 >words
        onefold fs mkdir /data; onefold fs put large words /data/in/; onefold fs snapshot /data/in /data/monday
        seq 5 | onefold fs append /data/log; echo more | onefold fs append /data/log
        onefold fs put words /data/sparse; onefold fs truncate /data/sparse --size 3000000
        onefold mr run wordcount --input /data/in/words --output /data/counts"#;
    must(cluster, folder, commands);
    if let Some(s3) = s3(cluster) {
        let commands = r#"s3 PUT kept
            s3 PUT 'kept?versioning=' -d '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
            s3 PUT kept/a -T words; s3 PUT kept/a -d second; s3 DELETE kept/a
            s3 PUT kept/secret -T words -H 'x-amz-server-side-encryption: AES256'"#;
        must(cluster, folder, &(s3 + commands));
    }
}

/// All that a cluster holds, without where it lies.
pub async fn content(cluster: &Cluster) -> Vec<String> {
    let (image, mut all) = (Image::take(cluster).await.expect("an image"), Vec::new());
    for keyspace in &image.manifest().keyspaces {
        let (name, head) = (&keyspace.name, &keyspace.head);
        // Its history is given up as fast as it is written.
        if name == "onefold-services" {
            continue;
        }
        all.push(format!(
            "{name} {:?} {:?}",
            keyspace.limits,
            (head.revision, head.compacted, head.keys)
        ));
        let mut entries =
            Entries::<StoreEntry>::new(Some(image.pages(&Part::Keyspace(name.clone()))));
        while let Some(entry) = entries.take().await.expect("a page") {
            all.push(format!("{entry:?}"));
        }
    }
    for bucket in image.manifest().buckets.iter().filter(|it| it.name != "onefold-services") {
        all.push(format!("{bucket:?}"));
        let mut entries = Entries::new(Some(image.pages(&Part::Bucket(bucket.name.clone()))));
        while let Some(mut entry) = entries.take().await.expect("a page") {
            if let BucketEntry::Version(version) = &mut entry {
                let Content { inline, extents } = std::mem::take(&mut version.content);
                let mut bytes = inline.to_vec();
                for extent in extents {
                    bytes.resize(
                        bytes.len() + if extent.is_zeros() { extent.length as usize } else { 0 },
                        0,
                    );
                    for blob in Blob::all_of(extent) {
                        bytes.extend_from_slice(&image.blob(blob).await.expect("a blob"));
                    }
                }
                all.push(format!("{:?}", <md5::Md5 as md5::Digest>::digest(&bytes)));
            }
            all.push(format!("{entry:?}"));
        }
    }
    let system = cluster.system().range(RangeRequest::prefix("")).await.expect("all records");
    for record in &system.kvs {
        assert!(schema::fate_of(&record.key).is_some(), "the schema lacks {:?}", record.key);
    }
    let records = records::read(&image).await.expect("records");
    let lasting =
        records.iter().filter(|(key, _)| records::is_among(key, &["s3/keys/", "mapreduce/spec/"]));
    all.extend(lasting.map(|record| format!("{record:?}")));
    image.release().await;
    all
}

/// Gives so many blobs, and then none.
struct Breaking<'a>(&'a Image, AtomicU64);

#[async_trait]
impl Source for Breaking<'_> {
    fn manifest(&self) -> &Manifest {
        self.0.manifest()
    }

    fn pages(&self, part: &Part) -> BoxStream<'_, Result<Bytes, ImageError>> {
        self.0.pages(part)
    }

    async fn blob(&self, blob: Blob) -> Result<Bytes, ImageError> {
        match self.1.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)) {
            Ok(_) => self.0.blob(blob).await,
            Err(_) => Err(ImageError::Source("broken".to_owned())),
        }
    }
}

#[track_caller]
pub fn refuses(cluster: &LocalCluster, folder: &Path, commands: &str, words: &str) {
    let output = bash(cluster, folder, commands);
    let said = String::from_utf8_lossy(&output.stderr) + String::from_utf8_lossy(&output.stdout);
    assert!(!output.status.success() && said.contains(words), "{commands}: {said}");
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_image_is_one_moment_across_all_groups() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 4);
    must(&cluster, folder.path(), "onefold kv keyspace create team; onefold fs mkdir /data");
    let (client, is_over) = (client(&cluster), AtomicBool::new(false));
    let writing = async {
        let (own, team, files) =
            (client.kv(), client.keyspace("team").await.expect("it is there"), client.files());
        for number in (0..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
            own.put(PutRequest::new("k", "v")).await.expect("no write fails");
            team.put(PutRequest::new("k", "v")).await.expect("no write fails");
            let file = files
                .create("data", &number.to_string(), CreateOptions::default())
                .await
                .expect("a file");
            file.finish(FinishOptions::default()).await.expect("no write fails");
        }
    };
    let taking = async {
        let (cluster, mut moments) = (reach(&cluster), std::collections::BTreeSet::new());
        while moments.len() < 60 {
            let image = Image::take(&cluster).await.expect("an image");
            let Manifest { keyspaces, buckets, .. } = image.manifest();
            let [own, team] = [0, 1].map(|place| keyspaces[place].head.revision.get() - 1);
            let files = buckets[0].files;
            assert!(own >= team && team >= files && files + 1 >= own, "{own} {team} {files}");
            moments.insert(own + team + files);
            image.release().await;
        }
        is_over.store(true, Ordering::Relaxed);
    };
    tokio::join!(writing, taking);
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_image_is_loaded_whole_or_in_part_and_never_shown_half() {
    let folders = [(); 2].map(|()| tempfile::tempdir().expect("a temporary folder"));
    let (here, old) = (folders[0].path(), LocalCluster::start(folders[0].path(), 3));
    fill(&old, here);
    let (expected, image) =
        (content(&reach(&old)).await, Image::take(&reach(&old)).await.expect("an image"));
    must(&old, here, "onefold kv put later 1; onefold fs rm -r --for-good /data/in");

    let new = LocalCluster::start(folders[1].path(), 1);
    let (target, everything) = (reach(&new), LoadOptions::default());
    let broken = load(&target, &Breaking(&image, 6.into()), &everything).await;
    assert_eq!(broken.expect_err("blobs are missing"), ImageError::Source("broken".to_owned()));
    refuses(&new, here, "onefold kv put a 1", "a restore has begun");
    refuses(&new, here, "onefold fs mkdir /other", "a restore has begun");
    refuses(&new, here, "onefold fs ls /data", "no bucket");
    assert!(matches!(Image::take(&target).await, Err(ImageError::Refused(_))));
    load(&target, &image, &everything).await.expect("it goes on");
    assert_eq!(content(&target).await, expected);
    let again = load(&target, &image, &everything).await.expect_err("it has data");
    assert!(again.to_string().contains("has data"), "{again}");
    must(&new, here, "onefold mr run wordcount --input /data/in/words --output /data/again");
    assert_eq!(
        must(
            &new,
            here,
            "echo last | onefold fs append /data/log >&2; onefold fs tail --from-record 1 /data/log | tail -n 2"
        ),
        "more\nlast\n"
    );

    let (name, to) = ("default".to_owned(), Some("earlier".to_owned()));
    let selection = Selection::Keyspace { name, to, at: Some(At::Revision(Revision(5))) };
    let options = LoadOptions { selection, bump_revision: Some(1000) };
    assert_eq!(
        load(&reach(&old), &image, &options).await.expect("loaded").keyspaces["earlier"],
        Revision(1005)
    );
    assert!(must(&old, here, "onefold kv --keyspace earlier get colour").ends_with("4\n"));
    refuses(&old, here, "onefold kv --keyspace earlier get colour --rev 5", "compacted");
    load(&reach(&old), &image, &options).await.expect_err("it has data");

    let selection = Selection::Files {
        keys: Vec::new(),
        bucket: "data".to_owned(),
        folder: "in/".to_owned(),
        to: Some("back".to_owned()),
    };
    let options = LoadOptions { selection, bump_revision: None };
    load(&reach(&old), &Breaking(&image, 6.into()), &options).await.expect_err("blobs are missing");
    refuses(&old, here, "onefold fs ls /back", "no bucket");
    assert_eq!(load(&reach(&old), &image, &options).await.expect("loaded").files, 2);
    must(&old, here, "onefold fs mv /back/in /data/; onefold fs cat /data/in/large | cmp - large");
}
