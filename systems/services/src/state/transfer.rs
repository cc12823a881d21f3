//! State transfer: a new backup gets the primary's state, and then its log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_pair::{Base, Installed, Service, View};
use onefold_transport::{CallError, Class, RemoteCode, RemoteError};
use onefold_types::NodeId;
use parking_lot::Mutex;

use super::format::{Decoder, encode};
use crate::context::Context;
use crate::methods::{Install, Piece};
use crate::store::Deployment;

/// How long a node may take for one piece; for the last one it makes the program, too.
const PIECE_TIMEOUT: Duration = Duration::from_secs(60);

/// A transfer without a piece for so long is forgotten.
const SILENCE: Duration = Duration::from_secs(120);

/// Most states that come to a node at once.
const TRANSFERS_MAX: usize = 64;

/// Gives a state to a node; says what that installed.
pub(crate) async fn send(
    context: &Context,
    to: NodeId,
    deployment: &Deployment,
    view: View,
    base: &Base,
) -> Result<Option<Installed>, CallError> {
    let transfer = rand::random();
    let mut pieces = encode(base).enumerate().peekable();
    let mut installed = None;
    while let Some((number, body)) = pieces.next() {
        let piece = Piece {
            deployment: deployment.clone(),
            view,
            transfer,
            number: number as u64,
            is_last: pieces.peek().is_none(),
        };
        let call = context.peers.call::<Install>(to, Class::Bulk, &piece, body, PIECE_TIMEOUT);
        installed = call.await?.0;
    }
    Ok(installed)
}

struct Incoming {
    transfer: u64,
    next: u64,
    decoder: Decoder,
    last_piece: Instant,
}

/// The states that are on their way to this node.
#[derive(Default)]
pub(crate) struct IncomingTransfers {
    incoming: Mutex<BTreeMap<String, Incoming>>,
}

impl IncomingTransfers {
    /// Takes a piece; the state when it was the last one.
    pub(crate) fn take(&self, piece: &Piece, body: &[u8]) -> Result<Option<Base>, RemoteError> {
        let refuse = |reason: String| RemoteError::new(RemoteCode::Invalid, reason);
        let name = &piece.deployment.name;
        let mut incoming = self.incoming.lock();
        incoming.retain(|_, other| other.last_piece.elapsed() < SILENCE);
        if piece.number == 0 {
            if incoming.len() >= TRANSFERS_MAX {
                let reason = "too many services come to this node at once";
                return Err(RemoteError::new(RemoteCode::Overloaded, reason));
            }
            let (transfer, decoder) = (piece.transfer, Decoder::default());
            let new = Incoming { transfer, next: 0, decoder, last_piece: Instant::now() };
            incoming.insert(name.clone(), new);
        }
        let found = incoming.get_mut(name);
        let Some(found) =
            found.filter(|it| it.transfer == piece.transfer && it.next == piece.number)
        else {
            return Err(refuse("a piece of the state is missing".to_owned()));
        };
        (found.next, found.last_piece) = (piece.number + 1, Instant::now());
        found.decoder.push(body).map_err(|error| refuse(error.to_string()))?;
        if !piece.is_last {
            return Ok(None);
        }
        let whole = incoming.remove(name).map(|it| it.decoder.finish()).transpose();
        whole.map_err(|error| refuse(error.to_string()))
    }
}

/// Makes a service of a state, and checks that it is the same.
pub(crate) async fn install(
    context: &Arc<Context>,
    deployment: &Deployment,
    base: Base,
) -> Result<Service<crate::modules::ModuleLoader>, String> {
    let loader = context.modules.loader(deployment);
    let installing = tokio::task::spawn_blocking(move || Service::install(loader, base));
    let installed = installing.await.map_err(|_| "making the program failed".to_owned())?;
    installed.map_err(|error| error.to_string())
}
