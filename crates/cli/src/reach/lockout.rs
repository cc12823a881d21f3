//! Ends a command that waits out every outage when the cluster no longer takes its login.
//!
//! Such a login fails in the TLS handshake, which the clients of keys and files report as an unavailable node.

use std::time::Duration;

use anyhow::bail;
use bytes::Bytes;
use onefold_admin::GetMembers;
use onefold_client::{CallError, Client};
use onefold_transport::{Class, Refusal};

const PROBE_INTERVAL: Duration = Duration::from_secs(3);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Does work until it ends, or the client's login is refused.
pub async fn while_logged_in(
    client: &Client,
    work: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    tokio::select! {
        outcome = work => outcome,
        refusal = lasting_refusal(client), if client.keys().is_some() => bail!(
            "the login is no longer accepted; if it has expired, run `onefold login` again: {refusal}"
        ),
    }
}

/// Waits for two refusals in a row, since a renewed login may be about to be read.
async fn lasting_refusal(client: &Client) -> CallError {
    let mut was_refused = false;
    loop {
        tokio::time::sleep(PROBE_INTERVAL).await;
        match probe(client).await {
            Some(refusal) if was_refused => return refusal,
            refusal => was_refused = refusal.is_some(),
        }
    }
}

/// A node's refusal, unless another one takes the login: a single node may have a wrong clock.
async fn probe(client: &Client) -> Option<CallError> {
    let nodes = client.any_node();
    let (before, from_preferred) = nodes.addresses().split_at(nodes.preferred());
    let mut refusal = None;
    for address in from_preferred.iter().chain(before) {
        let call = nodes.peers().call_address::<GetMembers>(
            address,
            Class::Call,
            &(),
            Bytes::new(),
            PROBE_TIMEOUT,
        );
        match call.await {
            Ok(_) | Err(CallError::Remote(_) | CallError::Overloaded { .. }) => return None,
            Err(error @ CallError::Refused { reason: Refusal::Untrusted(_), .. }) => {
                refusal = Some(error)
            }
            Err(_) => {}
        }
    }
    refusal
}
