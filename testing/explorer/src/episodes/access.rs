//! Access that is given, and taken away while a node may be out of reach. Its names are then given out again.

use rand::RngExt;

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
    let namesake = format!("s3 key create --access-key {key} --secret-key another-secret");
    let mut removals =
        vec![if run.random.random() { format!("s3 key remove {key}") } else { namesake.clone() }];
    let mut namesakes = vec![namesake];
    run.revoked.push(Revoked::AccessKey(key));
    if run.site.plan.has_tls {
        let user = run.new_name("user");
        let token = run.must(&format!("user add {user} --role reader")).await?;
        run.must(&format!("login --login {user}.pem --token {}", token.trim())).await?;
        let verb = if run.random.random() { "remove" } else { "revoke-login --all" };
        removals.push(format!("user {verb} {user}"));
        namesakes.push(format!("user add {user} --role reader"));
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
    for line in namesakes {
        if run.random.random() {
            run.ask(&line).await?;
        }
    }
    Ok(())
}
