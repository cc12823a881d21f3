//! Runs one seed: the leaders' work, faults and moves beside the clients, and then the proof that nothing is left.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, join3};
use onefold_files_api::FilesError;
use onefold_files_client::router::{Auditor, Balancer, Graces, Name, Rates, Upkeep};
use onefold_files_namespace::{
    Command, Counters, FORMER_MS, GroupCommand, GroupState, Query, ROOT, Reply, check_invariants,
};
use onefold_types::{ChunkId, GroupId, NodeId};
use parking_lot::Mutex;

use super::client::Client;
use super::coverage::{Coverage, FaultKind, Faults};
use super::listener::Listener;
use super::node::Node;
use super::sabotage::Sabotage;
use super::script::{self, Script};
use super::tokens::{self, Input};
use super::world::{MILLISECOND, Micros, OUTSIDE, SECOND, Shared, World, drive, idle, sleep};
use crate::seeded::{Report, Simulation};
use crate::totals::totals;
use crate::trace::Trace;
use crate::violation::{Checked, Violation, ensure};

/// This world.
pub const SIMULATION: Simulation<Totals, Sabotage> =
    Simulation { name: "buckets", bugs: &Sabotage::ALL, unguarded: run_unguarded };

totals! {
    seeds: u64 = "seeds",
    simulated_seconds: u64 = "simulated seconds",
    commands: u64 = "commands",
    operations: u64 = "operations judged",
    lines: u64 = "lines of transcripts compared",
}

/// Groups beside the root.
const GROUPS: u8 = 5;

/// A run has phases of work, and between them so much time that buckets may return to groups which they have left.
const PHASES: u64 = 2;
const SCRIPT_STEPS: u64 = 90;
const TOKEN_TIME: Micros = 6 * SECOND;
const TOKEN_CLIENTS: usize = 4;
const REST: Micros = FORMER_MS * MILLISECOND + 30 * SECOND;
const TIME_MAX: Micros = 20_000 * SECOND;

const GRACES: Graces = Graces { undelete: Duration::MAX, pin: Duration::from_millis(20) };
const READABLE: &str = "memory does not fail";

fn run_unguarded(
    seed: u64,
    sabotage: Option<Sabotage>,
    trace: Trace,
) -> Result<Report<Totals>, Violation> {
    let shared = Arc::new(Mutex::new(World::new(seed, GROUPS, trace)));
    shared.lock().sabotage = sabotage;
    let (history, transcript) = drive(&shared, TIME_MAX, play(Client::new(&shared), seed))?;
    tokens::judge(&history)?;
    compare(seed, &transcript)?;
    let world = shared.lock();
    check_nothing_is_left(&world)?;
    let totals = Totals {
        seeds: 1,
        simulated_seconds: world.now / SECOND,
        commands: world.commands,
        operations: history.len() as u64,
        lines: transcript.len() as u64,
        faults: world.faults.clone(),
        coverage: world.coverage.clone(),
    };
    Ok(Report { trace_hash: world.trace.hash(), totals })
}

async fn create(client: &Client, buckets: &[&str]) {
    for bucket in buckets {
        client
            .run(Command::CreateBucket { bucket: (*bucket).to_owned() })
            .await
            .expect("the name is free");
    }
}

async fn enroll(node: &Node) {
    let others = Vec::from_iter(
        node.shared.lock().groups.keys().filter(|it| **it != ROOT).map(|it| (*it, true)),
    );
    let root = node.shared.lock().view(ROOT);
    Balancer::enroll(node.router(), root, &others, &|_| false, true)
        .await
        .expect("there are no faults yet");
}

async fn play(client: Client, seed: u64) -> (Vec<tokens::Recorded>, Vec<String>) {
    let shared = &client.shared;
    // Some buckets are older than the groups, as in a cluster that was upgraded or has grown.
    create(&client, &[tokens::BUCKETS[0], script::BUCKETS[0]]).await;
    let leaders = Node::new(shared, OUTSIDE);
    enroll(&leaders).await;
    create(&client, &[&tokens::BUCKETS[1..], &script::BUCKETS[1..]].concat()).await;
    let buckets = tokens::BUCKETS.into_iter().chain(script::BUCKETS);
    let mut listeners = join_all(buckets.map(|bucket| Listener::register(&client, bucket))).await;
    let mut history = vec![tokens::perform(&client, 0, Input::Put(0, 1)).await];
    {
        let mut world = shared.lock();
        for group in Vec::from_iter(world.groups.keys().copied()) {
            world.begin(OUTSIDE, lead(leaders.clone(), group));
        }
        world.begin(OUTSIDE, master(leaders.clone()));
        world.begin(OUTSIDE, disturb(client.clone()));
        (0..2).for_each(|_| world.begin(OUTSIDE, move_buckets(client.clone())));
    }
    let mut script = Script::new(client.clone(), seed);
    for _ in 0..PHASES {
        shared.lock().has_faults = true;
        let until = shared.lock().now + TOKEN_TIME;
        let players = join_all((0..TOKEN_CLIENTS).map(|_| tokens::play(client.clone(), until)));
        let following = join_all(listeners.iter_mut().map(|listener| listener.follow(until)));
        history.extend(join3(players, run_script(&mut script), following).await.0.concat());
        shared.lock().has_faults = false;
        sleep(shared, REST).await;
        for listener in &mut listeners {
            let checked = listener.check().await;
            shared.lock().note(checked);
        }
    }
    for bucket in tokens::BUCKETS.iter().chain(&script::BUCKETS) {
        script.delete(bucket).await;
    }
    sleep(shared, REST).await;
    (history, script.transcript)
}

async fn run_script(script: &mut Script) {
    for _ in 0..SCRIPT_STEPS {
        script.step().await;
    }
    script.describe().await;
}

/// Waits for up to so long while there are faults, and much longer while there are none.
async fn pause(shared: &Shared, most: Micros) {
    let has_faults = shared.lock().has_faults;
    idle(shared, if has_faults { most } else { 3 * SECOND }).await;
}

/// What the leader of a group does. What fails is tried again.
async fn lead(node: Arc<Node>, group: GroupId) {
    let (mut upkeep, view) = (Upkeep::new(group), || node.shared.lock().view(group));
    loop {
        pause(&node.shared, 500 * MILLISECOND).await;
        let state = Query(&view()).group_state().expect(READABLE);
        let _ = upkeep.end_stalled(node.router(), state).await;
        if group != ROOT {
            let _ = Upkeep::tidy(node.router(), group, &view, GRACES).await;
        }
    }
}

/// What the master and the auditor do.
async fn master(node: Arc<Node>) {
    let (router, view) = (node.router(), || node.shared.lock().view(ROOT));
    loop {
        pause(&node.shared, 300 * MILLISECOND).await;
        let open = Query(&view()).open_chunks(None, usize::MAX).expect(READABLE);
        if !open.is_empty() {
            let chunk = node.shared.lock().random.pick(&open);
            let _ = seal(&node, chunk).await;
        }
        let has_faults = node.shared.lock().has_faults;
        let chores = [
            Command::Collect { grace_ms: if has_faults { 60_000 } else { 0 }, limit: 1000 },
            Command::Purge { grace_ms: u64::MAX, limit: 1000 },
            GroupCommand::Sweep { limit: 20 }.into(),
            Command::Reclaim { limit: 1000 },
        ];
        let chore = node.shared.lock().random.pick(&[0, 1, 2, 3]);
        let _ = router.run_in(ROOT, &chores[chore], None).await;
        let _ = Auditor::default().round(router, view()).await;
    }
}

/// Seals a chunk as if its replicas had lost all that no file refers to, or nothing.
async fn seal(node: &Node, chunk: ChunkId) -> Result<(), FilesError> {
    let (router, view) = (node.router(), || node.shared.lock().view(ROOT));
    router.run_in(ROOT, &Command::BeginSeal { chunk }, None).await?;
    let written = {
        let open_chunks = &mut node.shared.lock().open_chunks;
        open_chunks.extract_if(.., |_, (it, _)| *it == chunk).map(|(_, (_, end))| end).next()
    };
    let pins = Query(&view()).open_pins(chunk)?;
    router.close_pins(pins).await?;
    let Some(record) = Query(&view()).chunk(chunk)? else { return Ok(()) };
    let is_whole = node.shared.lock().random.chance(700);
    let length = record.committed_end.max(written.filter(|_| is_whole).unwrap_or_default().into());
    let finish =
        Command::FinishSeal { chunk, version: record.version, length, survivors: vec![NodeId(1)] };
    router.run_in(ROOT, &finish, None).await.map(drop)
}

async fn disturb(client: Client) {
    loop {
        pause(&client.shared, 1500 * MILLISECOND).await;
        if !client.shared.lock().has_faults {
            continue;
        }
        if client.below(5) > 0 {
            client.shared.lock().faults.hit(FaultKind::Crash);
            client.crash_a_node();
            continue;
        }
        let mut world = client.shared.lock();
        let (group, most) =
            (world.any_group(), world.random.pick(&[SECOND / 2, SECOND / 2, 5 * SECOND]));
        let until = world.now + world.random.within(0..=most);
        world.faults.hit(FaultKind::Outage);
        world.groups.get_mut(&group).expect("it was just picked").down_until = until;
    }
}

async fn move_buckets(client: Client) {
    let buckets = [&tokens::BUCKETS[..], &script::BUCKETS].concat();
    loop {
        pause(&client.shared, 700 * MILLISECOND).await;
        let (bucket, group, has_faults) = {
            let mut world = client.shared.lock();
            (world.random.pick(&buckets), world.any_group(), world.has_faults)
        };
        if !has_faults {
            continue;
        }
        let moved = client
            .at_any_node(move |node| Box::pin(node.router().move_bucket(bucket, group)))
            .await;
        if let Some(Err(FilesError::Internal { reason })) = moved {
            client
                .shared
                .lock()
                .note(Err(Violation { invariant: "a move copies everything", detail: reason }));
        }
    }
}

/// Runs the script on one group without faults.
fn compare(seed: u64, transcript: &[String]) -> Checked {
    let shared = Arc::new(Mutex::new(World::new(seed, 0, Trace::hashed())));
    let client = Client::new(&shared);
    let expected = drive(&shared, TIME_MAX, async move {
        create(&client, &script::BUCKETS).await;
        let mut script = Script::new(client, seed);
        for _ in 0..PHASES {
            run_script(&mut script).await;
        }
        script.transcript
    })?;
    let first = transcript.iter().zip(&expected).find(|(told, expected)| told != expected);
    ensure(transcript == expected, "several groups behave as one", || {
        format!("told and expected: {first:#?}")
    })
}

fn check_nothing_is_left(world: &World) -> Checked {
    for group in world.groups.keys() {
        let view = world.view(*group);
        check_invariants(&view);
        let (query, left) = (Query(&view), "nothing is left in the end");
        let counters = query.counters().expect(READABLE);
        let is_empty = counters == Counters { last_id: counters.last_id, ..Counters::default() };
        ensure(is_empty, left, || format!("{group}: {counters:?}"))?;
        let GroupState { intents, arrivals, .. } = query.group_state().expect(READABLE);
        let routes = query.routes().expect(READABLE);
        let is_idle = intents.is_empty() && arrivals.is_empty() && routes.is_empty();
        ensure(is_idle, left, || format!("{group}: {intents:?} {arrivals:?} {routes:?}"))?;
    }
    Ok(())
}

/// Creates six buckets in three groups, lets one be busy, creates four more, and then lets it calm down and creates
/// three more. Answers how many buckets its group has after each of these three stages.
///
/// # Errors
/// The first invariant that did not hold.
pub fn neighbours_of_a_busy_bucket() -> Result<Vec<usize>, Violation> {
    let shared = Arc::new(Mutex::new(World::new(0, 3, Trace::hashed())));
    let node = Node::new(&shared, OUTSIDE);
    drive(&shared, TIME_MAX, async move {
        let view = |group| node.shared.lock().view(group);
        enroll(&node).await;
        let enrolled = Query(&view(ROOT)).groups().expect(READABLE);
        let formed = Vec::from_iter(enrolled.iter().map(|known| (known.group, true)));
        let mut counts = Vec::new();
        for (requests, numbers) in [(0, 0..6), (9_000, 6..10), (0, 10..13)] {
            let rates = Rates::from([("bucket-0".to_owned(), requests)]);
            let round = Balancer::default().round(node.router(), view(ROOT), &formed, &rates).await;
            assert_eq!(round.expect(READABLE).1, None);
            enroll(&node).await;
            for number in numbers {
                let create = Command::CreateBucket { bucket: format!("bucket-{number}") };
                let name = Name { tag: node.shared.lock().fresh_tag(), is_shared: false };
                assert_eq!(node.router().run(&create, name).await, Ok(Reply::Done));
            }
            let group = Query(&view(ROOT)).locate("bucket-0").expect(READABLE).route.group;
            counts.push(Query(&view(group)).buckets().expect(READABLE).len());
        }
        counts
    })
}

/// What it took to spread buckets that were all in the root.
#[derive(Debug)]
pub struct Spread {
    /// The buckets of each group in the end; the root's first.
    pub buckets: Vec<usize>,
    /// Buckets that moved.
    pub moves: u64,
    /// Commands and reads of all groups meanwhile.
    pub messages: u64,
    /// The same in one more round of the balancer.
    pub messages_at_rest: u64,
}

/// Lets the balancer spread so many buckets over so many new groups.
///
/// # Errors
/// The first invariant that did not hold.
pub fn spread(buckets: usize, groups: u8) -> Result<Spread, Violation> {
    let shared = Arc::new(Mutex::new(World::new(0, groups, Trace::hashed())));
    let node = Node::new(&shared, OUTSIDE);
    drive(&shared, TIME_MAX, async move {
        let (router, view) = (node.router(), |group| node.shared.lock().view(group));
        for number in 0..buckets {
            let create = Command::CreateBucket { bucket: format!("bucket-{number}") };
            assert_eq!(router.run_in(ROOT, &create, None).await, Ok(Reply::Done));
        }
        enroll(&node).await;
        let sent = || {
            let world = node.shared.lock();
            world.commands + world.reads
        };
        let (mut balancer, began, mut moves) = (Balancer::default(), sent(), 0);
        loop {
            let before = sent();
            let (moved, failure) =
                balancer.round(router, view(ROOT), &[], &Rates::new()).await.expect(READABLE);
            assert_eq!(failure, None);
            moves += moved;
            if moved == 0 {
                let all = Vec::from_iter(node.shared.lock().groups.keys().copied());
                let buckets = all
                    .into_iter()
                    .map(|it| Query(&view(it)).buckets().expect(READABLE).len())
                    .collect();
                return Spread {
                    buckets,
                    moves,
                    messages: before - began,
                    messages_at_rest: sent() - before,
                };
            }
        }
    })
}
