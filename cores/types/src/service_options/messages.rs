//! What operators ask about services beyond the calls of release 0.3.0, and what they are told.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use crate::NodeId;
use crate::service::NewService;
use crate::tagged::Record;
use serde::{Deserialize, Serialize};

use super::{HostName, OptionChange, ServiceKind};

/// Largest module of a service.
pub const MODULE_BYTES_MAX: usize = 128 << 20;

/// Names a module that a client sends in pieces. The client draws it at random.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct UploadId(pub u64);

/// Where a piece of a module belongs.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ModulePiece {
    /// The service, which need not exist yet.
    pub service: String,
    /// The upload.
    pub upload: UploadId,
    /// Bytes of the module before this piece.
    pub offset: u64,
}

impl ModulePiece {
    /// The piece of `upload` that begins at byte `offset` of the module.
    pub fn new(service: String, upload: UploadId, offset: u64) -> Self {
        Self { service, upload, offset }
    }
}

/// A service to be deployed, with its options.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DeployRequest {
    /// The service.
    pub service: NewService,
    /// Its options.
    pub options: Vec<OptionChange>,
    /// Its module, unless that is the body of the call.
    pub upload: Option<UploadId>,
}

impl DeployRequest {
    /// A request whose module is the body of the call.
    pub fn new(service: NewService, options: Vec<OptionChange>) -> Self {
        Self { service, options, upload: None }
    }
}

impl Record for DeployRequest {
    const NAME: &'static str = "the request to deploy a service";
}

/// What goes with an upgrade, a restart or a change of options.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ServiceChange {
    /// The service.
    pub service: String,
    /// How its options change.
    pub options: Vec<OptionChange>,
    /// Whether the memory of a WASI program may be discarded. Its scratch files stay.
    pub may_lose_memory: bool,
    /// Whether a restart may discard the unusable log of a durable service, and with it all that came after the last
    /// snapshot.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub may_lose_log: bool,
    /// The module of an upgrade, unless that is the body of the call. The client sets it.
    pub upload: Option<UploadId>,
}

impl ServiceChange {
    /// A change that leaves the service its options and its memory.
    pub fn new(service: &str) -> Self {
        Self { service: service.into(), ..Self::default() }
    }
}

impl Record for ServiceChange {
    const NAME: &'static str = "the change of a service";
}

/// What a primary says of its program.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ProgramReport {
    /// Whether a WASI program has not waited for anything yet.
    pub is_starting: bool,
    /// Why a WASI program has failed. It serves nobody until it is restarted.
    pub failure: Option<String>,
    /// Bytes of its scratch files.
    pub scratch_bytes: u64,
    /// Orders that are not carried out yet.
    pub waiting_orders: u64,
    /// Outgoing calls that have not ended.
    pub open_calls: u64,
    /// Whether it is a WASI program that was started below format level 5, in a cluster that has that level now.
    pub has_former_rules: bool,
    /// Why the log of a durable service has been refusing a write for some seconds. Its clients wait meanwhile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_error: Option<String>,
}

/// What is known of a service beside its `ServiceInfo`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ServiceDetails {
    /// What its module is written for.
    pub kind: ServiceKind,
    /// Its host names.
    pub hosts: BTreeSet<HostName>,
    /// The encrypted nodes whose certificate lacks one of those names.
    pub nodes_without_certificate: BTreeSet<NodeId>,
    /// Most bytes of its memory and its scratch files.
    pub memory_bytes_max: Option<u64>,
    /// For how many seconds its program may compute. Nothing below format level 5.
    pub compute_seconds: Option<u32>,
    /// Nothing while its primary does not answer.
    pub program: Option<ProgramReport>,
}

impl ServiceDetails {
    /// Why its program has failed, if it has.
    pub fn failure(&self) -> Option<&str> {
        self.program.as_ref()?.failure.as_deref()
    }
}

/// The details of services.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct AllServiceDetails {
    /// By name.
    pub services: BTreeMap<String, ServiceDetails>,
}

impl Record for AllServiceDetails {
    const NAME: &'static str = "the list of services";
}
