//! The output rule of VM-FT (section 2.2): a reply is held until the entry that caused it is safe.

use std::collections::{BTreeMap, VecDeque};

use onefold_pair::{ChannelId, Position, Reply};
use tokio::sync::oneshot;

use crate::upstream::UpstreamError;

/// Replies of one channel with their numbers.
pub(crate) type Replies = Vec<(u64, Reply)>;

/// What a front gets that asked here: replies, or the news that the service is not here any more.
pub(crate) type Answer = Result<Replies, Refusal>;

/// Why a front gets no replies here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The service is served elsewhere, or will be.
    NotHere,
    /// Asking elsewhere does not help.
    Final(UpstreamError),
}

struct Held {
    /// The entry that has to be safe first.
    position: Position,
    channel: ChannelId,
    /// `None` says that a message was handled without replies.
    reply: Option<(u64, Reply)>,
}

/// The replies that wait, in the order of the entries that caused them.
#[derive(Default)]
pub(super) struct OutputBuffer {
    held: VecDeque<Held>,
    fronts: BTreeMap<ChannelId, oneshot::Sender<Answer>>,
}

impl OutputBuffer {
    /// A front waits for replies on a channel. Whoever waited for them before goes away without.
    pub(super) fn wait(&mut self, channel: ChannelId, front: oneshot::Sender<Answer>) {
        if let Some(former) = self.fronts.insert(channel, front) {
            // Whoever gave up meanwhile needs no answer.
            let _ = former.send(Ok(Replies::new()));
        }
    }

    /// Holds a reply until its entry is safe.
    pub(super) fn hold(
        &mut self,
        position: Position,
        channel: ChannelId,
        reply: Option<(u64, Reply)>,
    ) {
        self.held.push_back(Held { position, channel, reply });
    }

    /// Whether somebody waits for something to be safe.
    pub(super) fn is_waiting(&self) -> bool {
        !self.held.is_empty()
    }

    /// Lets go of what is safe. A reply that no front waits for stays in the service's state, where the
    /// next one finds it.
    pub(super) fn release(&mut self, up_to: Position) {
        while let Some(first) = self.held.pop_front_if(|held| held.position <= up_to) {
            let Some(front) = self.fronts.remove(&first.channel) else { continue };
            let channel = first.channel;
            let mut replies: Replies = first.reply.into_iter().collect();
            let belongs = |held: &mut Held| held.channel == channel && held.position <= up_to;
            while let Some(next) = self.held.pop_front_if(belongs) {
                replies.extend(next.reply);
            }
            let _ = front.send(Ok(replies));
        }
    }

    /// The service is not served here any more.
    pub(super) fn close(&mut self, why: &Refusal) {
        self.held.clear();
        for (_, front) in std::mem::take(&mut self.fronts) {
            let _ = front.send(Err(why.clone()));
        }
    }
}
