//! Connections of clients to the nodes' ports, plain or within TLS.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::Response;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::http::request::Builder;
use hyper_util::rt::TokioIo;
use onefold_tls::{Connector, Stream};
use onefold_worker::spawn;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::transport::Channel;

use crate::client_faults::ClientLink;

/// How long a connection may take, with its TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// One port of one node.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// As `HOST:PORT`.
    pub address: String,
    /// None for a plain port.
    pub tls: Option<Connector>,
    /// What its connections pass through, if they have faults.
    pub(crate) link: Option<Arc<ClientLink>>,
}

impl Endpoint {
    /// A port without TLS.
    pub fn plain(address: String) -> Self {
        Self { address, tls: None, link: None }
    }

    /// A new connection for gRPC.
    pub async fn channel(&self) -> Result<Channel, tonic::transport::Error> {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let uri = tonic::transport::Endpoint::from_shared(format!("{scheme}://{}", self.address))?;
        let endpoint = self.clone();
        uri.connect_with_connector(tower::service_fn(move |_| endpoint.clone().dial())).await
    }

    /// A new connection, for a client that writes HTTP by hand.
    pub(crate) async fn stream(&self) -> io::Result<Stream> {
        self.clone().dial().await.map(TokioIo::into_inner)
    }

    async fn dial(self) -> io::Result<TokioIo<Stream>> {
        let dialling = async {
            let mut socket = TcpStream::connect(&self.address).await?;
            if let Some(link) = &self.link {
                socket = link.pass(socket).await?;
            }
            socket.set_nodelay(true)?;
            match &self.tls {
                Some(tls) => tls.connect(&self.address, socket).await,
                None => Ok(socket.into()),
            }
        };
        timeout(CONNECT_TIMEOUT, dialling).await?.map(TokioIo::new)
    }
}

/// An HTTP/1.1 connection that is made when it is needed, and dropped when a request fails.
#[derive(Default)]
pub struct Connection(Option<(String, SendRequest<Full<Bytes>>)>);

impl Connection {
    /// Sends a request once, and reads its whole answer within `time`.
    pub async fn send(
        &mut self,
        to: &Endpoint,
        request: Builder,
        body: Bytes,
        time: Duration,
    ) -> anyhow::Result<Response<Bytes>> {
        let sending = async {
            let mut sender = match self.0.take() {
                Some((address, sender)) if address == to.address && !sender.is_closed() => sender,
                _ => {
                    let (sender, connection) = handshake(to.clone().dial().await?).await?;
                    // It ends with its sender.
                    spawn(connection);
                    sender
                }
            };
            sender.ready().await?;
            let request = request.header("host", &to.address).header("content-length", body.len());
            let answer = sender.send_request(request.body(Full::new(body))?).await?;
            let (head, body) = answer.into_parts();
            let body = body.collect().await?.to_bytes();
            self.0 = Some((to.address.clone(), sender));
            anyhow::Ok(Response::from_parts(head, body))
        };
        timeout(time, sending).await.context("no answer in time")?
    }
}
