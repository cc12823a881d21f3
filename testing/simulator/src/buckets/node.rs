//! A process that reaches the groups: the exits of its router.

use std::collections::BTreeMap;
use std::fmt::Arguments;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use onefold_files_api::FilesError;
use onefold_files_client::router::{Groups, Router};
use onefold_files_namespace::{Command, Found, GroupCommand, Located, Lookup, Query, Reply};
use onefold_replica_core::Consistency;
use onefold_table_core::Overlay;
use onefold_types::{Feature, GroupId, SessionTag, Timestamp};
use parking_lot::Mutex;

use super::coverage::Branch;
use super::sabotage::Sabotage;
use super::world::{MILLISECOND, Shared, idle, sleep};
use crate::tasks::Owner;

/// The row in which a group has its intents.
const INTENTS: &[u8] = b"i";

pub(super) struct Node {
    pub(super) shared: Shared,
    pub(super) owner: Owner,
    routes: Mutex<BTreeMap<String, (Located, Duration)>>,
}

impl Node {
    pub(super) fn new(shared: &Shared, owner: Owner) -> Arc<Self> {
        Arc::new(Self { shared: shared.clone(), owner, routes: Mutex::default() })
    }

    pub(super) fn router(&self) -> Router<'_> {
        Router(self)
    }

    fn read(
        &self,
        group: GroupId,
        lookup: &Lookup,
        consistency: Consistency,
    ) -> Result<Found, FilesError> {
        let mut world = self.shared.lock();
        world.reads += 1;
        let is_stale = consistency != Consistency::Linearizable && world.has_faults;
        let view = if is_stale { world.groups[&group].stale.clone() } else { world.view(group) };
        let mut view = Overlay::new(&view);
        if world.sabotage == Some(Sabotage::HalfMoveVisible) && lookup.bucket().is_some() {
            view.delete(INTENTS);
        }
        let mut found = lookup.answer(group, Query(&view))?;
        match &found {
            Found::Page(page) if page.next.is_some() => world.coverage.hit(Branch::SeveralPages),
            Found::Journal((_, 1..)) => world.coverage.hit(Branch::CaughtUp),
            _ => {}
        }
        world.sabotage.inspect(|bug| bug.spoil_found(&mut found));
        Ok(found)
    }
}

impl Groups for Node {
    fn fresh_tag(&self) -> (SessionTag, Box<dyn Send>) {
        (self.shared.lock().fresh_tag(), Box::new(()))
    }

    fn propose<'a>(
        &'a self,
        group: GroupId,
        command: &'a Command,
        tag: SessionTag,
    ) -> BoxFuture<'a, Result<Reply, FilesError>> {
        Box::pin(async move {
            let answer = {
                let mut world = self.shared.lock();
                if let Some(reply) = world.sabotage.and_then(|bug| bug.answer(command)) {
                    return Ok(reply);
                }
                let is_renamed = world.sabotage == Some(Sabotage::RetryUnderNewName)
                    && matches!(command, Command::Group(GroupCommand::Import { .. }));
                let tag = if is_renamed { world.fresh_tag() } else { tag };
                world.send(group, command, tag)
            };
            let answer = answer.await;
            idle(&self.shared, if answer.is_ok() { MILLISECOND } else { 500 * MILLISECOND }).await;
            answer.unwrap_or_else(|_| {
                Err(FilesError::Unknown { reason: "the answer was lost".to_owned() })
            })
        })
    }

    fn look_up<'a>(
        &'a self,
        group: GroupId,
        lookup: &'a Arc<Lookup>,
        consistency: Consistency,
    ) -> BoxFuture<'a, Result<Found, FilesError>> {
        Box::pin(async move {
            let latency = self.shared.lock().latency(group);
            sleep(&self.shared, latency).await;
            let found = self.read(group, lookup, consistency);
            idle(&self.shared, MILLISECOND).await;
            found
        })
    }

    fn has_several(&self) -> bool {
        self.shared.lock().groups.len() > 1
    }

    fn has(&self, _: Feature) -> bool {
        true
    }

    fn cached_route(&self, bucket: &str) -> Option<(Located, Duration)> {
        self.routes.lock().get(bucket).cloned()
    }

    fn cache_route(&self, bucket: &str, located: Located, at: Duration) {
        let mut routes = self.routes.lock();
        if routes.get(bucket).is_none_or(|(known, _)| known.as_of <= located.as_of) {
            routes.insert(bucket.to_owned(), (located, at));
        }
    }

    fn now(&self) -> Duration {
        Duration::from_micros(self.shared.lock().now)
    }

    fn wall_time(&self) -> Timestamp {
        self.shared.lock().wall_time()
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        Box::pin(sleep(&self.shared, time.as_micros() as u64))
    }

    fn random(&self) -> u64 {
        self.shared.lock().random.any()
    }

    fn info(&self, message: Arguments<'_>) {
        let world = self.shared.lock();
        world.trace.show(|| format!("{} node {}: {message}", world.now, self.owner.0));
    }
}
