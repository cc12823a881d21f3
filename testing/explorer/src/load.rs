//! The clients. Each writes names of its own through any node, and has its reads judged at once.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::Context;
use rand::seq::IndexedRandom;

use crate::access::{Access, Api, DEFAULT_KEYSPACE};
use crate::ledger::{Ledger, Name};

pub(crate) const KEYSPACES: [&str; 2] = [DEFAULT_KEYSPACE, "further"];
pub(crate) const BUCKETS: [&str; 3] = ["one", "two", "three"];

const CLIENTS: usize = 3;

/// Each client writes so many names again and again in each keyspace and bucket. The others are written once.
const HOT_NAMES: u32 = 2;

/// The names that are written once stop at this count, since the judges read them all after each episode.
const NAMES_MAX: usize = 150;

const PAUSE_MS: std::ops::Range<u64> = 100..1200;

/// Files are kept in the namespace up to 4 KiB, and coded in stripes from some MiB on.
const FILE_BYTES: [(usize, u32); 4] = [(3_000, 20), (40_000, 20), (300_000, 5), (3_000_000, 1)];

/// Clones share the ledger and the nodes.
#[derive(Clone, Default)]
pub(crate) struct Load {
    pub(crate) ledger: Rc<RefCell<Ledger>>,
    /// The nodes that clients use now.
    pub(crate) nodes: Rc<RefCell<Vec<Access>>>,
}

impl Load {
    /// Runs until a read is wrong. The random numbers of a guest follow from the seed.
    pub(crate) async fn run(self) -> anyhow::Error {
        let clients = (0..CLIENTS).map(|client| Box::pin(self.run_client(client)));
        futures::future::select_all(clients).await.0
    }

    async fn run_client(&self, client: usize) -> anyhow::Error {
        loop {
            tokio::time::sleep(Duration::from_millis(rand::random_range(PAUSE_MS))).await;
            if let Err(violation) = self.make_request(client).await {
                return violation;
            }
        }
    }

    /// An error of the cluster is no violation here: faults may cause any.
    async fn make_request(&self, client: usize) -> anyhow::Result<()> {
        let Some(node) = self.nodes.borrow().choose(&mut rand::rng()).cloned() else {
            return Ok(());
        };
        let api = if rand::random() { Api::Native } else { Api::Gateway };
        let names = self.ledger.borrow().names();
        if rand::random_ratio(1, 3)
            && let Some(name) = names.choose(&mut rand::rng())
        {
            let began = Instant::now();
            if let Ok(found) = node.read(api, name).await {
                let checked = self.ledger.borrow().check(name, began, found.as_deref());
                checked.with_context(|| format!("a read at {:?}", node.client.addresses()))?;
            }
            return Ok(());
        }

        let is_hot = rand::random() || names.len() >= NAMES_MAX;
        let number = if is_hot { rand::random_range(0..HOT_NAMES) } else { rand::random() };
        let name = any_name(format!("client{client}/{number}"));
        let is_deletion = is_hot && rand::random_ratio(1, 5);
        self.write(&node, api, &name, (!is_deletion).then(|| any_length(&name))).await;
        Ok(())
    }

    /// Writes a file of the largest class, which the clients seldom do.
    pub(crate) async fn write_large_file(&self, node: &Access, bucket: &'static str, key: String) {
        let [.., (length, _)] = FILE_BYTES;
        self.write_file(node, bucket, key, length).await;
    }

    pub(crate) async fn write_file(
        &self,
        node: &Access,
        bucket: &'static str,
        key: String,
        length: usize,
    ) {
        self.write(node, Api::Native, &Name::File { bucket, key }, Some(length)).await;
    }

    /// Writes so many new bytes, or without a length deletes the name.
    async fn write(&self, node: &Access, api: Api, name: &Name, length: Option<usize>) {
        let version = length.map(|length| self.ledger.borrow_mut().new_version(length));
        self.ledger.borrow_mut().begin_write(name, version, Instant::now());
        if node.write(api, name, version.map(|version| version.bytes())).await.is_ok() {
            self.ledger.borrow_mut().acknowledge(name, Instant::now());
        }
    }
}

fn any_name(key: String) -> Name {
    if rand::random_ratio(1, 3) {
        Name::Key { keyspace: KEYSPACES[rand::random_range(..KEYSPACES.len())], key }
    } else {
        Name::File { bucket: BUCKETS[rand::random_range(..BUCKETS.len())], key }
    }
}

fn any_length(name: &Name) -> usize {
    let bytes_max = match name {
        Name::Key { .. } => 200,
        Name::File { .. } => {
            let class = FILE_BYTES.choose_weighted(&mut rand::rng(), |(_, weight)| *weight);
            class.expect("the weights are positive").0
        }
    };
    rand::random_range(bytes_max / 4..bytes_max)
}
