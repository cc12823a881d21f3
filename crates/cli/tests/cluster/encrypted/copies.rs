//! What the copies and moves of a user with few rights keep, and what they take from their bucket.

use onefold_client::files::attributes::{CopySource, Value, names};
use onefold_client::files::methods::RemoveUnchanged;
use onefold_client::files::{CreateOptions, FileInfo, FilePath, FilesError, FinishOptions};
use onefold_client::{Bytes, Client, Login};
use onefold_transport::{Attempts, Class, Persistence};

use super::{S3, Site, has};

/// One node with the access key `all`, and `ann`, who reads `/source` and writes `/drop` and `/target`.
fn site_with_ann() -> Site {
    let mut site = Site::new();
    site.start(2, "--tls");
    site.until("grep 'is ready' n2.log");
    site.must(
        "ln -s n2 n1; export ONEFOLD_ENDPOINT=$PEER2; onefold s3 key create --access-key all --secret-key all-secret
         onefold user add ann | onefold --login ann login
         onefold user grant ann read:bucket/source write:bucket/drop write:bucket/target",
    );
    site
}

/// Runs commands at that node, where `s3 METHOD PATH` may do everything.
fn must(site: &Site, commands: &str) -> String {
    site.must(&format!(
        "export ONEFOLD_ENDPOINT=$PEER2; {S3} {}",
        commands.replace("s3 ", "s3 all ")
    ))
}

fn client_of(site: &Site, login: &str) -> Client {
    let client = Client::new(vec![site.must("printf $PEER2")]).expect("there is an address");
    let login = Login::read(site.path(login)).expect("it has logged in");
    client.with_login(&login).expect("the node has issued it")
}

#[test]
fn a_copy_has_the_lock_of_its_bucket_and_no_acl() {
    if !has(&["curl"]) {
        return;
    }
    let site = site_with_ann();
    let retention = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
        <Mode>COMPLIANCE</Mode><Days>30</Days></DefaultRetention></Rule></ObjectLockConfiguration>";
    must(
        &site,
        &format!(
            "s3 PUT source -H x-amz-object-ownership:ObjectWriter; s3 PUT drop -H x-amz-object-ownership:ObjectWriter
             s3 PUT target -H x-amz-bucket-object-lock-enabled:true; s3 PUT 'target?object-lock=' -d '{retention}'
             s3 PUT source/in/a -H x-amz-acl:public-read -d bytes
             s3 GET 'source/in/a?acl=' | grep AllUsers
             ann() {{ onefold --login ann fs \"$@\"; }}
             ann cp /source/in/a /drop/file; ann cp -r /source/in /drop/folder; ann sync /source/in /drop/synced
             onefold fs snapshot /source/in /source/twin; onefold fs mv /source/twin /drop/moved
             {{ ann snapshot /source/in /drop/snapshot 2>&1 || true; }} | grep 'have ACLs'
             for key in file folder/a synced/a moved/a; do s3 GET \"drop/$key?acl=\" >acl; absent AllUsers acl; done
             ann cp /source/in/a /target/copied; ann sync /source/in /target/synced; ann mv /drop/file /target/moved
             for key in copied synced/a moved; do s3 GET \"target/$key?retention=\" | grep COMPLIANCE; done"
        ),
    );
}

#[test]
fn a_file_that_is_written_anew_keeps_its_fields_and_no_later_write_is_lost() {
    if !has(&["curl"]) {
        return;
    }
    let site = site_with_ann();
    let default = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256\
        </SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";
    must(
        &site,
        &format!(
            "onefold fs mkdir /source /drop /target /secret; s3 PUT 'target?encryption=' -d '{default}'"
        ),
    );
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let (admin, ann) = (client_of(&site, "n2/tls/admin.pem"), client_of(&site, "ann"));
    let mut owned = CreateOptions::default();
    owned.attributes.headers.insert(names::INODE.into(), "1 100600 12 34 0 0 0 0 created".into());
    owned.attributes.headers.insert(names::TAGS.into(), "kind=test".into());
    runtime.block_on(async {
        for (bucket, key) in [("source", "a"), ("secret", "a"), ("drop", "in/a"), ("drop", "b")] {
            let mut writer = admin.files().create(bucket, key, owned.clone()).await.unwrap();
            writer.write("bytes".into()).await.unwrap();
            writer.finish(FinishOptions::default()).await.unwrap();
        }
    });
    must(
        &site,
        "onefold --login ann fs cp /source/a /target/a; onefold --login ann fs mv /drop/in /target/in",
    );

    runtime.block_on(async {
        for key in ["a", "in/a"] {
            let copy = admin.files().stat("target", key).await.unwrap().attributes;
            assert!(copy.is_encrypted() && CopySource::of(&copy).is_none(), "{copy:?}");
            assert!(copy.headers[names::INODE].contains(" 100600 12 34 "), "{copy:?}");
            assert_eq!(copy.tags(), Some("kind=test"));
        }

        // A put gets only the fields of a file that its user may read.
        for (source, tags, is_allowed) in [
            ("source", "kind=test", true),
            ("source", "kind=other", false),
            ("secret", "kind=test", false),
        ] {
            let mut options = CreateOptions::default();
            options.attributes.headers.insert(names::TAGS.into(), tags.into());
            CopySource::new(source, "a").store(&mut options.attributes);
            let put = async {
                let writer = ann.files().create("target", "claimed", options).await?;
                writer.finish(FinishOptions::default()).await
            };
            assert_eq!(put.await.is_ok(), is_allowed, "{source} with {tags}");
        }

        let attempts = Attempts {
            class: Class::Call,
            timeout: std::time::Duration::from_secs(60),
            persistence: Persistence::AtLeast { rounds: 1, time: std::time::Duration::ZERO },
            is_final: |_| true,
        };
        let remove = async |path: &str, read: &FileInfo| {
            let request = (path.parse::<FilePath>().unwrap(), read.clone());
            let reply =
                ann.any_node().call::<RemoveUnchanged>(&request, Bytes::new(), attempts).await;
            reply.map(|reply| reply.response)
        };
        let read = admin.files().stat("drop", "b").await.unwrap();
        let mut with_former_tags = read.clone();
        with_former_tags.attributes.headers.remove(names::TAGS);
        assert!(remove("/source/a", &read).await.is_err(), "she only reads that");
        let changed = remove("/drop/b", &with_former_tags).await.unwrap();
        assert!(matches!(changed, Err(FilesError::PreconditionFailed { .. })), "{changed:?}");
        assert_eq!(remove("/drop/b", &read).await.unwrap(), Ok(()));
        assert!(admin.files().stat("drop", "b").await.is_err());
    });
}
