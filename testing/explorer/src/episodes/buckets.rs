//! What people do to whole buckets. A setting stays, so later episodes meet it.

use rand::RngExt;
use rand::seq::IndexedRandom;

use super::faults::disturb;
use super::nodes::restart_stopped;
use crate::command::note;
use crate::judges::patiently;
use crate::load::BUCKETS;
use crate::run::Run;

pub(super) fn any_bucket(run: &mut Run) -> &'static str {
    BUCKETS.choose(&mut run.random).expect("there are buckets")
}

pub(super) async fn put_setting(
    run: &mut Run,
    bucket: &str,
    setting: &str,
    xml: &str,
) -> anyhow::Result<()> {
    note(format_args!("/{bucket} gets {xml}"));
    let position = run.any_node();
    let node = &run.site.accesses()?[position];
    patiently(async || node.configure(bucket, setting, xml).await).await
}

pub(super) async fn configure(run: &mut Run) -> anyhow::Result<()> {
    let bucket = any_bucket(run);
    if run.random.random() {
        let xml = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
        put_setting(run, bucket, "versioning", xml).await?;
        return disturb(run).await;
    }

    let key = run.new_name("key");
    run.must(&format!("s3 kms create {key}")).await?;
    let xml = format!(
        "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
         <SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>{key}</KMSMasterKeyID>\
         </ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
    );
    put_setting(run, bucket, "encryption", &xml).await?;
    disturb(run).await?;
    restart_stopped(run)?;
    run.must_clumsily(&format!("s3 kms rotate {key}")).await?;
    disturb(run).await
}

pub(super) async fn undelete(run: &mut Run) -> anyhow::Result<()> {
    let bucket = any_bucket(run);
    run.pause_clients().await;
    let removal = run.ask(&format!("fs rm --recursive /{bucket}")).await?;
    // It refuses a bucket with versions.
    if removal.has_succeeded() {
        disturb(run).await?;
        restart_stopped(run)?;
        run.pass_time(60).await;
        // Nothing is kept of a bucket that has never had a file. If it had one, the judges miss it.
        let is_kept = removal.errors.contains("brings it back");
        let verb = if is_kept { "undelete" } else { "mkdir" };
        run.must(&format!("fs {verb} /{bucket}")).await?;
    }
    run.direct_clients()
}
