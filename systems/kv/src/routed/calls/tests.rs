//! A node without a replica before three holders that do as a test says.

use std::sync::Arc;

use onefold_transport::{Identity, IdentityCell, Limits, Server};
use onefold_types::{ClusterId, SessionTag, Term};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::*;
use crate::remote::methods::{Once, Put, Status};
use crate::{
    KeyValue, Keyspaces, Kv, PutRequest, PutResponse, RangePage, RangeResponse, StatusResponse,
};

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);

/// Far more than anything takes, and less than a long attempt may.
const LONG: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Health {
    #[default]
    Well,
    /// It answers from what it has, and hears of no leader.
    CutOff,
    Down,
    Hanging,
}

#[derive(Default)]
struct World {
    leader: NodeId,
    term: Term,
    committed: Revision,
    /// Of the holders, by their numbers.
    health: [Health; 4],
    applied: [Revision; 4],
    /// Each put that has reached a holder.
    puts: Vec<(NodeId, Option<SessionTag>)>,
}

impl World {
    fn header(&self, place: usize) -> Header {
        Header { revision: self.applied[place], raft_term: self.term }
    }
}

#[derive(Clone)]
struct Holder {
    node: NodeId,
    world: Arc<Mutex<World>>,
}

fn place(node: NodeId) -> usize {
    node.get() as usize
}

fn unavailable() -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, "a test")
}

impl Holder {
    /// Answers whether it has a leader, if it answers at all.
    async fn enter(&self) -> Result<bool, RemoteError> {
        let health = self.world.lock().health[place(self.node)];
        match health {
            Health::Well => Ok(true),
            Health::CutOff => Ok(false),
            Health::Down => Err(unavailable()),
            Health::Hanging => std::future::pending().await,
        }
    }

    async fn probe(self, _: GroupId) -> Result<Tagged<Standing>, RemoteError> {
        let has_leader = self.enter().await?;
        let world = self.world.lock();
        Ok(Tagged::new(&Standing {
            has_leader,
            leader: has_leader.then_some(world.leader),
            term: world.term,
            has_caught_up: has_leader,
            ..Standing::default()
        }))
    }

    async fn status(self, _: At<()>) -> Result<StatusResponse, RemoteError> {
        self.enter().await?;
        Ok(StatusResponse { is_full: true, ..StatusResponse::default() })
    }

    async fn put(self, put: Once<PutRequest>) -> Result<PutResponse, RemoteError> {
        self.world.lock().puts.push((self.node, put.session));
        if !self.enter().await? {
            return Err(unavailable());
        }
        let mut world = self.world.lock();
        world.committed = world.committed.next();
        world.applied[place(self.node)] = world.committed;
        Ok(PutResponse { header: world.header(place(self.node)), prev_kv: None })
    }

    /// Finds the key at which the range begins. The page that begins at "large" is not the last.
    async fn range(self, range: At<RangeRequest>) -> Result<RangePage, RemoteError> {
        let has_leader = self.enter().await?;
        let RangeRequest { key, serializable, .. } = range.request;
        let mut world = self.world.lock();
        if !serializable {
            if !has_leader {
                return Err(unavailable());
            }
            world.applied[place(self.node)] = world.committed;
        }
        let cut = key == "large";
        let kvs = vec![KeyValue { key, ..KeyValue::default() }];
        let header = world.header(place(self.node));
        Ok(RangePage { response: RangeResponse { header, kvs, ..RangeResponse::default() }, cut })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Release {
    This,
    Former,
}

struct Fixture {
    world: Arc<Mutex<World>>,
    relay: Arc<Relay>,
    kv: RelayKv,
    _servers: JoinSet<()>,
}

fn identity(node: NodeId) -> Arc<IdentityCell> {
    Arc::new(IdentityCell::new(Identity::node(ClusterId(1), node)))
}

impl Fixture {
    /// The third holder leads, and the first is the reader.
    async fn start(release: Release) -> Self {
        let world = World { leader: THREE, term: Term(1), ..World::default() };
        let world = Arc::new(Mutex::new(world));
        let peers = Peers::new(identity(NodeId(4)), Limits::default());
        let mut servers = JoinSet::new();
        for node in [ONE, TWO, THREE] {
            let holder = Holder { node, world: world.clone() };
            let mut router = Router::default();
            router.answer(Put, &holder, Holder::put);
            router.answer(Range, &holder, Holder::range);
            router.answer(Status, &holder, Holder::status);
            if release == Release::This {
                router.answer(Probe, &holder, Holder::probe);
            }
            let server = Server::bind("127.0.0.1:0").await.unwrap();
            peers.set_address(node, server.local_address().to_string());
            servers.spawn(server.serve(identity(node), router, Default::default()));
        }
        let keyspaces = Keyspaces::default();
        keyspaces.set_remote(GroupId::KV, vec![ONE, TWO, THREE]);
        let route = keyspaces.find(GroupId::KV).unwrap();
        let relay = keyspaces.relay(GroupId::KV, &peers, &route);
        let kv = RelayKv::new(relay.clone(), Caller::Trusted);
        Self { world, relay, kv, _servers: servers }
    }

    fn set_health(&self, node: NodeId, health: Health) {
        self.world.lock().health[place(node)] = health;
    }

    /// Probes until the holders' word is as `is_right` says.
    async fn standing(&self, is_right: impl Fn(&Ranking) -> bool) -> Standing {
        let until = Instant::now() + LONG;
        loop {
            assert!(Instant::now() < until, "the holders are not heard");
            self.relay.refresh_standing().await;
            let standing = self.relay.standing();
            let is_heard = is_right(&self.relay.prober().ranking());
            if let Some(standing) = standing.filter(|_| is_heard) {
                return standing;
            }
        }
    }

    /// Puts a key, and answers the holders that were asked and the sessions that they got.
    async fn put(&self) -> Vec<(NodeId, Option<SessionTag>)> {
        self.kv.put(PutRequest::new("key", "value")).await.unwrap();
        std::mem::take(&mut self.world.lock().puts)
    }
}

fn weak_read() -> RangeRequest {
    RangeRequest { serializable: true, ..RangeRequest::key("key") }
}

#[tokio::test]
async fn writes_go_to_the_leader_and_calls_leave_a_holder_that_hangs() {
    let fixture = Fixture::start(Release::This).await;
    let standing = fixture.standing(|ranking| ranking.leader() == Some(THREE)).await;
    assert_eq!(standing.leader, Some(THREE));

    fixture.set_health(ONE, Health::Hanging);
    assert_eq!(fixture.put().await[0].0, THREE);
    let read = timeout(LONG, fixture.kv.range(RangeRequest::prefix("key"))).await;
    assert_eq!(read.expect("it leaves the reader").unwrap().kvs.len(), 1);

    fixture.set_health(ONE, Health::Well);
    fixture.standing(|ranking| ranking.leader() == Some(THREE)).await;
    fixture.set_health(THREE, Health::Hanging);
    fixture.world.lock().leader = TWO;
    fixture.world.lock().term = Term(2);
    let asked = fixture.put().await;
    let (first, session) = asked[0];
    assert!(first == THREE && asked.len() > 1 && session.is_some(), "{asked:?}");
    assert!(asked.iter().all(|(_, other)| *other == session), "it is executed once: {asked:?}");
    let standing = fixture.standing(|ranking| ranking.leader().is_some()).await;
    assert_eq!(standing.leader, Some(TWO));
}

#[tokio::test]
async fn a_weak_read_is_never_older_than_what_the_node_has_acknowledged() {
    let fixture = Fixture::start(Release::This).await;
    fixture.set_health(ONE, Health::CutOff);
    fixture.world.lock().committed = Revision(9);
    fixture.put().await;

    fixture.set_health(TWO, Health::Down);
    fixture.set_health(THREE, Health::Down);
    let one_round = RelayKv::for_request(fixture.relay.clone(), Caller::Trusted, None);
    let refused = one_round.range(weak_read()).await;
    assert!(matches!(refused, Err(KvError::Unavailable { .. })), "{refused:?}");

    // It needs no leader where a holder has the write.
    fixture.world.lock().applied[place(TWO)] = Revision(10);
    fixture.set_health(TWO, Health::CutOff);
    assert_eq!(fixture.kv.range(weak_read()).await.unwrap().header.revision, Revision(10));

    fixture.set_health(TWO, Health::Down);
    fixture.set_health(ONE, Health::Well);
    assert_eq!(fixture.kv.range(weak_read()).await.unwrap().header.revision, Revision(10));

    // A restore takes the keyspace back.
    fixture.world.lock().committed = Revision(3);
    fixture.world.lock().applied = [Revision(3); 4];
    assert_eq!(fixture.kv.range(weak_read()).await.unwrap().header.revision, Revision(3));
    assert_eq!(fixture.relay.seen(), Revision(3));
}

#[tokio::test]
async fn holders_of_the_former_release_are_asked_with_its_calls() {
    let fixture = Fixture::start(Release::Former).await;
    fixture.set_health(ONE, Health::CutOff);
    let avoids_the_first = |ranking: &Ranking| ranking.choose(Choice::Reader, &[]) != Some(ONE);
    let standing = fixture.standing(avoids_the_first).await;
    assert!(standing.has_leader && standing.is_full, "{standing:?}");
    assert_ne!(fixture.put().await[0].0, ONE);
    let large = fixture.kv.range(RangeRequest::prefix("large")).await.unwrap();
    assert_eq!(large.kvs.len(), 2, "it is read page by page");
}
