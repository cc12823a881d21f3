//! On an encrypted port, a process is what its certificate says.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_tls::{
    Acceptor, Authenticator, CertificateAuthority, Connector, Keys, Protocol, Revocation, Role,
    Subject, Token,
};
use onefold_transport::{Class, Identity, IdentityCell, Limits, Peers, Router, Server, methods};
use onefold_types::{ClusterId, NodeId};

const LONG: Duration = Duration::from_secs(600);

methods! {
    1 Echo "test.echo" () => (), Connect on Cluster;
}

#[derive(Debug)]
struct Open;

impl Authenticator for Open {
    fn authenticate(&self, subject: &Subject) -> Option<(Subject, Revocation)> {
        Some((subject.clone(), Revocation::default()))
    }

    fn refused(&self, _: std::net::SocketAddr, _: u16, _: &str) {}
}

#[tokio::test]
async fn only_the_certificate_of_a_node_makes_one() {
    let authority = CertificateAuthority::generate().expect("an authority");
    let keys = |role| {
        let text = authority.issue(&Subject::new("test", role), &["127.0.0.1".to_owned()], LONG);
        Keys::from_pem(&text.expect("issued")).expect("good keys")
    };
    let node = |id| Identity::node(ClusterId(1), NodeId(id));
    let acceptor =
        Acceptor::new(Protocol::Peer, &keys(Role::Node), Arc::new(Open)).expect("a server");
    let server = Server::bind("127.0.0.1:0").await.expect("a port");
    // So that the socket is moved below its encryption.
    let server = server.with_bulk_runtime(tokio::runtime::Handle::current());
    let (address, mut router) = (server.local_address().to_string(), Router::default());
    router.call::<Echo, _, _>(async |_, (), body| Ok(((), body)));
    let identity = IdentityCell::new(node(1)).accepting(Some(acceptor.clone()));
    tokio::spawn(server.serve(identity.into(), router, Default::default()));

    let call = async |identity, connector, bytes| {
        let peers =
            Peers::new(IdentityCell::new(identity).dialling(connector).into(), Limits::default());
        let answer = peers
            .call_address::<Echo>(&address, Class::Bulk, &(), Bytes::from(vec![7; bytes]), LONG)
            .await;
        answer.map_or_else(|error| error.to_string(), |((), body)| format!("{} bytes", body.len()))
    };
    let with = |role| Connector::new(Protocol::Peer, &keys(role)).ok();
    let stranger = Some(Connector::invited(&Token::generate(&authority, Vec::new())));
    for (identity, connector, bytes, words) in [
        (node(2), with(Role::Node), 8_000_000, "8000000 bytes"),
        (node(3), with(Role::Admin), 1, "no node's certificate"),
        (node(4), stranger.clone(), 1, "no node's certificate"),
        (node(5), None, 1, "that node is encrypted"),
        (Identity::CLIENT, stranger.clone(), 1, "only nodes"),
        (Identity::CLIENT, stranger, 100_000, "ended"),
    ] {
        let said = call(identity, connector, bytes).await;
        assert!(said.contains(words), "{words}: {said}");
    }
    acceptor.replace(&keys(Role::Admin)).expect("replaced");
    assert!(call(node(6), with(Role::Node), 1).await.contains("there has no node's certificate"));
}
