//! Asking one node after the other, and a second one beside the first when that takes long.

use alloc::vec::Vec;
use core::pin::pin;
use core::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::{Either, select};
use futures_util::stream::FuturesUnordered;
use onefold_files_chunkserver::ChunkError;
use onefold_types::NodeId;

/// A node that was asked.
#[derive(Debug)]
pub(super) struct Asked {
    pub(super) node: NodeId,
    pub(super) began: Duration,
    /// Why it did not give the bytes; none if it did, or if another one was faster.
    pub(super) problem: Option<ChunkError>,
}

/// How it went.
#[derive(Debug)]
pub(super) struct Race {
    /// In the order in which they were asked.
    pub(super) asked: Vec<Asked>,
    /// The place of the node that was first, and what it gave.
    pub(super) won: Option<(usize, Bytes)>,
}

/// Asks nodes in this order until one gives the bytes. If `until_hedged` ends without an answer, the next
/// one is asked beside it, once.
/// `ask` also says what time it is.
pub(super) async fn race<P: Future<Output = ()>, F: Future<Output = Result<Bytes, ChunkError>>>(
    nodes: &[NodeId],
    until_hedged: impl Fn() -> P,
    ask: impl Fn(NodeId) -> (Duration, F),
) -> Race {
    let (mut asked, mut answers) = (Vec::new(), FuturesUnordered::new());
    let mut has_hedged = false;
    for (place, &node) in nodes.iter().enumerate() {
        let (began, answer) = ask(node);
        asked.push(Asked { node, began, problem: None });
        answers.push(async move { (place, answer.await) });
        while !answers.is_empty() {
            let in_time = if !has_hedged && asked.len() < nodes.len() {
                match select(answers.next(), pin!(until_hedged())).await {
                    Either::Left((answer, _)) => answer,
                    Either::Right(_) => None,
                }
            } else {
                answers.next().await
            };
            match in_time {
                Some((place, Ok(bytes))) => return Race { asked, won: Some((place, bytes)) },
                Some((place, Err(error))) => asked[place].problem = Some(error),
                None => {
                    has_hedged = true;
                    break;
                }
            }
        }
    }
    Race { asked, won: None }
}

#[cfg(test)]
mod tests {
    use core::future::{pending, ready};

    use futures_util::FutureExt;
    use onefold_types::ChunkId;

    use super::*;

    const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    /// Node 1 never answers, node 2 has nothing, node 3 gives the bytes.
    async fn answer(node: NodeId) -> Result<Bytes, ChunkError> {
        match node.0 {
            1 => pending().await,
            2 => Err(ChunkError::NotFound { chunk: ChunkId(7), node }),
            _ => Ok(Bytes::from_static(b"x")),
        }
    }

    fn ask(node: NodeId) -> (Duration, impl Future<Output = Result<Bytes, ChunkError>>) {
        (Duration::ZERO, answer(node))
    }

    fn nodes(race: &Race) -> Vec<u64> {
        race.asked.iter().map(|asked| asked.node.0).collect()
    }

    #[test]
    fn a_silent_node_is_not_waited_for() {
        let nodes_asked = [NODES[0], NODES[2], NODES[1]];
        let race = race(&nodes_asked, || ready(()), ask).now_or_never().expect("it ends");
        assert_eq!(nodes(&race), [1, 3]);
        assert_eq!(race.won, Some((1, "x".into())));
    }

    #[test]
    fn a_node_that_fails_is_followed_by_the_next() {
        let race = race(&NODES[1..], pending, ask).now_or_never().expect("it ends");
        assert_eq!(nodes(&race), [2, 3]);
        assert!(race.asked[0].problem.is_some() && race.won.is_some());
        let race = super::race(&NODES[1..2], pending, ask).now_or_never().expect("it ends");
        assert_eq!((nodes(&race), race.won), (vec![2], None));
    }

    #[test]
    fn no_second_node_is_asked_before_its_time() {
        let race = race(&[NODES[0], NODES[2]], pending, ask);
        assert!(race.now_or_never().is_none(), "the first one is waited for");
    }
}
