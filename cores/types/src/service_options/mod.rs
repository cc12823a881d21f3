//! The options of a service, whom it may call, and what operators are told of it.
//!
//! ```text
//! options       what a service is given beside its module, and how that changes
//! destination   origins, and the patterns of allow-lists
//! host_name     names in DNS, and patterns of them
//! address       networks, and which addresses are not public
//! grant         users' rights to call hosts and to serve host names
//! proxy         the proxies whose word on clients counts
//! files         files that go into a program, and come out
//! messages      what operators ask, and the details that they are told
//! ```
//!
//! Clients and nodes share these types. None of them shows a secret in an error or in `Debug`.

/// Stores and sends a type as the text that people write, and checks it when it is read.
macro_rules! serde_as_text {
    ($type:ty) => {
        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(&alloc::string::ToString::to_string(self))
            }
        }

        impl<'a> serde::Deserialize<'a> for $type {
            fn deserialize<D: serde::Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
                let text =
                    <alloc::string::String as serde::Deserialize>::deserialize(deserializer)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}

mod address;
mod destination;
mod files;
mod grant;
mod host_name;
mod messages;
mod options;
mod proxy;
mod secret;

pub use address::Restriction;
pub use destination::{Destination, Origin};
pub use files::{FileContent, FileSet, FileSetId, FilesRequest};
pub use grant::NetworkGrant;
pub use host_name::{HostName, HostPattern};
pub use messages::{
    AllServiceDetails, DeployRequest, MODULE_BYTES_MAX, ModulePiece, ProgramReport, ServiceChange,
    ServiceDetails, UploadId,
};
pub use options::{
    COMPUTE_SECONDS_DEFAULT, COMPUTE_SECONDS_MAX, OptionChange, OptionsSummary, ServiceKind,
    ServiceOptions,
};
pub use proxy::TrustedProxy;
pub use secret::{OriginHeader, SecretText, is_connection_header};

/// Why an option or a grant is refused, and what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidOption(alloc::string::String);

fn invalid<T>(reason: impl Into<alloc::string::String>) -> Result<T, InvalidOption> {
    Err(InvalidOption(reason.into()))
}
