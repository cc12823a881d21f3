//! Clients outlive nodes: they repeat a command under its name at another one, until they know what became of it.

use std::sync::Arc;

use futures::channel::oneshot;
use futures::future::BoxFuture;
use onefold_files_api::{FilesError, content::Extent};
use onefold_files_client::router::Name;
use onefold_files_namespace::{Command, Found, Lookup, ROOT, Reply};
use onefold_replica_core::Consistency;
use onefold_types::NodeId;
use parking_lot::Mutex;

use super::node::Node;
use super::world::{MILLISECOND, Shared, idle, sleep};

const NODES: u64 = 3;

/// The nodes that run now. Cheap to clone.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) shared: Shared,
    nodes: Arc<Mutex<Vec<Arc<Node>>>>,
}

fn is_open(error: &FilesError) -> bool {
    error.is_retryable() || matches!(error, FilesError::Unknown { .. })
}

impl Client {
    pub(super) fn new(shared: &Shared) -> Self {
        let nodes = (1..=NODES).map(|id| Node::new(shared, (NodeId(id), 0))).collect();
        Self { shared: shared.clone(), nodes: Arc::new(Mutex::new(nodes)) }
    }

    pub(super) fn below(&self, count: u64) -> u64 {
        self.shared.lock().random.within(0..=count - 1)
    }

    /// Kills a node, and starts it again.
    pub(super) fn crash_a_node(&self) {
        let place = self.below(NODES) as usize;
        let node = &mut self.nodes.lock()[place];
        let (id, life) = node.owner;
        self.shared.lock().end((id, life));
        *node = Node::new(&self.shared, (id, life + 1));
    }

    /// Has any node do something; nothing if it dies meanwhile.
    pub(super) async fn at_any_node<T: Send + 'static>(
        &self,
        work: impl for<'a> FnOnce(&'a Node) -> BoxFuture<'a, T> + Send + 'static,
    ) -> Option<T> {
        let node = self.nodes.lock()[self.below(NODES) as usize].clone();
        let (done, outcome) = oneshot::channel();
        self.shared.lock().begin(node.owner, async move { drop(done.send(work(&node).await)) });
        outcome.await.ok()
    }

    pub(super) async fn read(&self, lookup: impl Fn() -> Lookup) -> Result<Found, FilesError> {
        loop {
            let lookup = lookup();
            let reading = self.at_any_node(|node| {
                Box::pin(node.router().look_up(lookup, Consistency::Linearizable))
            });
            match reading.await {
                Some(Err(error)) if is_open(&error) => {}
                Some(found) => return found,
                None => {}
            }
        }
    }

    /// Carries out a command that has no bytes.
    pub(super) async fn run(&self, command: Command) -> Result<Reply, FilesError> {
        self.write(0, |_| command.clone()).await
    }

    /// Stores so many bytes and carries out a command with them, again if they are lost before that.
    pub(super) async fn write(
        &self,
        bytes: u32,
        command: impl Fn(Vec<Extent>) -> Command,
    ) -> Result<Reply, FilesError> {
        loop {
            let extents = if bytes > 0 {
                vec![self.store(&command(Vec::new()), bytes).await]
            } else {
                Vec::new()
            };
            if let Some(answer) = self.run_under_one_name(command(extents)).await {
                return answer;
            }
        }
    }

    /// Nothing if it was not carried out, and never will be.
    async fn run_under_one_name(&self, command: Command) -> Option<Result<Reply, FilesError>> {
        let name = Name { tag: self.shared.lock().fresh_tag(), is_shared: true };
        let key = (name.tag.session, name.tag.sequence);
        loop {
            let command = command.clone();
            match self
                .at_any_node(move |node| {
                    Box::pin(async move { node.router().run(&command, name).await })
                })
                .await
            {
                Some(Err(error)) if error.is_retryable() => {}
                Some(answer) if !answer.as_ref().is_err_and(is_open) => return Some(answer),
                _ => {
                    idle(&self.shared, 300 * MILLISECOND).await;
                    continue;
                }
            }
            // A real client would be left in doubt here. This one looks behind the scenes.
            let last_copy = self.shared.lock().arrivals.get(&key).copied().unwrap_or_default();
            let now = self.shared.lock().now;
            sleep(&self.shared, last_copy.saturating_sub(now) + 1).await;
            if !self.shared.lock().executed.contains_key(&key) {
                return None;
            }
        }
    }

    /// Appends to the open chunk of the group in which some node believes a command's bucket to be.
    async fn store(&self, command: &Command, length: u32) -> Extent {
        let node = self.nodes.lock()[self.below(NODES) as usize].clone();
        let group = node.router().group_of(command.bucket().expect("bytes are for a bucket"));
        loop {
            if let Some((chunk, end)) = self.shared.lock().open_chunks.get_mut(&group) {
                *end += length;
                return Extent { chunk: *chunk, offset: *end - length, length };
            }
            let allocate = Command::Allocate { replicas: vec![NodeId(1)], writer: NodeId(1) };
            if let Ok(Reply::Chunk { chunk, .. }) =
                node.router().run_in(ROOT, &allocate, None).await
            {
                self.shared.lock().open_chunks.insert(group, (chunk, 0));
            }
        }
    }
}
