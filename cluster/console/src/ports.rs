//! Where clients reach this node, and what they need there: `GET /api/ports`.

use serde::Serialize;

/// The ports of S3 and etcd. Everybody who is signed in may see them.
#[derive(Clone, Debug, Serialize)]
pub struct ClientPorts {
    /// For S3 clients.
    pub s3: ClientPort,
    /// For etcd clients of the default keyspace.
    pub etcd: ClientPort,
}

/// One port for clients.
#[derive(Clone, Debug, Serialize)]
pub struct ClientPort {
    /// Its host and number, as the node knows them.
    pub address: String,
    /// Whether the host by which a browser has reached the console is the better one. A node in a container, for
    /// example, does not know what it is called outside.
    pub is_at_console_host: bool,
    /// Who has issued its certificate; `None` without TLS.
    pub issuer: Option<Issuer>,
    /// Whether a client has to show a certificate.
    pub needs_client_certificate: bool,
}

/// Who has issued the certificate of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Issuer {
    /// The CA that the nodes trust among themselves.
    Cluster,
    /// Another CA: the operator has given this port a certificate of its own.
    Other,
    /// A CA that the node makes at each start, and that no client can know.
    Temporary,
}
