//! Whose logins count. A login names its user's random number, so none comes back with a name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use onefold_admin::{AddUser, ListUsers, RemoveUser, User};
use onefold_kv::{
    DeleteRangeRequest, KeyValue, Kv, KvError, PutRequest, RangeRequest, WatchRequest,
};
use onefold_tls::{Pass, Role, Subject};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::Revision;
use serde::{Deserialize, Serialize};

use super::tokens::{self, Invited};
use super::{json, unavailable};
use crate::node::Node;

const PREFIX: &str = "security/users/";
const USERS_MAX: usize = 10_000;
/// X.509's bound for a common name.
const NAME_CHARACTERS_MAX: usize = 64;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

#[derive(PartialEq, Serialize, Deserialize)]
pub(super) struct Record {
    user: User,
    number: u64,
}

impl Record {
    /// One that this version cannot read gives no rights.
    fn of(stored: &KeyValue) -> Option<Self> {
        serde_json::from_slice(&stored.value).ok()
    }

    pub(super) fn subject(&self) -> Subject {
        Subject { user: Some(self.number), ..Subject::new(&self.user.name, self.user.role) }
    }
}

/// The passes of the users that this node knows of, by number.
#[derive(Debug, Default)]
pub(super) struct Passes(Mutex<BTreeMap<u64, Pass>>);

impl Passes {
    pub(super) fn get(&self, user: u64) -> Option<Pass> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&user).cloned()
    }

    fn set(&self, users: &BTreeSet<u64>) {
        let mut passes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let kept =
            users.iter().map(|user| (*user, passes.remove(user).unwrap_or_default())).collect();
        std::mem::replace(&mut *passes, kept).values().for_each(Pass::revoke);
    }
}

pub(super) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer(AddUser, node, async |node, (user, lifetime)| {
        tokens::make(&node, Invited::User(add(&node, user).await?), lifetime).await
    });
    router.answer(ListUsers, node, async |node, ()| {
        Ok(list(&node).await?.into_iter().map(|record| record.user).collect())
    });
    router.answer(RemoveUser, node, async |node, name| {
        let request = DeleteRangeRequest::key(format!("{PREFIX}{name}"));
        Ok(node.system.delete_range(request).await.map_err(unavailable)?.deleted > 0)
    });
}

async fn add(node: &Node, user: User) -> Result<Record, RemoteError> {
    let invalid = |text: String| Err(RemoteError::new(RemoteCode::Invalid, text));
    let (name, known) = (&user.name, list(node).await?);
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.@".contains(c));
    if !is_plain || !(1..=NAME_CHARACTERS_MAX).contains(&name.len()) {
        return invalid(format!(
            "a user is named with 1 to {NAME_CHARACTERS_MAX} letters, digits, -, _, . or @"
        ));
    }
    if name == "root" && user.role != Role::Admin {
        return invalid(
            "root may do everything at the etcd API; choose another name, or the role admin"
                .to_owned(),
        );
    }
    if user.role == Role::Node {
        return invalid("nodes are no users; run `onefold node invite`".to_owned());
    }
    if known.len() >= USERS_MAX && known.iter().all(|it| it.user != user) {
        return invalid(format!("there are {USERS_MAX} users, which is the most; remove some"));
    }
    let record = json(&Record { user: user.clone(), number: rand::random() });
    let stored =
        tokens::put_first(node, PutRequest::new(format!("{PREFIX}{name}"), record)).await?;
    match stored.as_ref().and_then(Record::of) {
        Some(record) if record.user == user => Ok(record),
        _ => invalid(format!("{name} has another role; to change it, remove the user first")),
    }
}

pub(super) async fn list(node: &Node) -> Result<Vec<Record>, RemoteError> {
    node.security.authority()?;
    let found = node.system.range(RangeRequest::prefix(PREFIX)).await.map_err(unavailable)?;
    Ok(found.kvs.iter().filter_map(Record::of).collect())
}

/// Learns the users from this node's replica: they have to get in when there is no majority, too.
pub(crate) async fn read(node: &Node) -> Result<Revision, KvError> {
    let found = node
        .system
        .range(RangeRequest { serializable: true, ..RangeRequest::prefix(PREFIX) })
        .await?;
    let numbers = found.kvs.iter().filter_map(Record::of).map(|record| record.number);
    node.security.rights.users.set(&numbers.collect());
    Ok(found.header.revision)
}

/// Does so after each change. Never ends.
pub(crate) async fn follow(node: &Node) {
    loop {
        if let Err(error) = read_until_changed(node).await {
            tracing::debug!("following the cluster's users: {error}");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

async fn read_until_changed(node: &Node) -> Result<(), KvError> {
    let RangeRequest { key, range_end, .. } = RangeRequest::prefix(PREFIX);
    let from_revision = read(node).await?.next();
    let request = WatchRequest { key, range_end, from_revision, ..WatchRequest::default() };
    node.system.watch(request).await?.next().await.map(drop)
}
