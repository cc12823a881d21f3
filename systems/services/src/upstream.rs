//! The interface through which a front reaches its service, wherever that runs.

use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use onefold_pair::process::ProcessKind;
use onefold_pair::{ChannelId, Inbound, Reply};
use serde::{Deserialize, Serialize};

/// Why a message got no answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum UpstreamError {
    /// The service does not know the channel any more: the client has to connect again.
    #[error("the service does not know this connection any more; connect again")]
    Broken,
    /// The service has as much to do as it may have.
    #[error("the service has too much to do; try again in a moment")]
    Overloaded,
    /// Nobody runs the service at the moment, and the time for waiting is over.
    #[error("the service does not answer: {reason}")]
    Unavailable {
        /// What is known of it.
        reason: String,
    },
    /// The channel is not made for the program that runs, which is this kind of process or none.
    #[error("the service runs another kind of program now; connect again")]
    OtherKind(Option<ProcessKind>),
}

impl UpstreamError {
    /// A message waits while the program computes. A front of release 0.4.0 takes this for any other delay.
    pub(crate) fn computing() -> Self {
        Self::Unavailable { reason: "its program is busy with a long computation".to_owned() }
    }

    /// Whether the same exchange may succeed later.
    pub(crate) fn may_pass(&self) -> bool {
        matches!(self, Self::Overloaded | Self::Unavailable { .. })
    }
}

/// Names a request that has failed, by the reply that says so. Its client is told this, and the service's log why.
#[derive(Clone, Copy)]
pub(crate) struct RequestId {
    pub(crate) channel: ChannelId,
    pub(crate) reply: u64,
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}-{}", self.channel.front, self.channel.number, self.reply)
    }
}

/// Passes messages of clients to a service and its replies back. It finds the primary, and finds the next
/// one when that dies: whoever asks sees at most a pause.
#[async_trait]
pub trait Upstream: Send + Sync {
    /// Delivers a message of a channel, and waits until the service has replies behind
    /// [`Inbound::received`], or the message was handled without any, or `wait` is over. There may be more
    /// replies than it brings, without a gap: whoever has taken these asks for the next.
    ///
    /// Safe to repeat: a message is handled once, by its number. A number that was taken before is a mere
    /// question for replies, which waits for some; [`Inbound::sequence`] 0 is always one. Any other answer
    /// than an error says that the message is safe: it is not sent again, whoever dies now.
    ///
    /// Safe to give up: of a message that was on its way nobody knows then whether it was handled.
    ///
    /// # Errors
    /// See [`UpstreamError`].
    async fn exchange(
        &self,
        inbound: Inbound,
        wait: Duration,
    ) -> Result<Vec<(u64, Reply)>, UpstreamError>;

    /// The client of a channel is gone. Best effort; a channel that nobody asks for is closed after a while.
    async fn close(&self, channel: ChannelId);

    /// Whether every replica of the service understands a [fingerprint](onefold_pair::fingerprinted) behind a key.
    async fn takes_fingerprints(&self) -> bool {
        true
    }

    /// The addresses that the cluster's nodes advertise, `host:port` each.
    fn node_addresses(&self) -> Vec<String> {
        Vec::new()
    }
}
