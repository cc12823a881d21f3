//! Tickets against the pools, without a port.

use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use futures::poll;
use tokio::task::yield_now;

use super::heavy::Forecast;
use super::{
    Admission, AdmissionMetrics, Connection, HeldBack, Movement, Pace, PoolKind, TRANSFER_BYTES,
    Ticket, Work,
};
use crate::acl::Account;
use crate::config::Config;

/// No test waits this long unless it has failed.
const LONG: Duration = Duration::from_secs(60);

fn patient() -> Config {
    Config { admission_wait: LONG, continuation_wait: LONG, processors: 1, ..Config::default() }
}

fn admission_for(config: &Config) -> Arc<Admission> {
    Arc::new(Admission::new(&config.admission_limits()))
}

fn ticket(admission: &Arc<Admission>, claim_bytes: u64) -> Ticket {
    Ticket::new(Arc::new(Connection::new(Arc::clone(admission))), claim_bytes)
}

async fn entered(admission: &Arc<Admission>, account: &str, claim_bytes: u64) -> Ticket {
    let ticket = ticket(admission, claim_bytes);
    let account = Account::named(account).unwrap();
    ticket.enter(Some(&account)).await.unwrap();
    ticket
}

fn held(admission: &Admission, kind: PoolKind) -> usize {
    admission.pool(kind).shares.usage().held
}

#[test]
fn each_kind_has_its_own_pool() {
    for (index, kind) in PoolKind::ALL.into_iter().enumerate() {
        assert_eq!(kind as usize, index);
    }
}

/// Receives 1,000 bytes in ten frames, and keeps them all until it ends.
async fn upload(admission: &Arc<Admission>, account: &str) {
    let ticket = entered(admission, account, 1000).await;
    for _ in 0..10 {
        ticket.pause();
        yield_now().await;
        if let Some(wait) = ticket.charge(100) {
            wait.await.unwrap();
        }
        ticket.resume().await.unwrap();
    }
}

#[tokio::test]
async fn uploads_that_each_hold_a_part_of_what_they_need_all_end() {
    let config = Config { body_bytes_max: 4000, requests_max: 2, ..patient() };
    let admission = admission_for(&config);
    join_all((0..60).map(|number| upload(&admission, ["anna", "otto"][number % 2]))).await;
    let waits = admission.pool(PoolKind::Memory).waits.counts();
    assert!(waits.buckets.iter().sum::<u64>() > 0, "memory was short");
    for kind in PoolKind::ALL {
        assert_eq!(held(&admission, kind), 0, "{kind:?}");
    }
}

#[tokio::test]
async fn a_piece_is_charged_until_storage_drops_it() {
    let admission = admission_for(&patient());
    let ticket = entered(&admission, "anna", TRANSFER_BYTES).await;
    assert!(ticket.charge(2500).is_none());
    let first = ticket.hand_over(Bytes::from(vec![1; 1000]));
    let second = ticket.hand_over(Bytes::from(vec![2; 1000]));
    let at_a_disk = second.slice(..10);
    assert_eq!(held(&admission, PoolKind::Memory), 2500);
    drop(first);
    drop(second);
    assert_eq!(held(&admission, PoolKind::Memory), 1500);
    drop(ticket);
    assert_eq!(held(&admission, PoolKind::Memory), 1000);
    drop(at_a_disk);
    assert_eq!(held(&admission, PoolKind::Memory), 0);
}

#[tokio::test]
async fn ciphertext_is_charged_and_holds_up_the_body_when_memory_is_short() {
    let admission = admission_for(&Config { body_bytes_max: 4000, ..patient() });
    let ticket = entered(&admission, "anna", 1000).await;
    assert!(ticket.charge(1000).is_none());
    let plaintext = ticket.hand_over(Bytes::from(vec![1; 1000]));
    let first = ticket.hand_over_copy(Bytes::from(vec![2; 1000]));
    assert_eq!(held(&admission, PoolKind::Memory), 2000);
    let second = ticket.hand_over_copy(Bytes::from(vec![3; 1000]));
    assert!(ticket.charge(1).is_some());
    drop(plaintext);
    drop(first);
    assert_eq!(held(&admission, PoolKind::Memory), 1001);
    drop(second);
    assert_eq!(held(&admission, PoolKind::Memory), 1);
}

#[tokio::test]
async fn a_reservation_is_given_back_as_soon_as_there_is_memory_again() {
    let admission = admission_for(&Config { body_bytes_max: 4000, ..patient() });
    let large = entered(&admission, "anna", 3000).await;
    assert!(large.charge(3000).is_none());
    let small = entered(&admission, "anna", 800).await;
    small.charge(100).unwrap().await.unwrap();
    assert!(small.charge(100).is_none());
    assert_eq!(held(&admission, PoolKind::Reserve), 800);
    drop(large);
    assert!(small.charge(100).is_none());
    assert_eq!(held(&admission, PoolKind::Reserve), 0);
    assert_eq!(held(&admission, PoolKind::Memory), 300);
}

#[tokio::test]
async fn downloads_of_one_account_leave_memory_and_turns_to_another() {
    let admission = admission_for(&patient());
    let greedy = entered(&admission, "otto", 0).await;
    let greedy = greedy.share().unwrap();
    let read_ahead = |pace| std::iter::from_fn(move || greedy.read_ahead(u64::MAX, pace));
    let new: Vec<_> = read_ahead(Pace::Unknown).collect();
    let fast: Vec<_> = read_ahead(Pace::Fast).collect();
    assert_eq!([new.len(), fast.len()], [32, 40]);
    let turns = join_all((0..28).map(|_| greedy.block_read())).await;
    let mut one_more = pin!(greedy.block_read());
    assert!(poll!(one_more.as_mut()).is_pending());

    let quiet = entered(&admission, "anna", 0).await;
    let quiet = quiet.share().unwrap();
    assert!(quiet.read_ahead(u64::MAX, Pace::Unknown).is_some());
    let turn = pin!(quiet.block_read());
    assert!(poll!(turn).is_ready());
    drop(turns);
    assert!(poll!(one_more).is_ready());
}

#[tokio::test]
async fn five_accounts_that_take_all_they_can_leave_a_sixth_its_large_uploads() {
    let admission = admission_for(&patient());
    let amounts = [
        (PoolKind::Connections, 1),
        (PoolKind::LargeUploads, 1),
        (PoolKind::Memory, 1 << 20),
        (PoolKind::Reserve, 12 << 20),
    ];
    let mut permits = Vec::new();
    for account in ["one", "two", "three", "four", "five"] {
        let greedy = entered(&admission, account, 0).await;
        let greedy = greedy.share().unwrap();
        for (kind, amount) in amounts {
            permits.extend(std::iter::from_fn(|| greedy.try_take(kind, amount)));
        }
    }

    let mut uploads = Vec::new();
    for _ in 0..4 {
        let upload = entered(&admission, "anna", TRANSFER_BYTES).await;
        upload.begin_large_upload().await.unwrap();
        assert!(upload.charge(1 << 20).is_none());
        uploads.push(upload);
    }
    let quiet = uploads[0].share().unwrap();
    assert!(quiet.try_take(PoolKind::Reserve, 12 << 20).is_some());
}

#[tokio::test]
async fn a_document_that_waits_for_its_client_keeps_memory_or_else_a_place() {
    let admission = admission_for(&Config { body_bytes_max: 200_000, ..patient() });
    let mut documents = Vec::new();
    for _ in 0..2 {
        let ticket = entered(&admission, "anna", 0).await;
        documents.push(ticket.hold_answer(Bytes::from(vec![b' '; 100_000])));
    }
    assert_eq!(held(&admission, PoolKind::Memory), 100_000);
    assert_eq!(held(&admission, PoolKind::Requests), 1);
    drop(documents);
    assert_eq!(held(&admission, PoolKind::Memory) + held(&admission, PoolKind::Requests), 0);
}

#[tokio::test]
async fn a_delayed_account_narrows_the_window_and_an_anonymous_request_does_not() {
    let admission = admission_for(&patient());
    let _at_work = join_all((0..20).map(|_| entered(&admission, "otto", 0))).await;

    let anonymous = ticket(&admission, 0);
    anonymous.enter(None).await.unwrap();
    anonymous.begin(Work::Read).await;
    anonymous.observe(100);
    assert_eq!(admission.apply_window(), None);

    let quiet = entered(&admission, "anna", 0).await;
    quiet.begin(Work::Read).await;
    quiet.observe(100);
    assert_eq!(admission.apply_window(), Some(10));
    let greedy = pin!(entered(&admission, "otto", 0));
    assert!(poll!(greedy).is_pending());
    let second = pin!(entered(&admission, "anna", 0));
    assert!(poll!(second).is_ready());
}

#[tokio::test]
async fn slow_writes_at_the_etcd_port_narrow_the_window_and_quick_ones_widen_it() {
    let admission = admission_for(&patient());
    let usual = Duration::from_millis(10);
    admission.observe_coordination(usual);
    let _at_work = join_all((0..40).map(|_| entered(&admission, "otto", 0))).await;

    admission.observe_coordination(2 * usual);
    assert_eq!(admission.apply_window(), None);
    admission.observe_coordination(3 * usual);
    assert_eq!(admission.apply_window(), Some(20));
    admission.observe_coordination(usual);
    assert_eq!(admission.apply_window(), Some(25));
    let greedy = pin!(entered(&admission, "otto", 0));
    assert!(poll!(greedy).is_pending());
}

#[tokio::test]
async fn calls_at_the_peer_port_follow_the_window_until_they_have_taken_long() {
    let admission = admission_for(&patient());
    let begun = AtomicUsize::new(0);
    let endless_call = || {
        Box::pin(admission.run_peer_call(async {
            begun.fetch_add(1, Ordering::Relaxed);
            std::future::pending().await
        }))
    };
    let mut calls = Vec::from_iter((0..8).map(|_| endless_call()));
    for call in &mut calls {
        assert!(poll!(call).is_pending());
    }
    admission.observe_coordination(Duration::from_millis(10));
    assert_eq!(admission.apply_window(), Some(4));

    let mut further = endless_call();
    assert!(poll!(&mut further).is_pending());
    assert_eq!(begun.load(Ordering::Relaxed), 8);
    let _of_an_account = entered(&admission, "anna", 0).await;

    calls.push(further);
    let mut calls = join_all(calls);
    while begun.load(Ordering::Relaxed) < 9 || held(&admission, PoolKind::Requests) > 1 {
        assert!(poll!(&mut calls).is_pending());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(admission.pool(PoolKind::Requests).refused_total.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn an_operator_is_told_for_whom_an_account_is_held_back_and_what_it_lacks() {
    let admission = admission_for(&patient());
    let metrics = AdmissionMetrics::default();
    metrics.show(&admission);
    let at_work = join_all((0..40).map(|_| entered(&admission, "otto", 0))).await;
    assert_eq!(metrics.held_back(), None);
    assert!(metrics.refusing_pools(LONG).is_empty());

    metrics.observe_coordination(Duration::from_millis(10));
    let for_etcd = HeldBack {
        window: 20,
        is_for_accounts: false,
        is_for_etcd: true,
        is_for_other_nodes: false,
    };
    assert_eq!(metrics.held_back(), Some(for_etcd));
    at_work[0].share().unwrap().refuse(PoolKind::LargeUploads);
    assert_eq!(metrics.refusing_pools(LONG), ["large_uploads"]);
    assert!(metrics.refusing_pools(Duration::ZERO).is_empty());
    drop(at_work);
    assert_eq!(metrics.held_back(), None, "nobody reaches the window");
}

/// The only thread of the runtime has to be free for the task that ends the computing.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn heavy_requests_take_turns_and_leave_the_runtime_its_threads() {
    let admission = admission_for(&patient());
    let mut requests = Vec::new();
    let mut ends = Vec::new();
    for _ in 0..3 {
        let ticket = entered(&admission, "otto", 0).await;
        let (end, ended) = mpsc::channel::<()>();
        ends.push(end);
        requests.push(tokio::spawn(async move {
            let own = ticket.clone();
            let work = pin!(async move {
                own.begin(Work::Heavy).await;
                ended.recv_timeout(LONG)
            });
            ticket.drive(work).await
        }));
    }
    let watched = Arc::clone(&admission);
    let ending = tokio::spawn(async move {
        while watched.pool(PoolKind::Processors).shares.usage().waiters < 2 {
            yield_now().await;
        }
        for end in ends {
            end.send(()).unwrap();
        }
    });
    for request in requests {
        assert_eq!(request.await.unwrap(), Ok(()));
    }
    ending.await.unwrap();
    assert_eq!(held(&admission, PoolKind::Processors), 0);
}

#[test]
fn a_connection_with_short_listings_stays_on_the_runtime_until_one_is_long() {
    let forecast = Forecast::new();
    assert!(forecast.is_long());
    forecast.note(Duration::ZERO);
    assert!(!forecast.is_long());
    forecast.note(Duration::from_millis(3));
    forecast.note(Duration::ZERO);
    assert!(forecast.is_long(), "the last page of a long listing is short");
}

/// Uploads that each have a turn at storage.
async fn moving(admission: &Arc<Admission>, account: &str, count: usize) -> Vec<Ticket> {
    let mut tickets = Vec::new();
    for _ in 0..count {
        let ticket = entered(admission, account, 0).await;
        ticket.turn_for_piece().await.unwrap();
        tickets.push(ticket);
    }
    tickets
}

fn store_piece(ticket: &Ticket) {
    drop(ticket.timed(Bytes::from_static(b"piece"), Movement::Piece));
}

#[tokio::test]
async fn the_transfers_of_a_busy_account_take_turns_beside_one_of_another() {
    let admission = admission_for(&patient());
    let mut many = moving(&admission, "otto", 8).await;
    let one = moving(&admission, "anna", 1).await;
    store_piece(&many[0]);
    assert!(!many[0].share().unwrap().are_transfers_contended(), "the busier one has no say");

    let _under_way = one[0].timed(Bytes::from_static(b"piece"), Movement::Piece);
    let next = entered(&admission, "otto", 0).await;
    let mut turn = pin!(next.turn_for_piece());
    many.truncate(1);
    assert!(poll!(turn.as_mut()).is_pending());
    assert_eq!(held(&admission, PoolKind::Requests), 0, "it waits without a place");
    many.clear();
    assert!(poll!(turn).is_ready());
}

#[tokio::test]
async fn a_slow_client_loses_its_turn_and_holds_nobody_back() {
    let admission = admission_for(&patient());
    let many = moving(&admission, "otto", 8).await;
    let slow = moving(&admission, "anna", 1).await;
    let until_turn_is_lost = async {
        while held(&admission, PoolKind::Transfers) > 8 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(LONG, slow[0].receive_piece(until_turn_is_lost)).await.unwrap();
    slow[0].turn_for_piece().await.unwrap();
    store_piece(&slow[0]);
    assert!(!many[0].share().unwrap().are_transfers_contended());
}
