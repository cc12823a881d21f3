//! One service, and a second one that repeats what it did.

#![allow(clippy::unwrap_used)]

mod processes;
mod puppet;

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;

use bytes::Bytes;

use super::digest::Digested;
use super::*;
use crate::limits::{CLOSED_MS, KEYED_MS};
use crate::{Log, Position};

/// A program that adds up numbers. It has them in its memory, and how many there were beside it.
#[derive(Default)]
struct Adder {
    sum: u64,
    count: u8,
    /// Who is answered when the timer is due.
    patient: Option<Number>,
}

impl Program for Adder {
    fn handle(&mut self, event: Event<'_>, host: &mut dyn Host) -> Result<(), Fault> {
        match event {
            Event::Request(request, text) => {
                let text = core::str::from_utf8(text).unwrap();
                self.count += 1;
                match text {
                    "fail" => return Err(Fault::new("it was told to fail")),
                    "later" => {
                        self.patient = Some(request);
                        host.set_timer(1, Some(50))?;
                        return Ok(());
                    }
                    "tick" => host.set_timer(2, Some(100))?,
                    "draw" => {
                        let mut drawn = [0; 3];
                        host.random(&mut drawn);
                        return host.send(request, Bytes::copy_from_slice(&drawn));
                    }
                    "order" => {
                        let key = Bytes::from_static(b"key");
                        let number = host.order(Order::Delete { key })?;
                        return host.send(request, format!("order {number}").into());
                    }
                    "ask" => {
                        let found = host.find(Question::Get { key: Bytes::from_static(b"key") });
                        return host.send(request, format!("{found:?}").into());
                    }
                    number => self.sum += number.parse::<u64>().unwrap(),
                }
                host.send(request, format!("{} of {}", self.sum, self.count).into())
            }
            Event::Timer(1) => match self.patient.take() {
                Some(request) => host.send(request, format!("at {}", host.time_ms()).into()),
                None => Ok(()),
            },
            // Periodic, and fails while the sum is odd.
            Event::Timer(2) if self.sum % 2 == 1 => Err(Fault::new("the sum is odd")),
            Event::Timer(2) => host.set_timer(2, Some(100)),
            Event::Closed(number) => {
                self.patient.take_if(|patient| *patient == number);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn save(&mut self, _: &mut dyn Host) -> Result<Bytes, Fault> {
        Ok(Bytes::copy_from_slice(&self.sum.to_le_bytes()))
    }

    fn load(&mut self, state: &[u8], _: &mut dyn Host) -> Result<(), Fault> {
        self.sum = u64::from_le_bytes(state.try_into().map_err(Fault::new)?);
        Ok(())
    }

    fn image(&mut self) -> Image {
        let memory = Chunk::new(&self.sum.to_le_bytes());
        let patient = self.patient.map_or(0, |number| number.0 as u8);
        let rest = Bytes::copy_from_slice(&[self.count, patient]);
        Image { chunks: [Some(memory.into())].into(), rest }
    }

    fn restore(&mut self, image: &Image) -> Result<(), Fault> {
        let memory = image.chunks[0].as_ref().unwrap();
        self.sum = u64::from_le_bytes(memory.bytes().try_into().unwrap());
        self.count = image.rest[0];
        self.patient = Some(Number(image.rest[1].into())).filter(|number| number.0 > 0);
        Ok(())
    }
}

struct Adders;

impl Modules for Adders {
    fn make(&mut self, module: ModuleId) -> Result<Box<dyn Program + Send>, Fault> {
        if module.0[0] > 1 {
            return Err(Fault::new("there is no such module"));
        }
        Ok(Box::new(Adder::default()))
    }
}

struct World(u64);

impl Environment for World {
    fn find(&mut self, _: &Question) -> Finding {
        self.0 += 1;
        Finding::Found(format!("{}", self.0).into())
    }

    fn log(&mut self, _: &str) {}
}

/// A service with its log, on a channel of which a front speaks.
struct Running {
    service: Service<Adders>,
    log: Log,
    now_ms: u64,
    sent: u64,
    received: u64,
}

const CHANNEL: ChannelId = ChannelId { front: 5, number: 9 };

fn requests(channel: ChannelId, sequence: u64, received: u64, text: &'static str) -> Inbound {
    let (kind, bytes) = (ChannelKind::Requests, Bytes::from_static(text.as_bytes()));
    Inbound { channel, kind, sequence, received, key: None, bytes }
}

impl Running {
    fn new() -> Self {
        let service = Service::new(Adders, ModuleId::default(), [3; 32]).unwrap();
        let mut running = Self { service, log: Log::default(), now_ms: 1000, sent: 0, received: 0 };
        running.run(Cause::Start);
        running
    }

    fn run(&mut self, cause: Cause) -> Step {
        let log = &self.log;
        let since = |position| log.behind(position).cloned().collect();
        let step = self.service.run(cause, self.now_ms, &mut World(0), since).unwrap();
        self.log.append(step.entry.clone());
        assert_eq!(self.log.end_mark(), self.service.mark());
        step
    }

    fn deliver(&mut self, inbound: Inbound) -> Vec<Reply> {
        let Delivery::New(causes) = self.service.deliver(inbound) else { panic!("it is not new") };
        let steps = causes.into_iter().flat_map(|cause| self.run(cause).replies);
        steps.map(|(_, _, reply)| reply).collect()
    }

    /// Asks the next request of the channel.
    fn ask(&mut self, text: &'static str) -> Vec<Reply> {
        self.sent += 1;
        let replies = self.deliver(requests(CHANNEL, self.sent, self.received, text));
        self.received += replies.len() as u64;
        replies
    }

    /// Lets time pass while the service has something to do.
    fn pass(&mut self, time_ms: u64) {
        for _ in 0..=time_ms / 1_000 {
            self.now_ms += 1_000;
            self.run(Cause::Timer { timer: 0 });
        }
    }

    /// Another replica that repeated everything, and ends in the same state.
    fn repeated(&self) -> Service<Adders> {
        let mut other = Service::new(Adders, ModuleId::default(), [3; 32]).unwrap();
        for entry in self.log.behind(Position::ZERO) {
            other.repeat(entry).unwrap();
        }
        assert_eq!(other.mark(), self.service.mark());
        assert_eq!(other.state.digest(), self.service.state.digest());
        other
    }
}

fn bytes(text: &str) -> Vec<Reply> {
    [Reply::Bytes(Bytes::copy_from_slice(text.as_bytes()))].into()
}

#[test]
fn replicas_that_repeat_the_log_are_equal() {
    let mut running = Running::new();
    assert_eq!(running.ask("4"), bytes("4 of 1"));
    assert_eq!(running.ask("ask"), bytes("Found(b\"1\")"));
    assert_eq!(running.ask("draw").len(), 1);
    running.run(Cause::Checkpoint);
    let digest = running.service.base().digest;
    running.run(Cause::Compare { digest });
    assert_eq!(running.ask("5"), bytes("9 of 4"));
    let other = running.repeated();
    assert_eq!(other.base().digest, digest);

    // A replica whose program came to something else notices it at the next comparison.
    let mut apart = running.repeated();
    running.run(Cause::Checkpoint);
    let digest = running.service.base().digest;
    running.run(Cause::Compare { digest });
    let entries: Vec<_> = running.log.behind(apart.mark().position).cloned().collect();
    apart.program = Box::new(Adder::default());
    let outcomes: Vec<_> = entries.iter().map(|entry| apart.repeat(entry).is_ok()).collect();
    assert_eq!(outcomes, [true, false]);
}

#[test]
fn a_fault_undoes_the_event_and_nothing_else() {
    let mut running = Running::new();
    running.ask("4");
    running.run(Cause::Checkpoint);
    running.ask("5");
    let failed = running.ask("fail");
    assert_eq!(failed, [Reply::Failed("it was told to fail".into())]);
    assert_eq!(running.ask("1"), bytes("10 of 3"));
    running.repeated();
}

#[test]
fn an_installed_state_goes_on_like_the_first() {
    let mut running = Running::new();
    running.ask("4");
    running.ask("order");
    running.run(Cause::Checkpoint);
    let base = running.service.base().clone();
    let state = postcard::to_allocvec(&base.state).unwrap();
    let state: ServiceState = postcard::from_bytes(&state).unwrap();
    let mut other = Service::install(Adders, Base { state, ..base.clone() }).unwrap();
    running.ask("5");
    for entry in running.log.behind(base.state.mark().position) {
        other.repeat(entry).unwrap();
    }
    assert_eq!(other.state.digest(), running.service.state.digest());

    let image = Image { rest: Bytes::from_static(&[0, 0]), ..base.image.clone() };
    let damaged = Service::install(Adders, Base { image, ..base });
    assert!(matches!(damaged, Err(DivergenceError::Different { .. })));
}

#[test]
fn a_message_is_handled_once_however_often_it_comes() {
    let mut running = Running::new();
    running.ask("4");
    let again = requests(CHANNEL, 1, 0, "4");
    assert_eq!(running.service.deliver(again.clone()), Delivery::Taken);
    let known: Vec<_> = running.service.replies(CHANNEL, 0).collect();
    assert_eq!((known.len(), known[0].2), (1, &bytes("4 of 1")[0]));
    assert_eq!(running.service.deliver(requests(CHANNEL, 3, 1, "5")), Delivery::Broken);

    let channel = running.service.channel(CHANNEL).unwrap();
    running.run(Cause::Close { channel });
    assert_eq!(running.service.deliver(again.clone()), Delivery::Broken);
    // A clock that leaps changes nothing, but time does, when another channel is closed.
    running.pass(CLOSED_MS);
    running.deliver(requests(ChannelId { front: 1, number: 1 }, 1, 0, "0"));
    let other = running.service.channel(ChannelId { front: 1, number: 1 }).unwrap();
    running.run(Cause::Close { channel: other });
    assert!(matches!(running.service.deliver(again), Delivery::New(_)));
}

#[test]
fn a_request_with_a_key_has_one_answer_on_all_channels() {
    let mut running = Running::new();
    let keyed = |number, text| Inbound {
        key: Some(Bytes::from_static(b"key")),
        ..requests(ChannelId { front: 1, number }, 1, 0, text)
    };
    assert_eq!(running.deliver(keyed(1, "later")), []);
    assert_eq!(running.deliver(keyed(2, "later")), []);
    // Whoever asked first goes; the other one still waits.
    let first = running.service.channel(ChannelId { front: 1, number: 1 }).unwrap();
    running.run(Cause::Close { channel: first });
    assert_eq!(running.service.next_timer(1010), Some((40, 1)));
    running.now_ms = 1060;
    let step = running.run(Cause::Timer { timer: 1 });
    let second = ChannelId { front: 1, number: 2 };
    assert_eq!(step.replies, [(second, 1, bytes("at 1060")[0].clone())]);
    assert_eq!(running.deliver(keyed(3, "later")), bytes("at 1060"));
    running.repeated();

    running.now_ms += 10 * KEYED_MS;
    assert_eq!(running.deliver(keyed(5, "later")), bytes("at 1060"));
    running.pass(KEYED_MS);
    assert_eq!(running.deliver(keyed(4, "7")), bytes("7 of 2"));
}

#[test]
fn an_upgrade_carries_the_state_over_or_changes_nothing() {
    let mut running = Running::new();
    running.ask("4");
    assert!(running.run(Cause::Upgrade { module: ModuleId([2; 32]) }).fault.is_some());
    assert_eq!(running.ask("5"), bytes("9 of 2"));
    assert_eq!(running.run(Cause::Upgrade { module: ModuleId([1; 32]) }).fault, None);
    // How many there were the old module did not say.
    assert_eq!(running.ask("1"), bytes("10 of 1"));
    running.repeated();
}

#[test]
fn who_begins_anew_repeats_nothing_that_others_may_have_seen() {
    let mut running = Running::new();
    running.ask("order");
    let drawn = running.ask("draw");
    running.run(Cause::Checkpoint);
    let mut again = Service::install(Adders, running.service.base().clone()).unwrap();
    let lost = running.ask("draw");
    assert_ne!(lost, drawn);

    let cause = Cause::Anew { seed: [4; 32] };
    again.run(cause, 2000, &mut World(0), |_| Vec::new()).unwrap();
    assert_eq!(again.deliver(requests(CHANNEL, 3, 2, "draw")), Delivery::Broken);
    let mut next =
        Running { service: again, log: Log::default(), now_ms: 2000, sent: 0, received: 0 };
    next.log = Log::after(next.service.mark());
    let other = ChannelId { front: 6, number: 1 };
    let other_draw = next.deliver(requests(other, 1, 0, "draw"));
    assert!(other_draw != lost && other_draw != drawn);
    next.deliver(requests(other, 2, 1, "order"));
    let numbers = next.service.orders().waiting.iter().map(|ordered| ordered.number);
    assert!(numbers.collect::<Vec<_>>().is_sorted_by(|first, then| first + 1_000_000 < *then));
}

#[test]
fn two_histories_from_one_state_draw_different_bytes_and_keep_their_channels() {
    let [first, second] = [4, 5].map(|seed| {
        let mut running = Running::new();
        running.ask("draw");
        running.run(Cause::Reseed { seed: [seed; 32] });
        running.ask("draw")
    });
    assert_ne!(first, second);
}

#[test]
fn a_request_without_an_answer_is_told_when_nobody_waits() {
    let mut running = Running::new();
    running.ask("later");
    let channel = running.service.channel(CHANNEL).unwrap();
    running.run(Cause::Close { channel });
    let step = running.run(Cause::Timer { timer: 1 });
    assert_eq!(step.replies, [], "the program forgot the request");
    running.repeated();
}

#[test]
fn a_timer_whose_event_fails_is_tried_again_after_growing_pauses() {
    let mut running = Running::new();
    running.ask("tick");
    running.ask("1");
    running.now_ms += 100;
    for pause_s in [1, 2, 4, 8, 16, 32, 60, 60] {
        assert_eq!(running.service.next_timer(running.now_ms), Some((0, 2)));
        assert!(running.run(Cause::Timer { timer: 2 }).fault.is_some());
        assert_eq!(running.service.next_timer(running.now_ms), Some((pause_s * 1_000, 2)));
        running.now_ms += pause_s * 1_000;
    }
    running.ask("1");
    assert_eq!(running.run(Cause::Timer { timer: 2 }).fault, None);
    assert_eq!(running.service.next_timer(running.now_ms), Some((100, 2)));
    running.repeated();
}

#[test]
fn a_failed_timer_holds_up_no_other_and_outlives_its_primary() {
    let mut running = Running::new();
    running.ask("tick");
    running.ask("1");
    running.now_ms += 100;
    assert!(running.run(Cause::Timer { timer: 2 }).fault.is_some());
    assert_eq!(running.repeated().next_timer(running.now_ms), Some((0, 2)));

    running.ask("later");
    assert_eq!(running.service.next_timer(running.now_ms), Some((50, 1)));
    running.now_ms += 50;
    running.received += running.run(Cause::Timer { timer: 1 }).replies.len() as u64;
    assert_eq!(running.service.next_timer(running.now_ms), Some((950, 2)));

    // Setting it anew takes the place of the retry.
    running.ask("tick");
    assert_eq!(running.service.next_timer(running.now_ms), Some((100, 2)));
    running.now_ms += 100;
    assert!(running.run(Cause::Timer { timer: 2 }).fault.is_some());
    assert_eq!(running.service.next_timer(running.now_ms), Some((1_000, 2)));
}

/// The two members of a pair may be of different releases.
#[test]
fn the_log_the_state_and_the_digest_of_a_program_with_events_are_a_format() {
    let mut running = Running::new();
    for text in ["5", "draw", "fail", "order", "ask", "tick"] {
        running.ask(text);
    }
    for (number, text) in [(1, "7"), (2, "later"), (3, "later")] {
        let key = Some(Bytes::from_static(text.as_bytes()));
        running.deliver(Inbound { key, ..requests(ChannelId { front: 6, number }, 1, 0, text) });
    }
    let bytes = requests(ChannelId { front: 7, number: 1 }, 1, 0, "bytes");
    running.deliver(Inbound { kind: ChannelKind::Stream, ..bytes });
    running.run(Cause::Close { channel: Number(1) });
    running.run(Cause::Timer { timer: 1 });
    let Base { state, digest, .. } = running.service.present();
    let stored = Bytes::from(postcard::to_allocvec(&state).unwrap());
    let released = [5756224625550763646, 6489298393103899972, 10138165103478598825];
    assert_eq!([state.mark.chain, stored.digest(), digest.0], released);
}
