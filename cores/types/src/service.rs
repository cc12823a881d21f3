//! What operators see of a replicated service. What decides about it is `onefold-pair`.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{NodeId, Timestamp};

/// The number of a service's view, which names its primary and backup. Each change raises it by one.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Epoch(pub u64);

impl Epoch {
    /// The next one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// The one before, if there is one.
    #[must_use]
    pub const fn before(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// What a service survives, chosen when it is deployed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// The loss of one machine: an answer leaves when the backup holds what caused it in memory.
    #[default]
    Pair,
    /// The loss of power everywhere: an answer leaves when a majority has on disk what caused it.
    Durable,
}

/// The place of an entry in a service's log; the first has position 1.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Position(pub u64);

impl Position {
    /// Before the first entry.
    pub const ZERO: Self = Self(0);

    /// The next one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The SHA-256 of a program's module. People and JSON see it in hexadecimal digits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModuleId(pub [u8; 32]);

impl ModuleId {
    fn from_hexadecimal(text: &str) -> Option<Self> {
        let mut id = [0; 32];
        if text.len() != 2 * id.len() {
            return None;
        }
        for (byte, digits) in id.iter_mut().zip(text.as_bytes().chunks(2)) {
            let digits = core::str::from_utf8(digits).ok()?;
            *byte = u8::from_str_radix(digits, 16).ok()?;
        }
        Some(Self(id))
    }
}

impl fmt::Display for ModuleId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl Serialize for ModuleId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'a> Deserialize<'a> for ModuleId {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        if !deserializer.is_human_readable() {
            return <[u8; 32]>::deserialize(deserializer).map(Self);
        }
        let text = String::deserialize(deserializer)?;
        Self::from_hexadecimal(&text)
            .ok_or_else(|| D::Error::custom("a module's hash has 64 hexadecimal digits"))
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_is_named_by_exactly_64_digits() {
        let id = ModuleId(core::array::from_fn(|at| 7 * at as u8));
        let text = id.to_string();
        assert_eq!(ModuleId::from_hexadecimal(&text), Some(id));
        assert_eq!(ModuleId::from_hexadecimal(&text[2..]), None);
        assert_eq!(ModuleId::from_hexadecimal(&format!("{text}00")), None);
        assert_eq!(ModuleId::from_hexadecimal(&"x".repeat(64)), None);
    }
}
