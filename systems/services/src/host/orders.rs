//! Carrying out what a program ordered: each order once, in order, after it is safe, if its owner may.
//!
//! Each order swaps a guard beside what it writes (`docs/decisions/0068-orders-behind-guards.md`). The next primary
//! sees there what was done, and the swap of a primary that was replaced fails.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use onefold_authz::Denial;
use onefold_pair::{Guard, Ordered, Tried};
use onefold_types::Feature;

use super::effect::{Effect, Failure, GuardPlace};
use super::member::Member;
use super::queue::Task;
use crate::owner;

/// How often orders that wait are looked at when nothing changes.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// Pause before an order is tried again that the cluster could not carry out yet.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Most guards whose values a primary remembers.
const GUARDS_MAX: usize = 1024;

/// Carries out a service's orders for as long as the replica is here.
pub(super) async fn execute(member: Arc<Member>) {
    let mut orders = member.orders.subscribe();
    let mut executor = Executor { member: &member, guards: HashMap::new(), finished: None };
    while member.end().is_none() {
        let next = {
            let known = orders.borrow_and_update();
            let (waiting, safe) = &*known;
            // A guard says that all orders before it are done, so a refusal must be safe before the next one.
            let is_refusal_safe = member.last_refusal.load(Ordering::Acquire) <= safe.0;
            let first = waiting.waiting.front();
            first.filter(|ordered| ordered.position <= *safe && is_refusal_safe).cloned()
        };
        if let Some(ordered) = next {
            executor.finish(&ordered).await;
        }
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
    /// The values that guards had at a time when this replica was the primary.
    guards: HashMap<GuardPlace, Option<Bytes>>,
    /// The number of the last order that was finished here, and why it was not carried out. The order still waits
    /// until the program's thread has come to that news.
    finished: Option<(u64, Option<String>)>,
}

impl Executor<'_> {
    /// Carries out an order whatever it takes, and tells the program. Gives up only if this replica does not lead.
    async fn finish(&mut self, ordered: &Ordered) {
        let mut is_in_doubt = false;
        while self.member.leads() {
            if let Some((number, problem)) = self.finished.clone()
                && number == ordered.number
            {
                self.member.queue.push_task(Task::Done { number, problem });
                return;
            }
            match self.attempt(ordered, is_in_doubt).await {
                Ok(()) => self.finished = Some((ordered.number, None)),
                Err(Failure::Final(problem)) => {
                    self.finished = Some((ordered.number, Some(problem)))
                }
                Err(Failure::GuardChanged) => {}
                Err(Failure::NotYet) => tokio::time::sleep(RETRY_PAUSE).await,
                Err(Failure::InDoubt) => {
                    is_in_doubt = true;
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    async fn attempt(&mut self, ordered: &Ordered, is_in_doubt: bool) -> Result<(), Failure> {
        let Member { context, deployment, .. } = self.member;
        let (number, token) = (ordered.number, deployment.token);
        let effect = Effect::of(&ordered.order)?;
        let has_tokens = context.has(Feature::GuardedOrders).await.ok_or(Failure::NotYet)?;
        let place = effect.guard_place(has_tokens);
        // It is remembered again only after a success.
        let found = match self.guards.remove(&place) {
            Some(known) => known,
            None => self.read_guard(&place).await?,
        };
        let guard = found.as_deref().and_then(Guard::parse);
        let tried = self.tried(number, is_in_doubt);
        if guard.is_some_and(|guard| guard.proves(token, number, tried)) {
            self.remember(place, found);
            return Ok(());
        }
        self.authorize(number, &effect).await?;
        let next = Bytes::from(Guard { number, service: has_tokens.then_some(token) }.to_string());
        effect.carry_out(context, deployment, &place, found, next.clone()).await?;
        self.remember(place, Some(next));
        Ok(())
    }

    fn tried(&self, number: u64, is_in_doubt: bool) -> Tried {
        if number < self.member.first_own_order.load(Ordering::Acquire) {
            Tried::ByFormerPrimary
        } else if is_in_doubt {
            Tried::ByThisPrimary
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

    async fn authorize(&self, number: u64, effect: &Effect<'_>) -> Result<(), Failure> {
        let Member { context, deployment, provenance, lines, .. } = self.member;
        let (action, resource) = effect.needs();
        let modules = provenance.lock().modules_of(number);
        match owner::authorize(context, deployment, &modules, action, resource).await {
            Ok(()) => Ok(()),
            Err(Denial::Unavailable(_)) => Err(Failure::NotYet),
            Err(denial @ Denial::Denied(_)) => {
                // A program need not look at the outcome of its orders.
                lines.add(&format!("order {number} was not carried out: {denial}"));
                Err(Failure::Final(denial.to_string()))
            }
        }
    }
}
