//! The cluster's calls in JSON: `POST /api/call/NAME`, by the names that they have in the audit log.

use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use onefold_admin::*;
use onefold_files::{FilePath, FileSystem, NativeFiles, RemoteFiles};
use onefold_mapreduce::methods::{
    CancelMethod, ListMethod, LogsMethod, StatusMethod, TimelineMethod,
};
use onefold_transport::{Class, Method, Peers, RequestContext};
use serde_json::json;

use crate::front::ApiRequest;
use crate::history::GetHistory;
use crate::reply::{Refusal, Reply, json, parse};
use crate::session::Session;

/// Moving a service takes longest.
const CALL_TIMEOUT: Duration = Duration::from_secs(90);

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
        pass_on!(GetPlacement, GetEvents);
        pass_on!(ListKeyspaces, CreateKeyspace, DeleteKeyspace);
        pass_on!(ListMethod, StatusMethod, TimelineMethod, LogsMethod, CancelMethod);
        pass_on!(ListServices, GetServiceLog, MoveService, RemoveService);
        pass_on!(ListRights, AddUser, RemoveUser, RemoveGroup, ChangeRights);
        pass_on!(ListS3Keys, CreateS3Key, CreateUserKey, RemoveS3Key);
        let (peers, addresses) = self.nodes();
        let files = RemoteFiles::new(peers, addresses);
        match name {
            "health" => {
                let (facts, details) = tokio::join!(
                    self.ask::<doctor::GetFacts>(&()),
                    self.ask::<onefold_admin::GetStatusDetails>(&())
                );
                let facts = facts?;
                let mut findings = doctor::judge(&facts);
                findings.extend(details.iter().flat_map(doctor::judge_workers));
                findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
                let (status, members) = (facts.status, facts.members);
                json(&json!({ "findings": findings, "status": status, "members": members }))
            }
            "files.buckets" => json(&files.list_buckets().await.map_err(Refusal::unavailable)?),
            "files.totals" => {
                let path: FilePath = parse::<String>(body)?.parse().map_err(Refusal::invalid)?;
                json(&files.totals(&path).await.map_err(Refusal::unavailable)?)
            }
            _ => Err(Refusal::unknown()),
        }
    }
}
