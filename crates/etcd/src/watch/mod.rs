//! The Watch service: one stream carries any number of watches.
//!
//! ```text
//! requests ──► session ◄── following ◄── one per watch: dyn Watcher
//!                 │
//!                 └──► a short queue ──► answers
//! ```
//!
//! One future, the [`session`], serves a stream. It takes events from the watches that have some, and only
//! when the queue to the client has room. A client that does not read therefore costs a few batches of
//! events and delays nobody: its watchers are not asked, and read what they missed from history.

mod answers;
mod create;
mod follow;
mod fragment;
mod leader;
mod progress;
mod session;

use std::task::Poll;

use futures::stream::{self, BoxStream, FuturesUnordered, StreamExt};
use tonic::{Request, Response, Status, Streaming, async_trait};

use crate::gateway::{Gateway, Reply};
use crate::proto::etcdserverpb::watch_server::Watch;
use crate::proto::etcdserverpb::{WatchRequest, WatchResponse};
use session::Session;

#[async_trait]
impl Watch for Gateway {
    type WatchStream = BoxStream<'static, Result<WatchResponse, Status>>;

    async fn watch(&self, request: Request<Streaming<WatchRequest>>) -> Reply<Self::WatchStream> {
        let stream = self.admit_stream(request).await?;
        let (answers, mut queue) = answers::queue();
        let counted = self.metrics.watch_streams.count();
        let session = Session::new(self.clone(), stream.kv, answers, stream.requires_leader);
        // A set of one, which polls it only when it was woken.
        let mut session = FuturesUnordered::from_iter([async move {
            let _counted = counted;
            session.run(stream.requests).await;
        }]);
        // Whoever asks for answers makes them, and no other task is woken for an event.
        let answers = stream::poll_fn(move |context| {
            if let ready @ Poll::Ready(_) = queue.poll_next_unpin(context) {
                return ready;
            }
            let _ = session.poll_next_unpin(context);
            queue.poll_next_unpin(context)
        });
        Ok(Response::new(answers.boxed()))
    }
}
