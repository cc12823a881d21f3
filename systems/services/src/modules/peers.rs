//! Getting machine code from other nodes, and agreeing on which of them compiles.
//!
//! A node claims a module before it asks the others, so of two that ask at once at least one sees the other.
//! The higher number withdraws; the lower one waits until it has. A node that does not answer is left out,
//! so at worst both sides of a partition compile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use onefold_pair::ModuleId;
use onefold_transport::{Class, RemoteCode, RemoteError, Router};
use onefold_types::NodeId;
use onefold_types::service::Compilation;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{ModuleStore, Phase};
use crate::methods::{
    CodeState, FindCode, ListCompilations, ModuleFile, NOTHING, PrepareModule, REPORT_TIMEOUT,
    ReadCode,
};

/// How long a node may take to say whether it has the code.
const FIND_TIMEOUT: Duration = Duration::from_secs(2);

/// Pause before the nodes are asked again.
const FIND_PAUSE: Duration = Duration::from_millis(200);

/// Bytes of code in one answer, and how long that may take.
const PIECE_BYTES: usize = 4 << 20;
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);

/// Most bytes of code that are taken for one module.
const CODE_BYTES_MAX: usize = 1 << 30;

/// How long another node may take to have a module ready. The connection to one that dies ends long before.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(3600);

/// How long code stays in memory after a piece of it was asked for.
const OFFER_TIME: Duration = Duration::from_secs(5);

/// The code that other nodes are fetching, up to [`CODE_BYTES_MAX`] together. A file is read and decrypted as a
/// whole, so that is done once for all its pieces and all nodes.
#[derive(Default)]
pub(super) struct Offers(Mutex<Vec<Offer>>);

struct Offer {
    id: ModuleId,
    code: Bytes,
    asked_at: Instant,
}

impl Offers {
    fn get(&self, id: ModuleId, read: impl FnOnce() -> Option<Bytes>) -> Option<Bytes> {
        let mut offers = self.0.lock();
        let code = match offers.iter().position(|offer| offer.id == id) {
            Some(at) => offers.remove(at).code,
            None => read()?,
        };
        let room_bytes = CODE_BYTES_MAX.saturating_sub(code.len());
        while offers.iter().map(|offer| offer.code.len()).sum::<usize>() > room_bytes {
            offers.remove(0);
        }
        offers.push(Offer { id, code: code.clone(), asked_at: Instant::now() });
        Some(code)
    }

    /// Forgets the code of a file that was replaced.
    pub(super) fn withdraw(&self, id: ModuleId) {
        self.0.lock().retain(|offer| offer.id != id);
    }

    /// Never waits for the disk: while a file is read, the next call will do.
    pub(super) fn expire(&self) {
        if let Some(mut offers) = self.0.try_lock() {
            offers.retain(|offer| offer.asked_at.elapsed() < OFFER_TIME);
        }
    }
}

/// What a node does next that needs the code.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    Fetch(NodeId),
    Compile,
    Wait { keeps_claim: bool },
}

/// Decides by what the nodes with the same target said, which were asked after `own` claimed or did not.
fn next_step(own: NodeId, has_claimed: bool, others: &BTreeMap<NodeId, CodeState>) -> Step {
    let first = |state| others.iter().find(|(_, it)| **it == state).map(|(node, _)| *node);
    match (first(CodeState::Ready), first(CodeState::Compiling), first(CodeState::Claimed)) {
        (Some(holder), ..) => Step::Fetch(holder),
        (None, Some(_), _) => Step::Wait { keeps_claim: false },
        (None, None, Some(rival)) => Step::Wait { keeps_claim: own < rival },
        (None, None, None) if has_claimed => Step::Compile,
        (None, None, None) => Step::Wait { keeps_claim: true },
    }
}

impl ModuleStore {
    /// Waits until a node has the code that was not `tried` yet. `None` when this one shall compile.
    pub(super) async fn find_holder(
        self: &Arc<Self>,
        id: ModuleId,
        tried: &BTreeSet<NodeId>,
        phase: &watch::Sender<Phase>,
    ) -> Option<NodeId> {
        let target = self.offload(|it| it.engine.target()).await?;
        let mut claims = true;
        loop {
            phase.send_replace(if claims { Phase::Claimed } else { Phase::Looking });
            match next_step(self.node, claims, &self.ask_others(id, &target, tried).await) {
                Step::Compile => return None,
                Step::Fetch(node) => {
                    phase.send_replace(Phase::Looking);
                    return Some(node);
                }
                Step::Wait { keeps_claim } => claims = keeps_claim,
            }
            tokio::time::sleep(FIND_PAUSE).await;
        }
    }

    /// What the nodes with a target say, up to the first that has the code.
    async fn ask_others(
        &self,
        id: ModuleId,
        target: &str,
        tried: &BTreeSet<NodeId>,
    ) -> BTreeMap<NodeId, CodeState> {
        let ask =
            |node| async move { (node, self.peers.ask::<FindCode>(node, &id, FIND_TIMEOUT).await) };
        let mut asked: FuturesUnordered<_> =
            self.others().filter(|node| !tried.contains(node)).map(ask).collect();
        let mut states = BTreeMap::new();
        while let Some((node, answer)) = asked.next().await {
            let Some((_, state)) = answer.ok().filter(|(its, _)| its == target) else { continue };
            states.insert(node, state);
            if state == CodeState::Ready {
                break;
            }
        }
        states
    }

    fn others(&self) -> impl Iterator<Item = NodeId> {
        self.peers.addresses().into_keys().filter(|node| *node != self.node)
    }

    /// The code as a node has it.
    pub(super) async fn fetch(&self, node: NodeId, id: ModuleId) -> Option<Bytes> {
        let mut code = BytesMut::new();
        while code.len() < CODE_BYTES_MAX {
            let request = (id, code.len() as u64);
            match self
                .peers
                .call::<ReadCode>(node, Class::Bulk, &request, NOTHING, PIECE_TIMEOUT)
                .await
            {
                Ok(((), piece)) if piece.is_empty() => return Some(code.freeze()),
                Ok(((), piece)) => code.extend_from_slice(&piece),
                Err(error) => {
                    tracing::debug!(%node, module = %id, "its machine code does not come: {error}");
                    break;
                }
            }
        }
        None
    }

    /// Has a node make a module ready, so that what it is asked next takes no compiler's time. If it cannot,
    /// that next step says why.
    pub(crate) async fn prepare(&self, node: NodeId, file: &ModuleFile) {
        if let Err(error) = self.peers.ask::<PrepareModule>(node, file, PREPARE_TIMEOUT).await {
            tracing::debug!(%node, service = file.service, "has not prepared the module: {error}");
        }
    }

    /// What all nodes are compiling.
    pub(crate) async fn compilations(&self) -> Vec<Compilation> {
        let ask = |node| self.peers.ask::<ListCompilations>(node, &(), REPORT_TIMEOUT);
        let others = join_all(self.others().map(ask)).await.into_iter().flatten().flatten();
        self.own_compilations().into_iter().chain(others).collect()
    }

    /// Answers other nodes.
    pub(crate) fn register(self: &Arc<Self>, router: &mut Router) {
        let missing =
            || RemoteError::new(RemoteCode::NotFound, "this node has no such machine code");
        router.answer_node(FindCode, self, move |modules, _, id| async move {
            modules.offload(move |it| (it.engine.target(), it.state(id))).await.ok_or_else(missing)
        });
        router.answer_node(ListCompilations, self, async |modules, _, ()| {
            Ok(modules.own_compilations())
        });
        router.answer_node(PrepareModule, self, async |modules, _, file| {
            let prepared = modules.get(&file).await.map(drop);
            prepared.map_err(|reason| RemoteError::new(RemoteCode::Unavailable, reason))
        });
        let modules = Arc::clone(self);
        router.node_call::<ReadCode, _, _>(move |_, (id, offset), _| {
            let modules = Arc::clone(&modules);
            async move {
                let piece = modules.offload(move |it| it.piece(id, offset)).await.flatten();
                Ok(((), piece.ok_or_else(missing)?))
            }
        });
    }

    fn state(&self, id: ModuleId) -> CodeState {
        // The phase first: it ends only after the file is written.
        let phase = self.slots.lock().get(&id).map(|slot| slot.phase.borrow().clone());
        match phase {
            Some(Phase::Claimed) => CodeState::Claimed,
            Some(Phase::Compiling(_)) => CodeState::Compiling,
            _ if self.cache.has(&self.name(id)) => CodeState::Ready,
            _ => CodeState::Absent,
        }
    }

    /// A piece of a module's code; an empty one at its end.
    fn piece(&self, id: ModuleId, offset: u64) -> Option<Bytes> {
        let code = self.offers.get(id, || self.cache.read(&self.name(id)))?;
        let start = usize::try_from(offset).ok()?.min(code.len());
        Some(code.slice(start..code.len().min(start + PIECE_BYTES)))
    }
}

#[cfg(test)]
mod tests {
    use super::CodeState::{Absent, Claimed, Compiling, Ready};
    use super::*;

    /// What node 2 does when nodes 1 and 3 say this.
    fn step(has_claimed: bool, lower: CodeState, higher: CodeState) -> Step {
        next_step(NodeId(2), has_claimed, &[(NodeId(1), lower), (NodeId(3), higher)].into())
    }

    #[test]
    fn a_node_compiles_only_when_its_claim_is_the_only_one_and_nobody_has_the_code() {
        let states = [Absent, Claimed, Compiling, Ready];
        for (lower, higher) in states.iter().flat_map(|lower| states.map(|higher| (*lower, higher)))
        {
            assert_ne!(step(false, lower, higher), Step::Compile);
            let compiles = step(true, lower, higher) == Step::Compile;
            assert_eq!(compiles, (lower, higher) == (Absent, Absent));
        }
        assert_eq!(step(true, Compiling, Ready), Step::Fetch(NodeId(3)));
    }

    #[test]
    fn of_nodes_that_claim_at_once_the_lowest_stays() {
        assert_eq!(step(true, Absent, Claimed), Step::Wait { keeps_claim: true });
        assert_eq!(step(true, Claimed, Claimed), Step::Wait { keeps_claim: false });
        assert_eq!(step(true, Absent, Compiling), Step::Wait { keeps_claim: false });
        // The node that compiled has died.
        assert_eq!(step(false, Absent, Absent), Step::Wait { keeps_claim: true });
    }
}
