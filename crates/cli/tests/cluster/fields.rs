//! A file that has every field goes through every operation, and each field meets the fate that its table gives it.

use std::path::Path;

use onefold_files::attributes::{Fate, Field, Operation, names};
use onefold_files::{Attributes, CreateOptions, FinishOptions, posix};

use crate::images::{client, s3};
use crate::local_cluster::LocalCluster;
use crate::mount::has_fuse;
use crate::namespace_groups::{places, with_groups};
use crate::readme::must;
use crate::standby::{caught_up, follow, until};

/// These fields are left out of the file: its bucket gives the version, and the others of a put are not stored.
const ASSIGNED: [Field; 3] = [Field::Version, Field::WantedMode, Field::CopySource];

/// All fields, except for those that are [`ASSIGNED`], and the key that a bucket adds.
fn every_field() -> Attributes {
    let mut attributes = posix::example(0o100_640);
    attributes.content_type = Some("text/plain".into());
    attributes.metadata.insert("album".into(), "spring 2027".into());
    for (name, value) in [
        ("cache-control", "no-store"),
        (names::TAGS, "kind=test"),
        (names::STORAGE_CLASS, "REDUCED_REDUNDANCY"),
        (names::OWNER, "onefold"),
        (names::ACL, "unread"),
        (names::LOCK_MODE, "GOVERNANCE"),
        (names::LOCK_UNTIL, "1"),
        (names::LEGAL_HOLD, "OFF"),
        ("x-amz-checksum-sha1", "2vUppzEBwr5ia5n8aTgWPnonYgs="),
        ("x-amz-checksum-type", "FULL_OBJECT"),
        ("x-onefold-part-sizes", "5"),
        ("x-onefold-xattr-757365722e61", "62"),
        (names::FORMER_INODE, "ff"),
        (names::IMPORT_ORIGIN, "seal origin"),
        ("x-of-a-later-release", "1"),
        ("of-a-program", "1"),
    ] {
        attributes.headers.insert(name.into(), value.into());
    }
    attributes
}

/// What can be compared of a field: a copy is another inode with the same mode, a write changes the time, and
/// an export notes the ETag.
fn value_of(field: Field, attributes: &Attributes) -> Attributes {
    if field == Field::Inode {
        return posix::mode_of(attributes).map(posix::example).unwrap_or_default();
    }
    let mut value = Attributes::default();
    value.copy_field(field, attributes);
    value.metadata.retain(|name, _| name != "mtime" && name != "onefold-etag");
    value
}

struct Files<'a> {
    cluster: &'a LocalCluster,
    folder: &'a Path,
}

impl Files<'_> {
    async fn attributes(&self, path: &str) -> Attributes {
        let (bucket, key) = path.split_once('/').expect("a bucket and a key");
        client(self.cluster).files().stat(bucket, key).await.expect(path).attributes
    }

    async fn create(&self, bucket: &str) -> Attributes {
        let options = CreateOptions { attributes: every_field(), ..CreateOptions::default() };
        let created = client(self.cluster).files().create(bucket, "in/a", options).await;
        let mut writer = created.expect("an administrator may set every field");
        writer.write("bytes".into()).await.expect("it is written");
        writer.finish(FinishOptions::default()).await.expect("it is stored");
        self.attributes(&format!("{bucket}/in/a")).await
    }

    /// Runs commands after which `result` is what some operations have made of `source`.
    async fn check(&self, source: &Attributes, commands: &str, result: &str, done: &[Operation]) {
        must(self.cluster, self.folder, commands);
        let result = self.attributes(result).await;
        for field in source.fields() {
            let is_kept = done.iter().all(|operation| field.fate(*operation) == Fate::Kept);
            let is_same = value_of(field, &result) == value_of(field, source);
            assert_eq!(is_same, is_kept, "{field:?} after `{commands}`: {result:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_field_has_its_fate_in_each_operation() {
    let folders = [(); 3].map(|()| tempfile::tempdir().expect("a temporary folder"));
    let folder = folders[0].path();
    let mut cluster = with_groups(folder, 1, 2);
    let Some(s3) = s3(&cluster) else { return };
    let default = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms\
        </SSEAlgorithm><KMSMasterKeyID>$1</KMSMasterKeyID></ApplyServerSideEncryptionByDefault></Rule>\
        </ServerSideEncryptionConfiguration>";
    let set_up = format!(
        r#"{s3} encrypted() {{ onefold s3 kms create $1; onefold fs mkdir /$1; s3 PUT "$1?encryption=" -d "{default}"; }}
           onefold rebalance pause; onefold fs mkdir /plain /other; encrypted data; encrypted vault"#
    );
    must(&cluster, folder, &set_up);
    let files = Files { cluster: &cluster, folder };
    let plain = files.create("plain").await;
    let source = files.create("data").await;
    let lacking = Vec::from_iter(Field::ALL.into_iter().filter(|field| !source.has(*field)));
    assert_eq!(lacking, ASSIGNED, "the file has every other field");

    let copied = &[Operation::NativeCopy][..];
    for (commands, result, done) in [
        ("onefold fs cp /data/in/a /data/copied", "data/copied", copied),
        ("onefold fs sync s3://data/in s3://other/synced", "other/synced/a", copied),
        ("onefold fs snapshot /data/in /other/snapshot", "other/snapshot/a", &[]),
        (
            "onefold fs snapshot /data/in /data/twin; onefold fs mv /data/twin/a /data/moved",
            "data/moved",
            &[],
        ),
        ("onefold fs rm /data/moved; onefold fs undelete /data/moved", "data/moved", &[]),
        ("onefold fs mv /data/moved /other/moved", "other/moved", copied),
    ] {
        files.check(&source, commands, result, done).await;
    }

    let copy = |to: &str| format!("{s3} s3 PUT {to} -H x-amz-copy-source:data/in/a");
    files.check(&source, &copy("data/copy"), "data/copy", &[Operation::Copy]).await;
    let replacing = copy("data/replaced") + " -H x-amz-metadata-directive:REPLACE";
    files.check(&source, &replacing, "data/replaced", &[Operation::CopyReplacing]).await;
    let rewritten = [Operation::Copy, Operation::Reencrypt];
    files.check(&source, &copy("vault/copy"), "vault/copy", &rewritten).await;

    // Whichever way a file takes into a bucket, it is under that bucket's key.
    for (commands, result) in [
        ("onefold fs cp /data/in/a /vault/copied", "vault/copied"),
        ("onefold fs cp -r /data/in /vault/folder", "vault/folder/a"),
        ("onefold fs mv /other/moved /vault/moved", "vault/moved"),
        ("onefold fs mv /other/snapshot /vault/snapshot", "vault/snapshot/a"),
        ("onefold fs sync s3://data/in s3://vault/synced", "vault/synced/a"),
    ] {
        let commands = format!(
            "{commands}; onefold fs stat /{result} | grep 'with vault'; [ $(onefold fs cat /{result}) = bytes ]"
        );
        files
            .check(&source, &commands, result, &[Operation::NativeCopy, Operation::Reencrypt])
            .await;
    }
    must(
        &cluster,
        folder,
        "[ $(onefold fs ls -r /other | grep -cE 'moved|snapshot' || true) = 0 ]
         onefold fs sync s3://data/in s3://vault/synced | grep '^0 copied'
         onefold fs cp /plain/in/a /vault/plain; onefold fs stat /vault/plain | grep 'with vault'
         { onefold fs snapshot /plain/in /vault/refused 2>&1 || true; } | grep 'default key'",
    );

    let append = "echo more | onefold fs append /plain/in/a";
    files.check(&plain, append, "plain/in/a", &[Operation::Append]).await;
    let export = format!(
        "unset ${{!AWS_@}}; AWS_ACCESS_KEY_ID=onefold AWS_SECRET_ACCESS_KEY=onefold-secret \
         onefold fs export /data/in s3://vault/exported --s3-endpoint http://{}
         onefold fs stat /vault/exported/a | grep 'with vault'",
        cluster.nodes[0].s3
    );
    files.check(&source, &export, "vault/exported/a", &[Operation::Export]).await;

    let import = format!(
        "unset ${{!AWS_@}}; AWS_ACCESS_KEY_ID=onefold AWS_SECRET_ACCESS_KEY=onefold-secret \
         onefold fs import s3://data/in /imported --s3-endpoint http://{}",
        cluster.nodes[0].s3
    );
    files.check(&source, &import, "imported/in/a", &[Operation::Import]).await;

    // A file that is older than its bucket's default gets the key too when its folder is copied or moved.
    must(
        &cluster,
        folder,
        &format!(
            r#"{s3} onefold fs mkdir /late; echo bytes | onefold fs put - /late/in/older; onefold fs cp /late/in/older /late/written
               set -- vault; s3 PUT "late?encryption=" -d "{default}"
               echo plain | onefold fs write /late/written --offset 0; onefold fs stat /late/written | grep 'with vault'
               seq 2 | onefold fs append --lines /plain/log; onefold fs mv /plain/log /vault/log 2>&1 | grep 'no records'
               onefold fs undelete /plain/log; onefold fs tail --from-record 1 /plain/log | grep 2
               onefold fs cp -r /late/in /late/copy; onefold fs stat /late/copy/older | grep 'with vault'
               onefold fs mv /late/in /vault/late; onefold fs stat /vault/late/older | grep 'with vault'"#
        ),
    );

    let group = if places(&cluster)["data"] == "files/1" { "files/2" } else { "files/1" };
    until(&mut cluster, folder, &format!("onefold fs groups --move /data --to {group}"));
    let files = Files { cluster: &cluster, folder };
    files.check(&source, "onefold backup create backups", "data/in/a", &[]).await;

    let restored = LocalCluster::start(folders[1].path(), 1);
    let files = Files { cluster: &restored, folder };
    files.check(&source, "onefold backup restore backups", "data/in/a", &[]).await;

    let mut standby = LocalCluster::start(folders[2].path(), 1);
    must(&standby, folder, &follow(&cluster, ""));
    caught_up(&mut standby, folder);
    Files { cluster: &standby, folder }.check(&source, "true", "data/in/a", &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn each_field_has_its_fate_in_a_mount() {
    if !has_fuse() {
        return;
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 1);
    must(&cluster, folder.path(), "onefold fs mkdir /data; mkdir mounted");
    let files = Files { cluster: &cluster, folder: folder.path() };
    let source = files.create("data").await;
    let mounted = |commands: &str| {
        format!(
            "onefold fs mount /data mounted & trap 'umount mounted; wait' EXIT
             until [ -e mounted/in ]; do kill -0 $!; sleep 0.1; done; {commands}"
        )
    };
    files.check(&source, &mounted("mv mounted/in/a mounted/in/b"), "data/in/b", &[]).await;
    let append = mounted("echo more >>mounted/in/b");
    files.check(&source, &append, "data/in/b", &[Operation::MountWrite]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_names_the_steps_of_an_import_or_an_export_and_takes_none() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 1);
    let commands = format!(
        r#"unset ${{!AWS_@}}; export AWS_ACCESS_KEY_ID=onefold AWS_SECRET_ACCESS_KEY=onefold-secret AWS_ENDPOINT_URL=http://{}
           onefold fs mkdir /data; for name in a b c; do echo $name | onefold fs put - /data/$name; done
           export_it() {{ onefold fs export /data s3://exported --delete "$@"; }}
           import_it() {{ onefold fs import s3://data /imported --delete "$@"; }}
           steps() {{ "$@" --dry-run | awk 'NR > 1 {{ print $1, $2, $3 }}' | sort | paste -sd,; }}
           steps export_it; steps import_it; onefold fs ls / | grep -cE 'exported|imported' || true
           export_it >&2; import_it >&2
           onefold fs rm /data/a >&2; echo new | onefold fs put - /data/b
           steps export_it; steps import_it; onefold fs cat /exported/a /exported/b /imported/a /imported/b | paste -sd,"#,
        cluster.nodes[0].s3
    );
    let expected = [
        "copy 2 s3://exported/a,copy 2 s3://exported/b,copy 2 s3://exported/c",
        "copy 2 /imported/a,copy 2 /imported/b,copy 2 /imported/c",
        "0",
        "copy 4 s3://exported/b,remove 2 s3://exported/a",
        "copy 4 /imported/b,remove 2 /imported/a",
        "a,b,a,b",
    ];
    assert_eq!(Vec::from_iter(must(&cluster, folder.path(), &commands).lines()), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sync_within_the_cluster_gives_folders_their_modes_and_owners() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 1);
    must(
        &cluster,
        folder.path(),
        "onefold fs mkdir /data; echo a | onefold fs put - /data/in/ann/a",
    );
    let files = client(&cluster).files();
    for mode in ["40750", "40700"] {
        let mut options = CreateOptions::default();
        let inode = format!("1 {mode} 1234 56 0 0 0 0 created");
        options.attributes.headers.insert(names::INODE.into(), inode);
        let marker = files.create("data", "in/ann/", options).await.expect("it begins");
        marker.finish(FinishOptions::default()).await.expect("it is stored");

        must(&cluster, folder.path(), "onefold fs sync s3://data/in s3://data/copy");
        let copy = files.stat("data", "copy/ann/").await.expect("it has a marker").attributes;
        assert!(copy.headers[names::INODE].contains(&format!(" {mode} 1234 56 ")), "{copy:?}");
    }
}
