//! The cluster's calls in JSON: `POST /api/call/NAME`, by the names that they have in the audit log.

use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use onefold_admin::*;
use onefold_files::methods::GetStorage;
use onefold_files::{FilePath, FileSystem, FilesError, NativeFiles, Quota, RemoteFiles};
use onefold_mapreduce::methods::{
    CancelMethod, DescribeMethod, ListMethod, LogsMethod, StateMethod, StateRequest, TimelineMethod,
};
use onefold_standby::api::{GetStandby, Status as Sites};
use onefold_transport::{Class, Method, Peers, RequestContext, methods};
use onefold_types::NodeId;
use onefold_types::tagged::Tagged;
use serde_json::json;

use crate::front::ApiRequest;
use crate::health;
use crate::history::GetHistory;
use crate::reply::{Refusal, Reply, json, parse};
use crate::session::Session;

/// Moving a service takes longest.
const CALL_TIMEOUT: Duration = Duration::from_secs(90);

methods! {
    /// The latest lines of each node's audit log: of refusals, or of changes.
    465 pub ReadAudit "audit.read" bool => AuditLines, Administer on Cluster;
}

/// Lines of JSON by node; none of a node that does not answer.
pub type AuditLines = Vec<(NodeId, Option<Vec<String>>)>;

/// The node's handlers, as one user reaches them.
pub(crate) struct Calls(Peers);

impl ApiRequest {
    pub(crate) fn calls(&self, session: &Session) -> Result<Calls, Refusal> {
        let subject = session.identity.subject.clone().ok_or_else(|| {
            let reason =
                "this access key is only for files; sign in with `onefold console` for more";
            Refusal::new(StatusCode::FORBIDDEN, reason)
        })?;
        let context = RequestContext::new(Some(subject), self.client);
        Ok(Calls(self.backend.peers.in_process(self.backend.router.clone(), context)))
    }
}

impl Calls {
    /// What the client of a system is made of. Any address is this node.
    pub(crate) fn nodes(&self) -> (Peers, Vec<String>) {
        (self.0.clone(), vec![String::new()])
    }

    pub(crate) async fn ask<M: Method>(
        &self,
        request: &M::Request,
    ) -> Result<M::Response, Refusal> {
        Ok(self.0.call_address::<M>("", Class::Call, request, Bytes::new(), CALL_TIMEOUT).await?.0)
    }

    pub(crate) async fn by_name(&self, name: &str, body: &[u8]) -> Reply {
        macro_rules! pass_on {
            ($($method:ty),*) => {
                $(if name == <$method>::NAME {
                    let request = parse(body)?;
                    return json(&Box::pin(self.ask::<$method>(&request)).await?);
                })*
            };
        }
        pass_on!(GetHistory, DrainNode, RemoveNode, InviteNode, ScrubFiles);
        pass_on!(GetPlacement, GetEvents, GetBusiestBuckets);
        pass_on!(GetBackupSchedule, ReadAudit);
        pass_on!(ListKeyspaces, CreateKeyspace, DeleteKeyspace);
        pass_on!(ListMethod, TimelineMethod, LogsMethod, CancelMethod);
        pass_on!(DescribeMethod);
        pass_on!(ListServices, GetServiceLog, MoveService, RemoveService);
        pass_on!(ListRights, AddUser, RemoveUser, RemoveGroup, ChangeRights);
        pass_on!(ListNetworkGrants, GrantNetwork, RevokeNetwork);
        pass_on!(ListS3Keys, CreateS3Key, CreateUserKey, RemoveS3Key);
        let (peers, addresses) = self.nodes();
        let files = RemoteFiles::new(peers, addresses);
        match name {
            "health" => {
                let report = self.report().await?;
                json(&health::for_page(report, parse(body)?))
            }
            GetStandby::NAME => json(&with_ids_as_text(&self.ask::<GetStandby>(&()).await?)),
            StateMethod::NAME => {
                let request = Tagged::new(&StateRequest::new(parse(body)?));
                let answer = self.ask::<StateMethod>(&request).await?;
                let state = answer.decode().map_err(Refusal::unavailable)?;
                json(&state.with_warnings_as_counters())
            }
            GetAccountUsage::NAME => {
                let answer = self.ask::<GetAccountUsage>(&()).await?;
                json(&answer.decode().map_err(Refusal::unavailable)?)
            }
            ListBackups::NAME => {
                let answer = self.ask::<ListBackups>(&()).await?;
                json(&answer.decode().map_err(Refusal::unavailable)?)
            }
            ListNamedKeys::NAME => {
                let answer = self.ask::<ListNamedKeys>(&()).await?;
                json(&answer.decode().map_err(Refusal::unavailable)?.keys)
            }
            ListServiceDetails::NAME => {
                let answer = self.ask::<ListServiceDetails>(&()).await?;
                json(&answer.decode().map_err(Refusal::unavailable)?.services)
            }
            RestartService::NAME => {
                let change = ServiceChange::new(&parse::<String>(body)?);
                json(&self.ask::<RestartService>(&Tagged::new(&change)).await?)
            }
            "files.buckets" => json(&files.list_buckets().await.map_err(Refusal::unavailable)?),
            "files.bucket" => {
                let name: String = parse(body)?;
                let storage = self.ask::<GetStorage>(&name).await?.map_err(Refusal::unavailable)?;
                let bucket = files.head_bucket(&name).await.map_err(Refusal::unavailable)?;
                json(&json!({
                    "used": bucket.used,
                    "quota": bucket.quota,
                    "storage": storage.storage.to_string(),
                    "code": storage.code.map(|code| code.to_string()),
                    "problem": storage.problem,
                }))
            }
            "files.set_quota" => {
                let (bucket, quota): (String, Quota) = parse(body)?;
                json(&files.set_quota(&bucket, quota).await.map_err(refusal_of_files)?)
            }
            "files.totals" => {
                let path: FilePath = parse::<String>(body)?.parse().map_err(Refusal::invalid)?;
                json(&files.totals(&path).await.map_err(Refusal::unavailable)?)
            }
            _ => Err(Refusal::unknown()),
        }
    }
}

/// The client of files reports a missing right as an invalid request.
fn refusal_of_files(error: FilesError) -> Refusal {
    match error {
        FilesError::NoSuchBucket { .. } => Refusal::new(StatusCode::NOT_FOUND, error),
        FilesError::Invalid { .. } | FilesError::InvalidBucketName { .. } => {
            Refusal::invalid(error)
        }
        _ => Refusal::unavailable(error),
    }
}

/// JavaScript's numbers cannot hold the ids of clusters.
fn with_ids_as_text(sites: &Sites) -> serde_json::Value {
    let mut shown = json!(sites);
    if let Some(following) = &sites.following {
        shown["following"]["primary"] = following.primary.to_string().into();
    }
    for (at, standby) in sites.standbys.iter().enumerate() {
        shown["standbys"][at]["cluster"] = standby.cluster.to_string().into();
    }
    shown
}
