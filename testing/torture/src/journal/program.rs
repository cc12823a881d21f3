//! The two programs that keep a journal, and how a client asks each.

use anyhow::ensure;
use bytes::Bytes;
use hyper::Request;
use onefold_admin::Protocol;
use onefold_tls::Stream;
use tokio::io::{AsyncRead, AsyncWriteExt};

use super::ANSWER_TIMEOUT;
use crate::http::{Connection, Endpoint};

#[derive(Clone, Copy)]
pub enum Program {
    /// It has a `main`, and keeps the journal in a scratch file.
    Command,
    /// It exports `wasi:http/incoming-handler`.
    Handler,
}

impl Program {
    pub(super) fn module(self) -> Bytes {
        match self {
            Self::Command => include_str!("command.wat").into(),
            Self::Handler => include_str!("handler.wat").into(),
        }
    }

    pub(super) const fn protocol(self) -> Protocol {
        match self {
            Self::Command => Protocol::Tcp,
            Self::Handler => Protocol::Http,
        }
    }

    pub(super) async fn connect(self, endpoint: Endpoint) -> anyhow::Result<Client> {
        Ok(match self {
            Self::Command => Client::Tcp(endpoint.stream().await?),
            Self::Handler => Client::Http(endpoint, Connection::default()),
        })
    }
}

/// A connection to a program.
pub enum Client {
    Tcp(Stream),
    Http(Endpoint, Connection),
}

impl Client {
    /// Sends an id, and returns a reader of the answer.
    pub(super) async fn ask(
        &mut self,
        id: u64,
    ) -> anyhow::Result<Box<dyn AsyncRead + Send + Unpin + '_>> {
        match self {
            Self::Tcp(stream) => {
                stream.write_u64_le(id).await?;
                stream.flush().await?;
                Ok(Box::new(stream))
            }
            Self::Http(endpoint, connection) => {
                let request = Request::post(format!("/{id}"));
                let answer =
                    connection.send(endpoint, request, Bytes::new(), ANSWER_TIMEOUT).await?;
                ensure!(answer.status().is_success(), "{}: {:?}", answer.status(), answer.body());
                Ok(Box::new(std::io::Cursor::new(answer.into_body())))
            }
        }
    }
}
