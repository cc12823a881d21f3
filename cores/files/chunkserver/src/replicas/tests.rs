use onefold_types::ChunkVersion;

use super::*;
use crate::{At, LEASE_MS};

const CHUNK: ChunkId = ChunkId(7);
const SECONDARIES: [NodeId; 2] = [NodeId(2), NodeId(3)];

fn at(version: u64) -> At {
    At { chunk: CHUNK, version: ChunkVersion(version) }
}

fn order(term: u64) -> Order {
    Order { term, number: 1 }
}

fn summary(version: u64, length: u64, sealed: bool) -> Summary {
    Summary { version: ChunkVersion(version), length, sealed, damaged: false }
}

/// The replicas of node 1; who waits is a letter.
struct Node(Replicas<char>);

impl Node {
    /// A primary whose lease has just begun, with an empty replica.
    fn primary() -> Self {
        let mut node = Self(Replicas::new(NodeId(1), []));
        node.step(Input::LeaseRenewed { sent_ms: 0, term: 5 });
        let secondaries = SECONDARIES.to_vec();
        node.step(Input::Request(
            Request::Create(CreateRequest { order: order(5), at: at(1), secondaries }),
            'c',
        ));
        assert_eq!(node.persisted(Ok(summary(1, 0, false))), ["c Done"]);
        node
    }

    /// Steps an input and answers in short what is to be done.
    fn step(&mut self, input: Input<char>) -> Vec<String> {
        let outputs = self.0.step(1, input);
        let told = outputs.into_iter().map(|output| match output {
            Output::Persist { operation: Operation::Append { pieces }, .. } => {
                format!("write {}", pieces.len())
            }
            Output::Persist { operation, .. } => format!("{operation:?}"),
            Output::Forward { to, request, .. } => {
                format!("forward {} to {to:?}", request.offset)
            }
            Output::Copy(request) => format!("copy {}", request.length),
            Output::Build(request) => format!("build {}", request.copy.length),
            Output::Move(_) | Output::Verify { .. } | Output::Load { .. } => {
                unreachable!("its one disk is read")
            }
            Output::Reply(to, Ok(answer)) => format!("{to} {answer:?}"),
            Output::Reply(to, Err(error)) => format!("{to} fails: {error}"),
        });
        told.collect()
    }

    fn append(&mut self, to: char) -> Vec<String> {
        self.step(Input::Request(Request::Append(at(1), Bytes::from_static(b"12345")), to))
    }

    fn persisted(&mut self, result: Result<Summary, ChunkError>) -> Vec<String> {
        self.step(Input::Persisted { disk: DiskId::FIRST, chunk: CHUNK, result })
    }

    fn forwarded(&mut self, offset: u64, node: NodeId) -> Vec<String> {
        self.step(Input::Forwarded { chunk: CHUNK, offset, node, result: Ok(()) })
    }

    fn fence(&mut self, term: u64, version: u64) -> Vec<String> {
        self.step(Input::Request(
            Request::Fence(FenceRequest { order: order(term), at: at(version) }),
            'f',
        ))
    }
}

fn io(reason: &str) -> ChunkError {
    ChunkError::Io { chunk: CHUNK, node: NodeId(1), reason: reason.to_owned() }
}

#[test]
fn an_append_is_acknowledged_when_all_replicas_have_it() {
    let mut node = Node::primary();
    assert_eq!(node.append('a'), ["forward 0 to [NodeId(2), NodeId(3)]", "write 1"]);
    assert_eq!(node.append('b'), ["forward 5 to [NodeId(2), NodeId(3)]"]);
    assert!(node.forwarded(0, NodeId(2)).is_empty());
    assert_eq!(node.persisted(Ok(summary(1, 5, false))), ["write 1"]);
    assert_eq!(node.forwarded(0, NodeId(3)), ["a Appended(0)"]);
    node.forwarded(5, NodeId(3));
    node.forwarded(5, NodeId(2));
    assert_eq!(node.persisted(Ok(summary(1, 10, false))), ["b Appended(5)"]);
    assert_eq!(node.0.used(), (1, 10));
}

#[test]
fn a_fence_waits_for_the_disk_and_ends_every_append_at_once() {
    let mut node = Node::primary();
    node.append('a');
    node.append('b');
    let refused = "fails: chunk 7 on node 1 takes no appends: it was fenced by version 2";
    assert_eq!(node.fence(5, 2), [format!("a {refused}"), format!("b {refused}")]);
    assert_eq!(node.append('d'), [format!("d {refused}")]);
    let next = node.persisted(Ok(summary(1, 5, false)));
    assert_eq!(next, ["Fence { version: ChunkVersion(2) }"]);
    for secondary in SECONDARIES {
        assert!(node.forwarded(0, secondary).is_empty(), "nothing is acknowledged any more");
    }
    let told = node.persisted(Ok(summary(2, 5, false)));
    let ends_before_them = told[0].contains("length: 0");
    assert!(told[0].starts_with("f Fenced") && ends_before_them, "{told:?}");
}

#[test]
fn a_replica_whose_write_failed_takes_no_appends_and_can_be_fenced_and_sealed() {
    let mut node = Node::primary();
    node.append('a');
    node.append('b');
    let failed = node.persisted(Err(io("no space")));
    assert_eq!(failed.len(), 2, "both fail: {failed:?}");
    assert!(node.append('d')[0].starts_with("d fails"));
    assert_eq!(node.fence(5, 2), ["Fence { version: ChunkVersion(2) }"]);
    node.persisted(Ok(summary(2, 0, false)));
    let seal = SealRequest { order: order(5), at: at(2), length: 0 };
    assert_eq!(node.step(Input::Request(Request::Seal(seal), 's')).len(), 1);
    assert_eq!(node.persisted(Ok(summary(2, 0, true))), ["s Done"]);
}

#[test]
fn a_secondary_that_fails_ends_the_chunk() {
    let mut node = Node::primary();
    node.append('a');
    let (chunk, offset, result) = (CHUNK, 0, Err(io("no space")));
    let failed = Input::Forwarded { chunk, offset, node: NodeId(2), result };
    assert!(node.step(failed)[0].starts_with("a fails"));
    assert!(node.append('b')[0].starts_with("b fails"));
}

#[test]
fn who_is_not_the_primary_or_has_no_lease_orders_nothing() {
    let mut node = Node::primary();
    let late = Input::Request(Request::Append(at(1), Bytes::from_static(b"1")), 'a');
    let outputs = node.0.step(LEASE_MS, late);
    assert!(matches!(&outputs[..], [Output::Reply('a', Err(_))]), "{outputs:?}");
    let mut node = Node(Replicas::new(NodeId(2), []));
    node.step(Input::LeaseRenewed { sent_ms: 0, term: 5 });
    let secondaries = SECONDARIES.to_vec();
    node.step(Input::Request(
        Request::Create(CreateRequest { order: order(5), at: at(1), secondaries }),
        'c',
    ));
    assert!(node.append('a')[0].contains("not its primary"));
}

#[test]
fn a_deposed_leader_is_not_obeyed() {
    let mut node = Node::primary();
    assert!(node.fence(4, 2)[0].contains("obeys the leader of term 5"));
    let delete = DeleteRequest { order: order(4), chunk: CHUNK };
    assert!(node.step(Input::Request(Request::Delete(delete), 'd'))[0].starts_with("d fails"));
    assert_eq!(node.append('a').len(), 2, "it still takes appends");
    node.step(Input::LeaseRenewed { sent_ms: 0, term: 6 });
    assert!(node.fence(5, 2)[0].contains("obeys the leader of term 6"));
}

#[test]
fn a_removal_that_a_later_order_has_overtaken_removes_nothing() {
    let mut node = Node::primary();
    let later = Order { term: 5, number: 9 };
    let seal = SealRequest { order: later, at: at(1), length: 0 };
    assert_eq!(node.step(Input::Request(Request::Seal(seal), 's')).len(), 1);
    node.persisted(Ok(summary(1, 0, true)));
    let delete = DeleteRequest { order: order(5), chunk: CHUNK };
    assert!(node.step(Input::Request(Request::Delete(delete), 'd'))[0].contains("a later order"));
    let delete = DeleteRequest { order: Order { number: 10, ..later }, chunk: CHUNK };
    assert_eq!(node.step(Input::Request(Request::Delete(delete), 'd')), ["Delete"]);
}

#[test]
fn a_creation_that_a_fence_has_overtaken_comes_too_late() {
    let mut node = Node(Replicas::new(NodeId(1), []));
    assert!(node.fence(5, 2)[0].contains("holds no replica"));
    let request = CreateRequest { order: order(5), at: at(1), secondaries: vec![] };
    assert!(node.step(Input::Request(Request::Create(request), 'c'))[0].starts_with("c fails"));
}

#[test]
fn what_was_asked_of_a_replica_that_is_gone_fails() {
    let mut node = Node::primary();
    let delete = DeleteRequest { order: order(5), chunk: CHUNK };
    assert_eq!(node.step(Input::Request(Request::Delete(delete), 'd')), ["Delete"]);
    assert_eq!(node.0.stat(CHUNK), None, "nobody shall count on it");
    assert!(node.fence(5, 2).is_empty());
    let told = node.persisted(Ok(Summary::GONE));
    assert_eq!(told[0], "d Done");
    assert!(told[1].starts_with("f fails"), "{told:?}");
    assert_eq!((node.0.stat(CHUNK), node.0.used()), (None, (0, 0)));
}

#[test]
fn a_copy_counts_once_it_is_in_its_place() {
    let mut node = Node(Replicas::new(NodeId(1), []));
    let sources = vec![NodeId(2)];
    let request = CopyRequest { order: order(5), at: at(2), length: 9, sources, is_urgent: false };
    assert_eq!(node.step(Input::Request(Request::Copy(request.clone()), 'a')), ["copy 9"]);
    assert!(
        node.step(Input::Request(Request::Copy(request.clone()), 'b'))[0].starts_with("b fails")
    );
    let copied = Input::Copied { chunk: CHUNK, result: Ok(()) };
    assert_eq!(node.step(copied), ["Install"]);
    assert_eq!(node.0.stat(CHUNK), None);
    assert_eq!(node.persisted(Ok(summary(2, 9, true))), ["a Done"]);
    assert_eq!(
        node.step(Input::Request(Request::Copy(request), 'c')),
        ["c Done"],
        "it has it already"
    );
}
