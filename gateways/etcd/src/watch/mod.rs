//! The Watch service: one stream carries any number of watches.
//!
//! ```text
//! requests ──► session ◄── following ◄── one per watch: dyn Watcher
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

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::task::{Context, Poll};

use axum::http;
use futures::FutureExt;
use futures::future::BoxFuture;
use futures::stream::{Empty, empty};
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::server::{Grpc, NamedService, StreamingService};
use tonic::{Request, Response, Status, Streaming};

use crate::codec::Codec;
use crate::gateway::{Gateway, Reply};
use crate::proto::etcdserverpb::{WatchRequest, watch_server};
use session::Session;

/// In place of the generated server, which would want answers as structures.
#[derive(Clone)]
pub(crate) struct WatchServer(pub(crate) Gateway);

impl NamedService for WatchServer {
    const NAME: &str = watch_server::SERVICE_NAME;
}

impl Service<http::Request<Body>> for WatchServer {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let (gateway, bytes_max) = (self.0.clone(), self.0.options.message_bytes_max());
        let answer = async move {
            if request.uri().path() != "/etcdserverpb.Watch/Watch" {
                return Status::unimplemented("").into_http();
            }
            // Tonic checks the request and makes the head of the answer. The session encodes the body itself.
            let mut grpc =
                Grpc::new(Codec::<(), _>::default()).max_decoding_message_size(bytes_max);
            let mut accepted = None;
            let response = grpc.streaming(Accept(&mut accepted), request).await;
            let Some(request) = accepted else { return response };
            match gateway.admit_stream(request).await {
                Ok(stream) => response.map(|_| Body::new(Session::new(gateway, stream))),
                Err(status) => status.into_http(),
            }
        };
        answer.map(Ok).boxed()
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
