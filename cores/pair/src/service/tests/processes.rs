//! A service with a process. After every entry its backup must have the same state and the same replies.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::puppet::{ADDER, COMMAND, HANDLER, Puppets};
use crate::limits::{BACKLOG_BYTES_MAX, CREDIT_BYTES_MIN, DETACHED_MS, KEYED_MS};
use crate::process::{CallProgress, Launch, ProcessKind};
use crate::{
    Cause, ChannelId, ChannelKind, Delivery, Environment, Finding, Frame, Inbound, Log, ModuleId,
    Number, Question, Reply, Service,
};

struct Lines(Vec<String>);

impl Environment for Lines {
    fn find(&mut self, _: &Question) -> Finding {
        Finding::Absent
    }

    fn log(&mut self, line: &str) {
        self.0.push(line.into());
    }
}

struct Pair {
    primary: Service<Puppets>,
    backup: Service<Puppets>,
    log: Log,
    lines: Lines,
    now_ms: u64,
    kind: ChannelKind,
    /// By channel, the messages that its front has sent and the replies that it has.
    fronts: BTreeMap<u64, (u64, u64)>,
}

const fn id(number: u64) -> ChannelId {
    ChannelId { front: 1, number }
}

fn launch(script: &str) -> Launch {
    Launch { arguments: script.split_whitespace().map(String::from).collect(), ..Launch::default() }
}

fn answer(text: &'static str) -> [Reply; 1] {
    [Reply::Bytes(text.into())]
}

impl Pair {
    fn new(module: ModuleId) -> Self {
        let replica = || Service::new(Puppets, module, [3; 32]).unwrap();
        let mut pair = Self {
            primary: replica(),
            backup: replica(),
            log: Log::default(),
            lines: Lines(Vec::new()),
            now_ms: 1_000,
            kind: if module == COMMAND { ChannelKind::Command } else { ChannelKind::Handler },
            fronts: BTreeMap::new(),
        };
        pair.run(pair.primary.first_cause(launch(""), None));
        assert_eq!(pair.primary.next_due(pair.now_ms), Some((0, Cause::Wake)));
        pair.run(Cause::Wake);
        assert_eq!(pair.heard(), ["wake"]);
        pair
    }

    /// Makes one entry, and says why the program failed at it.
    fn step(&mut self, cause: Cause) -> Option<String> {
        let since = |position| self.log.behind(position).cloned().collect();
        let step = self.primary.run(cause, self.now_ms, &mut self.lines, since).unwrap();
        self.primary.check_invariants();
        assert_eq!(self.backup.repeat(&step.entry).unwrap(), step.replies);
        let mut moved = self.backup.present();
        assert_eq!(moved.digest, self.primary.present().digest);
        let stored = postcard::to_allocvec(&moved.state.process).unwrap();
        moved.state.process = postcard::from_bytes(&stored).unwrap();
        self.backup = Service::install(Puppets, moved).unwrap();
        self.log.append(step.entry);
        step.fault
    }

    /// The same, and then gives the process all that it has room for.
    fn run(&mut self, cause: Cause) -> Option<String> {
        let fault = self.step(cause);
        while self.primary.next_due(self.now_ms) == Some((0, Cause::Feed)) {
            self.step(Cause::Feed);
        }
        fault
    }

    fn offer(&self, channel: u64, key: Option<&'static str>, bytes: Bytes) -> Delivery {
        let (sent, received) = self.fronts.get(&channel).copied().unwrap_or_default();
        let key = key.map(Bytes::from);
        let kind = self.kind;
        self.primary.deliver(Inbound {
            channel: id(channel),
            kind,
            sequence: sent + 1,
            received,
            key,
            bytes,
        })
    }

    fn exchange(&mut self, channel: u64, key: Option<&'static str>, bytes: Bytes) -> Vec<Reply> {
        let Delivery::New(causes) = self.offer(channel, key, bytes) else {
            panic!("it is not taken")
        };
        self.fronts.entry(channel).or_default().0 += 1;
        for cause in causes {
            self.run(cause);
        }
        self.replies(channel)
    }

    fn send(&mut self, channel: u64, frame: &Frame) -> Vec<Reply> {
        self.exchange(channel, None, frame.encode())
    }

    fn ask(&mut self, channel: u64, script: &'static str) -> Vec<Reply> {
        self.send(channel, &Frame::Request(script.into()))
    }

    fn ask_with_key(&mut self, channel: u64, script: &'static str) -> Vec<Reply> {
        self.exchange(channel, Some("key"), Frame::Request(script.into()).encode())
    }

    fn replies(&mut self, channel: u64) -> Vec<Reply> {
        let (_, received) = self.fronts.entry(channel).or_default();
        let replies = self.primary.replies(id(channel), *received);
        let replies: Vec<Reply> = replies.map(|(_, _, reply)| reply.clone()).collect();
        *received += replies.len() as u64;
        replies
    }

    /// The inputs that the process got since the last look.
    fn heard(&mut self) -> Vec<String> {
        core::mem::take(&mut self.lines.0)
    }

    fn calls(&self) -> Vec<Number> {
        self.primary.calls().map(|(number, _)| number).collect()
    }

    fn replace(&mut self, module: ModuleId, script: &str) -> Option<String> {
        self.run(Cause::Replace { module, launch: launch(script) })
    }
}

#[test]
fn requests_wait_in_their_order_and_one_that_is_given_up_is_never_seen() {
    let mut pair = Pair::new(HANDLER);
    assert_eq!(pair.ask(1, "count wait answer"), []);
    for channel in 2..=4 {
        assert_eq!(pair.ask(channel, "count answer"), []);
    }
    pair.send(3, &Frame::Close);
    assert_eq!(pair.primary.process_report().unwrap().waiting_clients, 2);
    pair.run(Cause::Wake);
    assert_eq!(pair.heard(), ["request", "wake", "request", "request"]);
    assert_eq!([1, 2, 4].map(|channel| pair.replies(channel)), ["1 1", "2 2", "3 3"].map(answer));
}

#[test]
fn a_close_that_overtakes_the_first_message_keeps_the_channel_shut() {
    let mut pair = Pair::new(HANDLER);
    pair.send(1, &Frame::Close);
    assert_eq!(pair.offer(1, None, Frame::Close.encode()), Delivery::Taken);
    pair.fronts.clear();
    assert_eq!(pair.offer(1, None, Frame::Request("wait".into()).encode()), Delivery::Broken);
}

#[test]
fn a_key_is_free_after_a_failure_only_if_that_was_undone() {
    let mut pair = Pair::new(HANDLER);
    assert_eq!(pair.ask_with_key(1, "count answer trap"), [Reply::Failed("trapped".into())]);
    for _ in 0..2 {
        assert_eq!(pair.ask_with_key(1, "count refuse"), [Reply::Failed("refused".into())]);
    }
    assert_eq!(pair.ask(1, "answer"), answer("1 1"));
}

#[test]
fn a_streamed_answer_is_kept_for_its_key_although_the_client_left() {
    let mut pair = Pair::new(HANDLER);
    let begun = pair.ask_with_key(1, "count head data wait data end");
    assert_eq!(begun, [Reply::Head("head ".into()), Reply::Piece("1 1".into())]);
    pair.send(1, &Frame::Close);
    assert_eq!(pair.ask_with_key(2, "trap"), []);
    pair.run(Cause::Wake);
    assert_eq!(pair.replies(2), answer("head 1 11 1"));
    assert_eq!(pair.ask_with_key(3, "trap"), answer("head 1 11 1"));
    assert_eq!(pair.heard(), ["request", "wake"]);
}

#[test]
fn a_request_whose_answer_cannot_be_kept_is_not_done_twice() {
    let mut long = Pair::new(HANDLER);
    assert_eq!(long.ask_with_key(1, "head megabyte end").last(), Some(&Reply::Complete));

    let mut endless = Pair::new(HANDLER);
    endless.ask_with_key(1, "head wait data wait data");
    endless.send(1, &Frame::Close);
    endless.now_ms += DETACHED_MS;
    endless.run(Cause::Wake);
    assert_eq!(endless.heard(), ["request", "wake", "closed"]);

    let mut cut_off = Pair::new(HANDLER);
    cut_off.exchange(1, Some("key"), Frame::Head("count wait".into()).encode());
    cut_off.send(1, &Frame::Close);
    assert_eq!(cut_off.heard(), ["request", "closed"]);

    for mut pair in [long, endless, cut_off] {
        assert_eq!(pair.ask_with_key(2, "trap"), [Reply::NotKept]);
    }
}

#[test]
fn the_key_of_a_request_that_takes_long_is_not_forgotten() {
    let mut pair = Pair::new(HANDLER);
    pair.ask_with_key(1, "count wait answer");
    for _ in 0..=KEYED_MS / 10_000 {
        pair.now_ms += 10_000;
        pair.run(Cause::Checkpoint);
    }
    pair.ask_with_key(2, "count answer");
    pair.run(Cause::Wake);
    assert_eq!(pair.replies(2), answer("1 1"));
}

#[test]
fn input_waits_for_room_and_acknowledgements_do_not() {
    let mut pair = Pair::new(HANDLER);
    pair.send(1, &Frame::Head("deaf head megabyte wait listen".into()));
    let data = Bytes::from(vec![0; CREDIT_BYTES_MIN]);
    assert_eq!(pair.send(1, &Frame::Data(data.clone())), []);
    assert_eq!(pair.heard(), ["request", "delivered 1048576"]);
    pair.run(Cause::Wake);
    assert_eq!(pair.replies(1), [Reply::Credit(Frame::cost(&data))]);
    pair.send(1, &Frame::End);
    assert_eq!(pair.heard(), ["wake", "data 65536", "end"]);
}

#[test]
fn a_full_backlog_still_takes_what_the_process_waits_for() {
    let mut pair = Pair::new(HANDLER);
    pair.send(1, &Frame::Head("wait".into()));
    pair.send(2, &Frame::Head("wait".into()));
    let state = pair.primary.state.process.as_mut().unwrap();
    state.backlog.push(crate::process::Input::Data(Number(4), vec![0; BACKLOG_BYTES_MAX].into()));
    let data = Frame::Data("more".into()).encode();
    assert!(matches!(pair.offer(1, None, data.clone()), Delivery::New(_)));
    assert_eq!(pair.offer(2, None, data), Delivery::Overloaded);
    assert_eq!(pair.offer(3, None, Frame::Request("wait".into()).encode()), Delivery::Overloaded);
}

#[test]
fn a_handler_that_answers_early_does_not_wait_for_the_rest_of_the_body() {
    let mut pair = Pair::new(HANDLER);
    assert_eq!(pair.send(1, &Frame::Head("answer".into())), answer("0 0"));
    pair.send(1, &Frame::Data("late".into()));
    assert_eq!(pair.heard(), ["request", "closed"]);
}

#[test]
fn wakes_and_waiting_input_take_turns() {
    let mut pair = Pair::new(HANDLER);
    pair.ask(1, "spin wait answer");
    pair.ask(2, "answer");
    pair.ask(3, "answer");
    for expected in [Cause::Wake, Cause::Feed, Cause::Wake, Cause::Feed, Cause::Wake, Cause::Wake] {
        assert_eq!(pair.primary.next_due(pair.now_ms), Some((0, expected.clone())));
        pair.step(expected);
    }
}

#[test]
fn a_successor_gets_the_files_and_the_requests_that_only_waited() {
    let mut pair = Pair::new(HANDLER);
    pair.ask(1, "count answer");
    pair.ask_with_key(2, "GET wait answer");
    pair.ask(3, "answer");
    assert_eq!(pair.replace(HANDLER, "wait count"), None);
    assert!(matches!(pair.replies(2)[..], [Reply::Interrupted(_)]));
    assert_eq!(pair.replies(3), answer("1 2"));
    assert_eq!(pair.ask_with_key(1, "count answer"), answer("2 3"));
    assert_eq!(pair.calls(), []);
}

#[test]
fn the_old_process_stays_if_its_successor_fails_to_start() {
    let mut pair = Pair::new(HANDLER);
    pair.ask(1, "count wait answer");
    assert_eq!(pair.replace(HANDLER, "POST wait trap").unwrap(), "trapped");
    assert_eq!(pair.replace(COMMAND, "count wait exit").unwrap(), "exited");
    assert!(pair.run(Cause::Upgrade { module: ADDER }).unwrap().contains("memory"));
    pair.run(Cause::Wake);
    assert_eq!(pair.replies(1), answer("1 1"));
    assert_eq!(pair.calls(), []);
}

#[test]
fn a_program_of_another_kind_takes_over_without_the_clients() {
    let mut pair = Pair::new(COMMAND);
    let connect = Frame::Connect("192.0.2.1:5".parse().unwrap());
    pair.send(1, &connect);
    assert_eq!(pair.heard(), ["opened 192.0.2.1:5"]);
    assert_eq!(pair.replace(ADDER, ""), None);
    assert!(matches!(pair.replies(1)[..], [Reply::Interrupted(_)]));
    assert_eq!(pair.offer(2, None, connect.encode()), Delivery::OtherKind(None));

    pair.kind = ChannelKind::Requests;
    assert_eq!(pair.exchange(2, None, "7".into()), answer("7 of 1"));
    pair.exchange(2, Some("key"), "later".into());
    assert_eq!(pair.replace(HANDLER, ""), None);
    assert!(matches!(pair.replies(2)[..], [Reply::Interrupted(_)]));
    assert_eq!(pair.offer(3, None, "7".into()), Delivery::OtherKind(Some(ProcessKind::Handler)));

    pair.kind = ChannelKind::Handler;
    assert_eq!(pair.ask_with_key(3, "answer"), answer("0 0"));
}

#[test]
fn a_new_primary_repeats_only_idempotent_calls_without_a_response() {
    let mut pair = Pair::new(HANDLER);
    pair.ask(1, "GET POST GET GET cancel");
    let [unanswered, _, answered] = pair.calls()[..] else { panic!("three are open") };
    let head = CallProgress::Head { status: 200, headers: Vec::new() };
    pair.run(Cause::Call { call: answered, progress: head });
    pair.heard();
    pair.run(Cause::TakeOver);
    let lost = ["call 2 Failed(ConnectionTerminated)", "call 3 Failed(ConnectionTerminated)"];
    assert_eq!(pair.heard(), lost);
    assert_eq!(pair.calls(), [unanswered]);
}

#[test]
fn a_response_is_logged_no_faster_than_it_is_read() {
    let mut pair = Pair::new(HANDLER);
    pair.ask(1, "deaf GET wait listen");
    let call = pair.calls()[0];
    pair.run(Cause::Call { call, progress: CallProgress::Piece("a".into()) });
    assert!(!pair.primary.wants_progress(call));
    pair.run(Cause::Wake);
    assert!(pair.primary.wants_progress(call));
}

#[test]
fn the_key_of_a_call_is_new_after_a_restore() {
    let header_after = |cause| {
        let mut pair = Pair::new(HANDLER);
        pair.run(cause);
        pair.ask(1, "POST");
        pair.backup.calls().next().unwrap().1.request.clone().unwrap().headers.remove(0)
    };
    let original = header_after(Cause::Checkpoint);
    assert_eq!(original.0, "idempotency-key");
    assert_eq!(header_after(Cause::TakeOver), original);
    assert_ne!(header_after(Cause::Reseed { seed: [4; 32] }), original);
}

#[test]
fn a_process_that_begins_anew_hears_of_its_lost_clients_and_calls() {
    let mut pair = Pair::new(HANDLER);
    pair.ask(1, "GET wait answer");
    pair.ask(2, "count answer");
    pair.run(Cause::Anew { seed: [4; 32] });
    assert_eq!(pair.heard(), ["request", "call 1 Failed(ConnectionTerminated)", "closed"]);
    assert_eq!(pair.offer(1, None, Bytes::new()), Delivery::Broken);
    assert_eq!(pair.ask(3, "answer"), answer("0 0"));
}

#[test]
fn a_request_whose_answer_breaks_off_is_not_done_again_under_its_key() {
    let mut pair = Pair::new(HANDLER);
    let replies = pair.ask_with_key(1, "count head break");
    assert_eq!(replies.last(), Some(&Reply::Failed("broken".into())));
    assert_eq!(pair.ask_with_key(2, "count head break"), [Reply::NotKept]);
}

#[test]
fn an_interrupted_message_leaves_no_trace_and_can_come_again() {
    let mut pair = Pair::new(HANDLER);
    let counted = pair.ask(1, "count answer");
    let interrupted = Frame::Request("count interrupted".into()).encode();
    let Delivery::New(causes) = pair.offer(1, None, interrupted) else { panic!("it is not taken") };
    for cause in causes {
        assert_eq!(pair.run(cause), None);
    }
    assert_eq!(pair.replies(1), []);
    assert_eq!(pair.ask(1, "answer"), counted);
}
