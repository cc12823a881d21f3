//! The calls between nodes (401 to 416, and from 750). Those of clients are `onefold-admin`'s.

use std::time::Duration;

use bytes::Bytes;
use onefold_pair::{ChannelId, ChannelKind, Installed, ModuleId, Reply, View};
use onefold_transport::methods;
use onefold_types::service::{Compilation, ServiceEndpoint, ServiceLine, ServiceReport};
use onefold_types::service_options::{AllServiceDetails, FileSet, FilesRequest, ServiceOptions};
use onefold_types::tagged::Tagged;
use serde::{Deserialize, Serialize};

use crate::bucket;
use crate::store::Deployment;

methods! {
    /// From a front to the primary: a client's message, which travels in the body, for replies.
    401 pub(crate) Exchange "service.exchange" ExchangeRequest => Vec<(u64, Reply)>, Peer on Cluster;
    /// From a front to the primary: the client of a channel is gone.
    402 pub(crate) CloseChannel "service.close_channel" (String, ChannelId) => (), Peer on Cluster;
    /// From a primary to who shall become the backup: a piece of the state. The last one is answered
    /// with what was installed.
    403 pub(crate) Install "service.install" Piece => Option<Installed>, Peer on Cluster;
    /// Whether a node has a replica of a service, and in which view.
    404 pub(crate) Holds "service.holds" String => Option<View>, Peer on Cluster;
    /// What a node's replicas and ports say.
    405 pub(crate) Report "service.report" () => Vec<MemberReport>, Peer on Cluster;
    /// The log of a service whose primary is asked.
    406 pub(crate) Lines "service.lines" String => Vec<ServiceLine>, Peer on Cluster;
    /// Another module for a service whose primary is asked; the answer is why that failed.
    407 pub(crate) Replace "service.replace" (String, ModuleId) => Option<String>, Peer on Cluster;
    /// What the channels of a node's clients have in common, in the process that it is now.
    409 pub(crate) GetFront "service.front" () => u64, Peer on Cluster;
    /// Has a primary answer nobody, or with `false` go on. Says whether a snapshot has all that it answered.
    410 pub(crate) Halt "service.halt" (String, bool) => bool, Peer on Cluster;
    /// Has a primary hand over to its backup.
    408 pub(crate) HandOver "service.hand_over" String => (), Peer on Cluster;
    /// A node's target, and what it has of a module's machine code.
    412 pub(crate) FindCode "service.find_code" ModuleId => (String, CodeState), Peer on Cluster;
    /// A piece of that code from an offset on, in the body; an empty one at its end.
    413 pub(crate) ReadCode "service.read_code" (ModuleId, u64) => (), Peer on Cluster;
    /// Answered when a node has a module ready to run.
    414 pub(crate) PrepareModule "service.prepare_module" ModuleFile => (), Peer on Cluster;
    /// What a node is compiling.
    415 pub(crate) ListCompilations "service.compilations" () => Vec<Compilation>, Peer on Cluster;
    /// Succeeds if the node leads the system group, and the caller answers a call of it.
    416 pub(crate) CallBack "service.call_back" () => (), Peer on Cluster;
    /// What a node adds to the port of a service.
    750 pub(crate) GetPortOffset "service.port_offset" () => u16, Peer on Cluster;
    /// What a node's primaries and its certificate add to the details of services.
    751 pub(crate) ReportDetails "service.report_details" () => Tagged<AllServiceDetails>, Peer on Cluster;
    /// Has a primary start a process of this module with the files of the present one, and with these options.
    /// The answer is why that failed.
    752 pub(crate) Relaunch "service.relaunch" (Deployment, Tagged<ServiceOptions>) => Option<String>, Peer on Cluster;
    /// Has a member's log mask the secrets of these options.
    753 pub(crate) Mask "service.mask" (String, Tagged<ServiceOptions>) => (), Peer on Cluster;
    /// A page of a copy of a primary's scratch files, or why there is none.
    755 pub(crate) ReadFiles "service.read_files" FilesRequest => Result<Tagged<FileSet>, String>, Peer on Cluster;
    /// Has a primary go on with the mode and the memory of this record, or says why it cannot.
    756 pub(crate) Reconfigure "service.reconfigure" Deployment => Result<(), String>, Peer on Cluster;
}

/// A client's message on its way to the primary.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ExchangeRequest {
    pub(crate) service: String,
    pub(crate) channel: ChannelId,
    pub(crate) kind: ChannelKind,
    pub(crate) sequence: u64,
    pub(crate) received: u64,
    pub(crate) key: Option<Bytes>,
    /// How long to wait for replies.
    pub(crate) wait_ms: u64,
}

/// A piece of a service's state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Piece {
    pub(crate) deployment: Deployment,
    pub(crate) view: View,
    /// Drawn at random for each transfer.
    pub(crate) transfer: u64,
    /// Its number, from 0.
    pub(crate) number: u64,
    pub(crate) is_last: bool,
}

/// What a node says of a service.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct MemberReport {
    pub(crate) service: String,
    /// Of the primary only.
    pub(crate) running: Option<ServiceReport>,
    /// Not the deployment's if it began anew from a snapshot that is older than its upgrade.
    pub(crate) module: Option<ModuleId>,
    pub(crate) endpoint: Option<ServiceEndpoint>,
}

/// A body that carries nothing.
pub(crate) const NOTHING: Bytes = Bytes::new();

/// How long another node may take to say how its replicas are.
pub(crate) const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// What a node has of a module's code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CodeState {
    Absent,
    Claimed,
    Compiling,
    Ready,
}

/// Where a service's module is in the bucket.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ModuleFile {
    pub(crate) service: String,
    pub(crate) key: String,
    pub(crate) id: ModuleId,
}

impl ModuleFile {
    pub(crate) fn of(deployment: &Deployment, id: ModuleId) -> Self {
        let key = format!("{}modules/{id}.wasm", bucket::folder(deployment));
        Self { service: deployment.name.clone(), key, id }
    }
}
