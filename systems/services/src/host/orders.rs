//! Carrying out what a program ordered: each order once, in order, after it is safe, if its owner may.
//!
//! Each order swaps a guard beside what it writes (`docs/decisions/0068-orders-behind-guards.md`). The next primary
//! sees there what was done, and the swap of a primary that was replaced fails.
//!
//! Orders for the same place are sent together, as a batch. Each expects the guard that the one before it sets, so
//! one that overtakes another, or follows one that failed, changes nothing and is sent again.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use onefold_authz::Denial;
use onefold_pair::{Guard, Ordered, Orders, Tried};
use onefold_types::Feature;
use onefold_types::retry::RetryPolicy;

use super::effect::{Effect, Failure, GuardPlace};
use super::member::Member;
use super::queue::Task;
use crate::owner;

/// How often orders that wait are looked at when nothing changes.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// Most guards whose values a primary remembers.
const GUARDS_MAX: usize = 1024;

/// Most orders of a batch.
const BATCH_ORDERS_MAX: usize = 128;

/// Brings an earlier copy of a service's orders up to date, and says whether it changed. Thousands may wait, of
/// which an event changes few.
pub(super) fn mirror(copy: &mut Orders, orders: &Orders) -> bool {
    let first = orders.waiting.front().map_or(orders.next, |ordered| ordered.number);
    let done = copy.waiting.partition_point(|ordered| ordered.number < first);
    copy.waiting.drain(..done);
    let kept = copy.waiting.len();
    copy.waiting.extend(orders.waiting.iter().skip(kept).cloned());
    copy.next = orders.next;
    done > 0 || copy.waiting.len() > kept
}

/// Carries out a service's orders for as long as the replica is here.
pub(super) async fn execute(member: Arc<Member>) {
    let mut orders = member.orders.subscribe();
    let mut executor = Executor::new(&member);
    while member.end().is_none() {
        let due: Vec<Ordered> = {
            let known = orders.borrow_and_update();
            let (waiting, safe) = &*known;
            // A guard says that all orders before it are done, so a refusal must be safe before the next one.
            let is_refusal_safe = member.last_refusal.load(Ordering::Acquire) <= safe.0;
            let first = waiting.waiting.iter().take(executor.window);
            first
                .take_while(|ordered| ordered.position <= *safe && is_refusal_safe)
                .cloned()
                .collect()
        };
        executor.finish_some(&due).await;
        if orders.borrow().0.waiting.is_empty() {
            let _ = orders.changed().await;
        } else {
            // The word that one is done is lost if the service moves just then.
            let _ = tokio::time::timeout(LOOK_INTERVAL, orders.changed()).await;
        }
    }
}

struct Executor<'a> {
    member: &'a Member,
    /// See [`Guard::executor`].
    id: u64,
    /// The values that guards had at a time when this replica was the primary.
    guards: HashMap<GuardPlace, Option<Bytes>>,
    /// The number of the last order that was finished here, and why it was not carried out. The order still waits
    /// until the program's thread has come to that news.
    finished: Option<(u64, Option<String>)>,
    /// The last order that was sent in a batch whose fate is unknown.
    last_in_doubt: Option<u64>,
    /// Orders of one batch that their owner may not give, and why. Asking again would repeat the audit log's line.
    denied: BTreeMap<u64, String>,
    /// Most orders of the next batch. It shrinks when batches break off, so that few orders are sent in vain.
    window: usize,
}

/// Consecutive orders behind the same guard, with their numbers. Never empty.
type Batch<'a> = [(u64, Effect<'a>)];

impl<'a> Executor<'a> {
    fn new(member: &'a Member) -> Self {
        Self {
            member,
            id: rand::random(),
            guards: HashMap::new(),
            finished: None,
            last_in_doubt: None,
            denied: BTreeMap::new(),
            window: BATCH_ORDERS_MAX,
        }
    }

    /// Finishes at least the first order whatever it takes, and tells the program. Gives up only if this replica
    /// does not lead.
    async fn finish_some(&mut self, due: &[Ordered]) {
        let Some(first) = due.first() else { return };
        let mut backoff = RetryPolicy::ELECTION.backoff();
        while self.member.leads() {
            if let Some((number, problem)) = self.finished.clone()
                && number >= first.number
            {
                self.member.queue.push_task(Task::Done { number, problem });
                return;
            }
            match self.attempt(due).await {
                Ok(last) => self.finished = Some((last, None)),
                Err(Failure::Final(problem)) => self.finished = Some((first.number, Some(problem))),
                Err(Failure::GuardChanged) => {}
                Err(Failure::NotYet | Failure::InDoubt) => {
                    tokio::time::sleep(backoff.next_pause()).await
                }
            }
        }
    }

    /// Answers the number up to which the orders are carried out now, or why the first one is not.
    async fn attempt(&mut self, due: &[Ordered]) -> Result<u64, Failure> {
        let Member { context, deployment, .. } = self.member;
        let has_tokens = context.has(Feature::GuardedOrders).await.ok_or(Failure::NotYet)?;
        let has_batches =
            has_tokens && context.has(Feature::BatchedOrders).await.ok_or(Failure::NotYet)?;
        let count = if has_batches { self.window.min(due.len()) } else { 1 };
        let (place, batch) = first_batch(&due[..count], has_tokens)?;
        // It is remembered again only after a success.
        let found = match self.guards.remove(&place) {
            Some(known) => known,
            None => self.read_guard(&place).await?,
        };
        if let Some(last) = self.last_proved(found.as_deref(), &batch) {
            self.remember(place, found);
            return Ok(last);
        }
        let allowed = self.count_allowed(&batch).await?;
        let service = has_tokens.then_some(deployment.token);
        let executor = has_batches.then_some(self.id);
        let guard_of = |number| Bytes::from(Guard { number, service, executor }.to_string());
        self.send(&batch[..allowed], place, found, guard_of).await
    }

    /// Sends all orders of a batch at once. Answers as [`Self::attempt`].
    async fn send(
        &mut self,
        batch: &Batch<'_>,
        place: GuardPlace,
        mut guard: Option<Bytes>,
        guard_of: impl Fn(u64) -> Bytes,
    ) -> Result<u64, Failure> {
        let Member { context, deployment, .. } = self.member;
        let mut steps = Vec::with_capacity(batch.len());
        for (number, effect) in batch {
            let next = guard_of(*number);
            let expected = guard.replace(next.clone());
            steps.push(effect.prepare(context, deployment, &place, expected, next));
        }
        // Preparations end in any order, so the commits wait for all of them.
        let mut commits = Vec::with_capacity(batch.len());
        for prepared in join_all(steps).await {
            commits.push(async move { prepared?.await });
        }
        let outcomes = join_all(commits).await;
        if outcomes.contains(&Err(Failure::InDoubt)) {
            self.last_in_doubt = self.last_in_doubt.max(batch.last().map(|(number, _)| *number));
        }
        let done = count_done(outcomes).inspect_err(|_| self.window = 1)?;
        let proven_window = if done == batch.len() { self.window } else { done };
        self.window = BATCH_ORDERS_MAX.min(2 * proven_window);
        let (last, _) = batch[done - 1];
        // An order in doubt may have moved the guard on, and must not be refused without a look at it.
        if self.last_in_doubt <= Some(last) {
            self.remember(place, Some(guard_of(last)));
        }
        Ok(last)
    }

    /// Up to which order a guard proves that a batch was carried out before.
    fn last_proved(&self, guard: Option<&[u8]>, batch: &Batch<'_>) -> Option<u64> {
        let guard = Guard::parse(guard?)?;
        let token = self.member.deployment.token;
        let numbers = batch.iter().map(|(number, _)| *number);
        numbers.take_while(|number| guard.proves(token, *number, self.tried(*number))).last()
    }

    fn tried(&self, number: u64) -> Tried {
        if number < self.member.first_own_order.load(Ordering::Acquire) {
            Tried::ByFormerPrimary
        } else if Some(number) <= self.last_in_doubt {
            Tried::ByThisPrimary { executor: self.id }
        } else {
            Tried::Never
        }
    }

    /// Reads a guard, and then makes sure that this replica is still the primary: no successor has written that value.
    async fn read_guard(&self, place: &GuardPlace) -> Result<Option<Bytes>, Failure> {
        let Member { context, deployment, .. } = self.member;
        let found = place.read(context, deployment).await?;
        let view = context.store.view(&deployment.name).await.map_err(|_| Failure::NotYet)?;
        let is_primary = view.is_some() && view == self.member.view() && self.member.leads();
        if is_primary { Ok(found) } else { Err(Failure::NotYet) }
    }

    fn remember(&mut self, place: GuardPlace, value: Option<Bytes>) {
        if self.guards.len() >= GUARDS_MAX {
            self.guards.clear();
        }
        // Without a guard, only asking for the view each time stops a primary that was replaced.
        if place != GuardPlace::Nowhere {
            self.guards.insert(place, value);
        }
    }

    /// Checks the rights for each order. Answers how many are allowed before any other, or why the first is not.
    async fn count_allowed(&mut self, batch: &Batch<'_>) -> Result<usize, Failure> {
        let (first, _) = batch[0];
        self.denied.retain(|number, _| *number >= first);
        let mut checks = Vec::new();
        for (number, effect) in batch {
            if self.denied.contains_key(number) {
                break;
            }
            checks.push(self.authorize(*number, effect));
        }
        let decisions = join_all(checks).await;
        let allowed = decisions.iter().take_while(|decision| decision.is_ok()).count();
        for ((number, _), decision) in batch.iter().zip(decisions) {
            if let Err(denial @ Denial::Denied(_)) = decision {
                self.denied.insert(*number, denial.to_string());
            }
        }
        if allowed > 0 {
            return Ok(allowed);
        }
        let denial = self.denied.remove(&first).ok_or(Failure::NotYet)?;
        // A program need not look at the outcome of its orders.
        self.member.lines.add(&format!("order {first} was not carried out: {denial}"));
        Err(Failure::Final(denial))
    }

    async fn authorize(&self, number: u64, effect: &Effect<'_>) -> Result<(), Denial> {
        let Member { context, deployment, provenance, .. } = self.member;
        let (action, resource) = effect.needs();
        let modules = provenance.lock().modules_of(number);
        owner::authorize(context, deployment, &modules, action, resource).await
    }
}

/// The first order with those that can be sent together with it, and the place of their guard.
fn first_batch(
    due: &[Ordered],
    buckets_have_guards: bool,
) -> Result<(GuardPlace, Vec<(u64, Effect<'_>)>), Failure> {
    let (first, later) = due.split_first().expect("an order is due");
    let effect = Effect::of(&first.order)?;
    let place = effect.guard_place(buckets_have_guards);
    let later = if effect.is_small() { later } else { &[] };
    let mut batch = vec![(first.number, effect)];
    for ordered in later {
        let Ok(effect) = Effect::of(&ordered.order) else { break };
        if !effect.is_small() || effect.guard_place(buckets_have_guards) != place {
            break;
        }
        batch.push((ordered.number, effect));
    }
    Ok((place, batch))
}

/// How many orders of a batch were carried out, or why the first was not. A success proves all orders before it.
/// Only the first can be refused for good: a later one may have met a state that its predecessors had yet to change.
fn count_done(mut outcomes: Vec<Result<(), Failure>>) -> Result<usize, Failure> {
    let last = outcomes.iter().rposition(Result::is_ok).unwrap_or(0);
    outcomes.swap_remove(last).map(|()| last + 1)
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use onefold_pair::{Order, Position};

    use super::*;

    fn write(number: u64, path: &str, bytes: usize) -> Ordered {
        let order = Order::Write { path: path.to_owned(), bytes: vec![0; bytes].into() };
        Ordered { number, position: Position::ZERO, order }
    }

    #[test]
    fn a_batch_ends_before_another_bucket_a_large_file_or_a_bad_path() {
        let length = |due: &[Ordered]| first_batch(due, true).unwrap().1.len();
        let small = |number| write(number, "/one/file", 1);
        for other in [write(2, "/two/file", 1), write(2, "/one/file", 1 << 20), write(2, "", 1)] {
            assert_eq!(length(&[small(0), small(1), other, small(3)]), 2);
        }
        assert_eq!(length(&[write(0, "/one/file", 1 << 20), small(1)]), 1);
    }

    #[test]
    fn a_batch_is_done_up_to_its_last_success_and_only_its_first_order_is_refused() {
        let full = || Failure::Final("full".to_owned());
        assert_eq!(count_done(vec![Err(Failure::InDoubt), Ok(()), Err(full())]), Ok(2));
        assert_eq!(count_done(vec![Err(Failure::InDoubt), Err(full())]), Err(Failure::InDoubt));
        assert_eq!(count_done(vec![Err(full()), Err(Failure::GuardChanged)]), Err(full()));
    }

    #[test]
    fn a_copy_follows_the_orders_that_wait() {
        let waiting = |numbers: Range<u64>| Orders {
            next: numbers.end,
            waiting: numbers.map(|number| write(number, "/one/file", 1)).collect(),
        };
        let mut copy = waiting(0..0);
        for orders in [0..3, 1..3, 2..6, 8..9, 9..9].map(waiting) {
            assert!(mirror(&mut copy, &orders));
            assert_eq!(copy, orders);
            assert!(!mirror(&mut copy, &orders));
        }
    }
}
