//! What a command says beside its operation: who has asked for it, and on which conditions it counts.
//!
//! The log has each such field as a variant of [`Command`] that wraps another one.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use bytes::Bytes;
use onefold_files_api::FilesError;
use onefold_files_api::Removal;
use onefold_files_api::settings::BucketSetting;
use onefold_types::{ClusterTime, Feature, Term};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::command::Command;
use crate::guards::GuardSwap;
use crate::query::Query;
use crate::state::{Applied, Change};

/// The pattern of the variants that are envelopes, with a pattern for the command inside.
macro_rules! enveloped {
    ($command:pat) => {
        Command::Keeping($command)
            | Command::Guarded { command: $command, .. }
            | Command::Decision { command: $command, .. }
            | Command::Requested { command: $command, .. }
            | Command::Originated { command: $command, .. }
            | Command::Presuming { command: $command, .. }
    };
}
pub(crate) use enveloped;

/// Where a change of files comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// A user, an access key, or `Anonymous`. It is empty if it is not known.
    pub requester: String,
    /// The client's address.
    pub address: Option<IpAddr>,
    /// What the user did, if the operation alone does not tell.
    pub action: Option<UserAction>,
}

/// A request that reaches the namespace as a put. New variants go last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserAction {
    /// An upload by an HTML form.
    FormUpload,
    /// A copy, which writes its bytes anew if their encryption changes.
    Copy,
    /// Such a copy, of the latest version of a file onto itself.
    CopyOntoItself,
}

/// The settings of a bucket by which a request was judged, although they were read before it came.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Presumption {
    /// The bucket.
    pub bucket: String,
    /// Which settings.
    pub settings: Vec<BucketSetting>,
    /// A digest of their values, since a policy is larger than most puts.
    digest: [u8; 16],
}

impl Presumption {
    /// Presumes that these settings have these values.
    pub fn new(bucket: &str, settings: Vec<BucketSetting>, values: &[Option<Bytes>]) -> Self {
        Self { bucket: bucket.to_owned(), settings, digest: digest(values) }
    }

    /// Compares it with the values that the settings have now.
    ///
    /// # Errors
    /// `PreconditionFailed` if they differ.
    pub fn check(&self, values: &[Option<Bytes>]) -> Result<(), FilesError> {
        if digest(values) == self.digest {
            return Ok(());
        }
        let reason = "the settings of the bucket have changed".to_owned();
        Err(FilesError::PreconditionFailed {
            bucket: self.bucket.clone(),
            key: String::new(),
            reason,
        })
    }
}

/// The first half of a SHA-256. Every replica has to come to the same one, so this is a format.
fn digest(values: &[Option<Bytes>]) -> [u8; 16] {
    let mut hash = Sha256::new();
    for value in values {
        let length = value.as_ref().map_or(u32::MAX, |bytes| bytes.len() as u32);
        hash.update(length.to_be_bytes());
        hash.update(value.as_deref().unwrap_or_default());
    }
    *hash.finalize().first_chunk().expect("a SHA-256 is longer")
}

/// All that wraps one operation.
#[derive(Debug, Default)]
pub(crate) struct Envelope {
    pub(crate) origin: Option<Origin>,
    /// A file that the operation replaces is kept as removed.
    pub(crate) keeps_replaced: bool,
    /// The operation is carried out together with this swap, or not at all.
    pub(crate) guard: Option<GuardSwap>,
    /// The operation counts only in the log of the leader of this term.
    pub(crate) term: Option<Term>,
    /// The operation counts only if this holds.
    pub(crate) presumption: Option<Presumption>,
}

/// The level of a command. Release 0.4.0 names none, but only its commands have a reversible time. Those of earlier
/// releases cannot be told apart, and count as level 0.
pub(crate) fn level_of(named: Option<u32>, time: ClusterTime) -> u32 {
    let unnamed = if time.is_reversible { Feature::ReversibleTime.level() } else { 0 };
    named.unwrap_or(unnamed)
}

impl Command {
    /// Takes it apart into its envelope and its operation.
    pub(crate) fn open(self) -> (Envelope, Self) {
        let mut envelope = Envelope::default();
        let mut command = self;
        loop {
            command = match command {
                Self::Keeping(command) => {
                    envelope.keeps_replaced = true;
                    *command
                }
                Self::Guarded { swap, command } => {
                    envelope.guard = Some(swap);
                    *command
                }
                Self::Decision { term, command } => {
                    envelope.term = Some(term);
                    *command
                }
                Self::Requested { requester, command } => {
                    envelope.origin = Some(Origin { requester, ..Origin::default() });
                    *command
                }
                Self::Originated { origin, command } => {
                    envelope.origin = Some(origin);
                    *command
                }
                Self::Presuming { presumption, command } => {
                    envelope.presumption = Some(presumption);
                    *command
                }
                operation => return (envelope, operation),
            };
        }
    }

    /// The command within its envelope.
    pub fn operation(&self) -> &Self {
        match self {
            enveloped!(command) => command.operation(),
            operation => operation,
        }
    }

    /// The same command, which keeps the file that it replaces.
    pub fn keeping(self) -> Self {
        Self::Keeping(Box::new(self))
    }

    /// The form that names as much of its origin as a cluster of this level can keep, if it is a client's change of
    /// files.
    pub fn with_origin(&self, origin: &Origin, level: u32) -> Option<Self> {
        if !Feature::ChangeJournal.is_in(level) || !self.describe().names_origin {
            return None;
        }
        let command = Box::new(self.clone());
        if Feature::EventDetails.is_in(level) {
            return Some(Self::Originated { origin: origin.clone(), command });
        }
        Some(Self::Requested { requester: origin.requester.clone(), command })
    }
}

impl Change<'_> {
    /// Checks the conditions of an envelope, and notes what it says for the operation.
    pub(crate) fn heed(&mut self, envelope: Envelope) -> Applied<()> {
        let Envelope { origin, keeps_replaced, guard, term, presumption } = envelope;
        if term.is_some_and(|term| term != self.term) {
            let reason = "the leader that decided this was replaced".to_owned();
            return Err(FilesError::Unavailable { reason }.into());
        }
        if let Some(presumption) = presumption {
            presumption
                .check(&Query(&self.table).settings(&presumption.bucket, &presumption.settings)?)?;
        }
        if let Some(swap) = guard {
            self.swap_guard(swap)?;
        }
        if keeps_replaced {
            self.replaced = Removal::Undoable;
        }
        if let Some(origin) = origin {
            self.notes.set_origin(origin);
        }
        Ok(())
    }
}
