//! Services: programs that survive their machine.

use onefold_transport::methods;
use onefold_types::service::{Epoch, Mode, ModuleId, Position};
use onefold_types::{NodeId, Timestamp};
use serde::{Deserialize, Serialize};

methods! {
    /// Deploys a service, whose module travels in the body; answers once it runs.
    384 pub DeployService "service.deploy" NewService => ServiceInfo, Own on Service;
    /// Lists the services with what the nodes say about them.
    385 pub ListServices "service.list" () => Vec<ServiceInfo>, Monitor on Service;
    /// The last lines that a service wrote into its log.
    386 pub GetServiceLog "service.log" String => Vec<ServiceLine>, Read on Service;
    /// Has another module, which travels in the body, take over a service's state.
    387 pub UpgradeService "service.upgrade" String => ServiceInfo, Write on Service;
    /// Lets a service's backup lead, without losing a request.
    388 pub MoveService "service.move" String => ServiceInfo, Operate on Service;
    /// Removes a service with its state.
    389 pub RemoveService "service.remove" String => (), Delete on Service;
    /// Who compiles a module for a service of this name, which need not exist yet.
    399 pub GetCompilation "service.compilation" String => Option<Compilation>, Read on Service;
}

/// What a service's port speaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Protocol {
    /// Whatever a client begins with.
    #[default]
    Any,
    /// HTTP only.
    Http,
    /// Bytes only.
    Tcp,
}

/// A service to be deployed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewService {
    /// Its name: 1 to 63 lower-case letters, digits and hyphens, a letter first and no hyphen last.
    pub name: String,
    /// The port at which every node serves it, which adds its own offset to it.
    pub port: u16,
    /// What it survives.
    pub mode: Mode,
    /// What its port speaks.
    pub protocol: Protocol,
    /// Most bytes of its memory; none for the default.
    pub memory_bytes_max: Option<u64>,
    /// Drawn at random: asked again with the same one it is the same service, and no error.
    pub token: u64,
}

/// How a service is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ServiceState {
    /// Its first primary begins it, or it is begun anew from a snapshot.
    Starting,
    /// It serves, and survives what it is meant to survive.
    Protected,
    /// It serves, and has no backup at the moment.
    Alone,
    /// Nobody who runs it answers.
    Unavailable,
}

impl ServiceState {
    /// What a person calls it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Protected => "protected",
            Self::Alone => "alone",
            Self::Unavailable => "unavailable",
        }
    }
}

/// A service as the cluster knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceInfo {
    /// Its name.
    pub name: String,
    /// How it is.
    pub state: ServiceState,
    /// What it survives.
    pub mode: Mode,
    /// The port that it was given.
    pub port: u16,
    /// What its port speaks.
    pub protocol: Protocol,
    /// The SHA-256 of its module.
    pub module: ModuleId,
    /// When it was deployed.
    pub deployed: Timestamp,
    /// How often who serves it has changed.
    pub epoch: Epoch,
    /// Whose answers count.
    pub primary: NodeId,
    /// Who would take over.
    pub backup: Option<NodeId>,
    /// Where clients reach it, by node.
    pub endpoints: Vec<ServiceEndpoint>,
    /// What its primary says.
    pub running: Option<ServiceReport>,
    /// What went wrong last, if it matters still.
    pub problem: Option<String>,
}

/// Where clients reach a service on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceEndpoint {
    /// The node.
    pub node: NodeId,
    /// The address.
    pub address: String,
    /// Why the node does not listen there.
    pub problem: Option<String>,
}

/// What the primary of a service says about it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceReport {
    /// Events that made its state.
    pub position: Position,
    /// Bytes that the backup, or the durable log, is behind.
    pub lag_bytes: u64,
    /// Bytes of its memory that are not zero.
    pub memory_bytes: u64,
    /// Open connections.
    pub connections: u64,
    /// Events that it could not handle since it runs here.
    pub faults: u64,
    /// How often a backup took over since it was deployed.
    pub fail_overs: u64,
    /// When its state was last written to the cluster's files.
    pub snapshot: Option<Timestamp>,
}

/// A module that a node is compiling.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Compilation {
    /// The service that needs it.
    pub service: String,
    /// The node.
    pub node: NodeId,
    /// The size of the module.
    pub module_bytes: u64,
    /// Seconds since the node began.
    pub elapsed_s: u64,
}

impl Compilation {
    /// A module of so many bytes that a node has been compiling for so many seconds.
    pub fn new(service: String, node: NodeId, module_bytes: u64, elapsed_s: u64) -> Self {
        Self { service, node, module_bytes, elapsed_s }
    }
}

/// A line of a service's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceLine {
    /// When it was written.
    pub time: Timestamp,
    /// The line.
    pub text: String,
}
