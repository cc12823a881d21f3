//! The report of a cluster whose node runs 0.3.0 or earlier, put together from the calls of those releases. What
//! such a node does not know stays empty.

use std::time::Duration;

use futures::{StreamExt, stream};
use onefold_admin::{
    BucketLoad, ClusterEvent, ClusterReport, PlacementStatus, ReportParts, ServiceInfo,
    StatusDetails,
};
use onefold_client::{CallError, Client, ClientError, RemoteCode};
use onefold_files::mount::Mounts;
use onefold_transport::RemoteError;
use tokio::time::timeout;

/// How long services and buckets may take. What is later is left out.
const EXTRAS_TIMEOUT: Duration = Duration::from_secs(10);

/// Without a majority, no mounts are found in any time.
const MOUNTS_TIMEOUT: Duration = Duration::from_secs(2);

/// How long other nodes are asked for the details. This machine may not reach them.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(3);

/// Other nodes that are asked at once. Each of them asks all nodes.
const OTHERS_AT_ONCE_MAX: usize = 3;

/// Whether the node does not know the call.
pub fn is_unknown(error: &ClientError) -> bool {
    matches!(error, ClientError::Call(error) if error.remote_code() == Some(RemoteCode::Unsupported))
}

/// The report for `onefold status`.
pub(super) async fn status_report(
    client: &Client,
    parts: ReportParts,
) -> Result<ClusterReport, ClientError> {
    let status = async {
        if parts.all_keyspaces { client.status().await } else { client.brief_status().await }
    };
    let (status, details, services, placement, events, mounts, buckets) = tokio::join!(
        status,
        client.status_details(),
        services(client, parts),
        placement(client, parts),
        events(client, parts),
        mounts(client),
        busiest_buckets(client, parts),
    );
    let mut report = ClusterReport::from(status?);
    report.services = services.unwrap_or_default();
    report.placement = placement;
    report.events = events;
    report.mounts = mounts;
    report.busiest_buckets = buckets;
    add_details(client, details, &mut report).await;
    Ok(report)
}

/// The report for `onefold doctor`, and a client of the node that gave it.
pub async fn doctor_report(client: Client) -> Result<(Client, ClusterReport), ClientError> {
    let (client, mut report) = match client.brief_facts().await {
        Ok(facts) => (client, ClusterReport::from(facts)),
        Err(error) if is_unknown(&error) => facts_of_another(client).await?,
        Err(error) => return Err(error),
    };
    // Only a node that knows reports has told the details already.
    if report.ownerless.is_none() {
        let (details, mounts) = tokio::join!(client.status_details(), mounts(&client));
        report.mounts = mounts;
        add_details(&client, details, &mut report).await;
    }
    Ok((client, report))
}

/// A node of 0.1.0 tells only the status, and in it where a newer one may be.
async fn facts_of_another(client: Client) -> Result<(Client, ClusterReport), ClientError> {
    let status = ClusterReport::from(client.status().await?);
    let newer = ask_others(&client, &status, report_or_facts).await;
    Ok(newer.unwrap_or((client, status)))
}

async fn report_or_facts(client: &Client) -> Result<ClusterReport, ClientError> {
    match client.report(ReportParts::for_doctor()).await {
        Err(error) if is_unknown(&error) => client.brief_facts().await.map(ClusterReport::from),
        answer => answer,
    }
}

/// Adds the details in `answer`. If the node that gave it runs 0.2.0 or earlier, those of any newer one.
async fn add_details(
    client: &Client,
    answer: Result<StatusDetails, ClientError>,
    report: &mut ClusterReport,
) {
    if let Ok(details) = answer {
        details.add_to(report);
        return;
    }
    let asking = ask_others(client, report, async |other| other.status_details().await);
    let found = timeout(DETAILS_TIMEOUT, asking).await;
    if let Ok(Some((_, details))) = found {
        details.add_to(report);
    }
}

/// The first answer of a node other than the one that gave `report`, and a client of it. Nodes of another
/// version are asked first.
async fn ask_others<T>(
    client: &Client,
    report: &ClusterReport,
    ask: impl AsyncFn(&Client) -> Result<T, ClientError>,
) -> Option<(Client, T)> {
    let asked = report.statuses().find(|status| status.node == report.answered_by);
    let mut others = Vec::new();
    for member in report.nodes.iter().filter(|member| member.node != report.answered_by) {
        if let Some(status) = &member.status {
            let is_same_version = asked.is_some_and(|asked| asked.version == status.version);
            others.push((is_same_version, member.address.clone()));
        }
    }
    others.sort_by_key(|(is_same_version, _)| *is_same_version);
    let answers = stream::iter(others).map(async |(_, address)| {
        let other = client.at(Some(report.cluster), vec![address]).ok()?;
        let answer = ask(&other).await.ok()?;
        Some((other, answer))
    });
    answers
        .buffer_unordered(OTHERS_AT_ONCE_MAX)
        .filter_map(std::future::ready)
        .boxed_local()
        .next()
        .await
}

async fn services(client: &Client, parts: ReportParts) -> Option<Vec<ServiceInfo>> {
    if !parts.services {
        return None;
    }
    timeout(EXTRAS_TIMEOUT, client.services()).await.ok()?.ok()
}

async fn placement(
    client: &Client,
    parts: ReportParts,
) -> Option<Result<PlacementStatus, RemoteError>> {
    if !parts.placement {
        return None;
    }
    Some(client.placement().await.map_err(as_remote))
}

async fn events(
    client: &Client,
    parts: ReportParts,
) -> Option<Result<Vec<ClusterEvent>, RemoteError>> {
    if !parts.events {
        return None;
    }
    Some(client.events().await.map_err(as_remote))
}

async fn mounts(client: &Client) -> Option<Mounts> {
    let files = crate::fs::mount::files(client);
    let found = timeout(MOUNTS_TIMEOUT, files.mounts()).await.ok()?.ok()?;
    if found.are_hidden { None } else { Some(found) }
}

async fn busiest_buckets(client: &Client, parts: ReportParts) -> Option<Vec<BucketLoad>> {
    if !parts.busiest_buckets {
        return None;
    }
    timeout(EXTRAS_TIMEOUT, client.busiest_buckets()).await.ok()?.ok()?
}

fn as_remote(error: ClientError) -> RemoteError {
    match error {
        ClientError::Call(CallError::Remote(error)) => error,
        other => RemoteError::new(RemoteCode::Unavailable, other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use onefold_admin::doctor::{Facts, GetFacts};
    use onefold_admin::{
        ClusterStatus, GetClusterStatus, GetStatusDetails, NodeReport, NodeStatus,
    };
    use onefold_transport::{Identity, IdentityCell, Router, Server};
    use onefold_types::{ClusterId, NodeId};

    use super::*;

    const CLUSTER: ClusterId = ClusterId(7);

    fn answering(node: NodeId, server: &Server) -> NodeReport {
        let status = NodeStatus {
            node,
            version: format!("0.{node}.0"),
            uptime_s: 0,
            etcd: String::new(),
            s3: String::new(),
            http: String::new(),
            groups: Vec::new(),
            client_ports: Vec::new(),
            serving: Default::default(),
            held: Default::default(),
            log_bytes: 0,
            log_writing_s: 0,
            table_bytes: 0,
        };
        let address = server.local_address().to_string();
        NodeReport { node, address, status: Some(status), error: None }
    }

    fn serve(server: Server, node: NodeId, router: Router) {
        let identity = Arc::new(IdentityCell::new(Identity::node(CLUSTER, node)));
        tokio::spawn(server.serve(identity, router, Default::default()));
    }

    /// A client of node 1, which knows only the status. Node 2 knows facts and details.
    async fn mixed_cluster() -> Client {
        let first = Server::bind("127.0.0.1:0").await.unwrap();
        let second = Server::bind("127.0.0.1:0").await.unwrap();
        let status = ClusterStatus {
            cluster: CLUSTER,
            answered_by: NodeId(1),
            nodes: vec![answering(NodeId(1), &first), answering(NodeId(2), &second)],
            files: None,
            keyspaces: Default::default(),
        };
        let client = Client::new(vec![first.local_address().to_string()]).unwrap();

        let mut router = Router::default();
        router.answer(GetClusterStatus, &status, async |status, ()| Ok(status));
        serve(first, NodeId(1), router);

        let mut facts = Facts::from(status);
        facts.status.answered_by = NodeId(2);
        facts.level = Some(1);
        let mut details = StatusDetails::default();
        details.workers.insert(NodeId(2), Vec::new());
        let mut router = Router::default();
        router.answer(GetFacts, &facts, async |facts, ()| Ok(facts));
        router.answer(GetStatusDetails, &details, async |details, ()| Ok(details));
        serve(second, NodeId(2), router);
        client
    }

    #[tokio::test]
    async fn the_status_of_an_old_node_gets_the_details_of_a_newer_one() {
        let client = mixed_cluster().await;
        let mut parts = ReportParts::for_doctor();
        parts.placement = true;
        let report = crate::status::report(&client, parts).await.unwrap();
        assert_eq!(report.answered_by, NodeId(1));
        assert_eq!(report.statuses().count(), 2);
        assert_eq!(report.nodes[0].workers, None);
        assert_eq!(report.nodes[1].workers, Some(Vec::new()));
        assert_eq!(report.placement.unwrap().unwrap_err().code, RemoteCode::Unsupported);
        assert!(report.events.is_none() && report.delays.is_none() && report.mounts.is_none());
    }

    #[tokio::test]
    async fn the_doctor_turns_from_a_node_without_facts_to_a_newer_one() {
        let (client, report) = doctor_report(mixed_cluster().await).await.unwrap();
        assert_eq!(report.answered_by, NodeId(2));
        assert_eq!(report.level, Some(1));
        assert_eq!(report.nodes[1].workers, Some(Vec::new()));
        assert_eq!(client.addresses(), [report.nodes[1].address.clone()]);
    }
}
