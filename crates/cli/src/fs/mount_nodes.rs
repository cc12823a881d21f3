//! The nodes that a mount turns to. Unlike other verbs it may outlive those that were named.

use std::path::Path;
use std::time::{Duration, Instant};

use onefold_client::Client;
use onefold_files::RemoteFiles;
use onefold_types::ClusterId;
use tokio::time::sleep;

use super::mount_login;
use crate::reach;

/// Time between two questions for the members. One node answers each by itself.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(5);

/// Keeps telling `files` of the named nodes and the present members, and keeps the `login` valid at them. Never ends.
pub(super) async fn follow(
    cluster: ClusterId,
    named: &Client,
    mut asked: Client,
    files: &RemoteFiles,
    login: Option<&Path>,
) {
    let mut known = Vec::new();
    let mut is_replaced = false;
    let mut login_due = Instant::now();
    loop {
        sleep(FOLLOW_INTERVAL).await;
        let Ok(members) = asked.members().await else {
            is_replaced = is_replaced || report_other_cluster(named, cluster).await;
            continue;
        };
        if members.addresses != known
            && let Ok(among_members) = named.among(&members)
        {
            files.set_nodes_of_mounts(among_members.addresses());
            asked = among_members;
            reach::remember_soon(members.clone());
            known = members.addresses;
        }
        if let Some(login) = login.filter(|_| login_due <= Instant::now()) {
            mount_login::renew_if_due(&asked, login).await;
            login_due = Instant::now() + mount_login::CHECK_INTERVAL;
        }
    }
}

/// Logs it if a restore or `--force-new-cluster` has put another cluster at these addresses, and says whether it has.
async fn report_other_cluster(named: &Client, cluster: ClusterId) -> bool {
    let Ok(any) = named.at(None, named.addresses().to_vec()) else { return false };
    let is_other = any.members().await.is_ok_and(|members| members.cluster != cluster);
    if is_other {
        tracing::error!("another cluster has taken the place of the mounted one; mount it again");
    }
    is_other
}
