//! The Watch service: one stream carries any number of watches.
//!
//! ```text
//! requests ──► session ◄── watchers  ◄── one per watch: dyn Watcher
//!                 └──► answers
//! ```
//!
//! The [`session`] is the body of the call: it takes events from the watches that have some when the
//! connection asks for more. A client that does not read therefore costs a few batches of events and delays
//! nobody: its watchers are not asked, and read what they missed from history.

mod answers;
mod create;
mod follow;
mod leader;
mod progress;
mod session;
mod state;

use std::future::{Ready, ready};

use axum::http;
use futures::stream::{Empty, empty};
use tonic::body::Body;
use tonic::server::{Grpc, StreamingService};
use tonic::{Request, Response, Status, Streaming};

use crate::codec::Codec;
use crate::gateway::{Gateway, Reply};
use crate::proto::etcdserverpb::WatchRequest;

use session::Session;

/// Serves one stream. The generated trait is not implemented, since it would want answers as structures.
pub(crate) async fn serve(
    gateway: Gateway,
    request: axum::extract::Request,
) -> http::Response<Body> {
    // Tonic checks the request and makes the head of the answer. The session encodes the body itself.
    let bytes_max = gateway.options.message_bytes_max();
    let mut grpc = Grpc::new(Codec::<(), _>::default()).max_decoding_message_size(bytes_max);
    let mut accepted = None;
    let response = grpc.streaming(Accept(&mut accepted), request).await;
    let Some(request) = accepted else { return response };
    match gateway.admit_stream(request).await {
        Ok(stream) => response.map(|_| Body::new(Session::new(gateway, stream))),
        Err(status) => status.into_http(),
    }
}

/// Keeps the request that tonic has found in order.
struct Accept<'a>(&'a mut Option<Request<Streaming<WatchRequest>>>);

impl StreamingService<WatchRequest> for Accept<'_> {
    type Response = ();
    type ResponseStream = Empty<Result<(), Status>>;
    type Future = Ready<Reply<Self::ResponseStream>>;

    fn call(&mut self, request: Request<Streaming<WatchRequest>>) -> Self::Future {
        *self.0 = Some(request);
        ready(Ok(Response::new(empty())))
    }
}
