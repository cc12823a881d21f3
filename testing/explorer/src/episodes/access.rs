//! Access that is given, and taken away while a node may be out of reach.

use super::faults::Fault;
use crate::access::SECRET_KEY;
use crate::load::BUCKETS;
use crate::run::{Revoked, Run};

pub(super) async fn revoke(run: &mut Run) -> anyhow::Result<()> {
    let key = run.new_name("access-key-");
    run.must(&format!("s3 key create --access-key {key} --secret-key {SECRET_KEY}")).await?;
    for node in run.site.accesses()? {
        // The node may remember the key afterwards.
        drop(node.read_by_s3(&key, BUCKETS[0], "probe").await);
    }
    let mut removals = vec![format!("s3 key remove {key}")];
    run.revoked.push(Revoked::AccessKey(key));
    if run.site.plan.has_tls {
        let user = run.new_name("user");
        let token = run.must(&format!("user add {user} --role reader")).await?;
        run.must(&format!("login --login {user}.pem --token {}", token.trim())).await?;
        removals.push(format!("user remove {user}"));
        run.revoked.push(Revoked::Login(format!("{user}.pem")));
    }

    let fault = Fault::begin(run).await?;
    let mut failed = Vec::new();
    for line in removals {
        if !run.ask(&line).await?.has_succeeded() {
            failed.push(line);
        }
    }
    run.pass_time(30).await;
    fault.end(&mut run.site).await?;
    if !failed.is_empty() {
        crate::advice::heal(run).await?;
    }
    for line in failed {
        // It fails if the first attempt has worked after all.
        run.ask(&line).await?;
    }
    Ok(())
}
