//! The nodes that a mount turns to. Unlike other verbs it may outlive those that were named.

use std::time::Duration;

use onefold_client::Client;
use onefold_files::RemoteFiles;
use tokio::time::sleep;

/// Time between two questions for the members. One node answers each by itself.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(5);

/// Keeps telling `files` of the named nodes and the present members. Never ends.
pub(super) async fn follow(named: &Client, mut asked: Client, files: &RemoteFiles) {
    let mut known = Vec::new();
    loop {
        sleep(FOLLOW_INTERVAL).await;
        if let Ok(members) = asked.members().await
            && members.addresses != known
            && let Ok(among_members) = named.among(&members)
        {
            files.set_nodes_of_mounts(among_members.addresses());
            asked = among_members;
            known = members.addresses;
        }
    }
}
