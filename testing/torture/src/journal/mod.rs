//! The client and judge of ordinary WASI programs that append the ids of requests to a journal.
//! They serve for the cluster, and for its copies in backups and on a standby.

mod program;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use onefold_admin::{Mode, NewService};
use onefold_checker::history::Nanos;
use onefold_checker::{Guarantee, Violation};
use onefold_local::retry_for;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, BufReader};
use tokio::time::timeout;

use self::program::Client;
pub use self::program::Program;
use crate::cluster::{Cluster, Node, TIMEOUT};
use crate::excuses::Excuses;
use crate::findings::Findings;

/// The id that asks for the contents.
const READ_BACK: u64 = 0;

/// Long enough for a connection to live through a failover.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// A request that was answered.
#[derive(Clone, Copy, Debug)]
struct Answered {
    id: u64,
    /// Its place in the file, from 1.
    number: u64,
    called: Nanos,
    returned: Nanos,
}

/// What the program has in its memory and in its journal.
struct Contents {
    count: u64,
    ids: Vec<u64>,
}

/// The service, as all its clients together know it.
pub struct Journal {
    pub mode: Mode,
    program: Program,
    port: u16,
    clock: Arc<Excuses>,
    last_id: AtomicU64,
    answered: Mutex<Vec<Answered>>,
}

impl Journal {
    pub async fn deploy(
        cluster: &Cluster,
        name: String,
        port: u16,
        mode: Mode,
        program: Program,
    ) -> anyhow::Result<Self> {
        let token = rand::random();
        let new = NewService {
            name,
            port,
            mode,
            protocol: program.protocol(),
            memory_bytes_max: None,
            token,
        };
        let deploy =
            || async { Ok(cluster.client.deploy_service(new.clone(), program.module()).await?) };
        retry_for(TIMEOUT, deploy).await?;
        let clock = cluster.excuses.clone();
        Ok(Self {
            mode,
            program,
            port,
            clock,
            last_id: AtomicU64::new(0),
            answered: Mutex::default(),
        })
    }

    pub async fn connect(&self, node: &Node) -> anyhow::Result<Client> {
        self.program.connect(node.service(self.port)).await
    }

    /// Sends a new id, once. A connection on which this fails is of no further use.
    pub async fn append(&self, connection: &mut Client) -> anyhow::Result<()> {
        let id = self.last_id.fetch_add(1, Ordering::SeqCst) + 1;
        let called = self.clock.now();
        let asking = async { anyhow::Ok(connection.ask(id).await?.read_u64_le().await?) };
        let number = timeout(ANSWER_TIMEOUT, asking).await.context("no answer in time")??;
        self.answered.lock().push(Answered { id, number, called, returned: self.clock.now() });
        Ok(())
    }

    /// The same on a new connection.
    pub async fn append_at(&self, node: &Node) -> anyhow::Result<()> {
        self.append(&mut self.connect(node).await?).await
    }

    /// Allows the loss of all that was asked before this time.
    pub fn excuse_before(&self, time: Nanos) {
        self.answered.lock().retain(|request| request.called >= time);
    }

    /// Judges the service at a node, which has to have all that was answered before `moment`.
    pub async fn judge(&self, node: &Node, moment: Nanos) -> anyhow::Result<Vec<Violation>> {
        let read = || async { timeout(ANSWER_TIMEOUT, self.read_back(node)).await? };
        let contents = retry_for(TIMEOUT, read).await.context("the WASI service cannot be read")?;
        let mut answered = self.answered.lock().clone();
        answered.retain(|request| request.returned < moment);
        Ok(contents.judge(&answered, self.last_id.load(Ordering::SeqCst)))
    }

    /// The same for a copy of the cluster: fails with the first violation.
    pub async fn check_copy(&self, node: &Node, moment: Nanos) -> anyhow::Result<()> {
        if let Some(violation) = self.judge(node, moment).await?.first() {
            bail!("the WASI service: {}", violation.what);
        }
        Ok(())
    }

    async fn read_back(&self, node: &Node) -> anyhow::Result<Contents> {
        let mut connection = self.connect(node).await?;
        let mut reader = BufReader::new(connection.ask(READ_BACK).await?);
        let count = reader.read_u64_le().await?;
        let file_bytes = reader.read_u64_le().await?;
        let mut ids = Vec::new();
        for _ in 0..file_bytes / 8 {
            ids.push(reader.read_u64_le().await?);
        }
        Ok(Contents { count, ids })
    }
}

impl Contents {
    fn judge(&self, answered: &[Answered], last_id: u64) -> Vec<Violation> {
        let Self { count, ids } = self;
        let mut found = Findings::default();
        found.check(Guarantee::Durable, *count == ids.len() as u64, || {
            format!("its memory has counted {count} requests, and its journal has {}", ids.len())
        });
        let mut seen = BTreeSet::new();
        for id in ids {
            found.check(Guarantee::Caused, (1..=last_id).contains(id), || {
                format!("its journal has request {id}, which nobody sent")
            });
            found.check(Guarantee::ExecutedOnce, seen.insert(id), || {
                format!("its journal has request {id} twice")
            });
        }
        for Answered { id, number, .. } in answered {
            let kept = number.checked_sub(1).and_then(|place| ids.get(place as usize));
            found.check(Guarantee::Durable, kept == Some(id), || {
                format!(
                    "request {id} was answered as number {number}, where its journal has {kept:?}"
                )
            });
        }
        found.into_violations()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three requests were sent, and the last of them was answered as the second.
    fn found(count: u64, ids: &[u64]) -> Vec<Guarantee> {
        let answered = [Answered { id: 3, number: 2, called: 0, returned: 1 }];
        let violations = Contents { count, ids: ids.to_vec() }.judge(&answered, 3);
        violations.into_iter().map(|violation| violation.promise).collect()
    }

    #[test]
    fn a_request_that_is_forgotten_repeated_or_invented_is_found() {
        assert_eq!(found(2, &[1, 3]), []);
        assert_eq!(found(3, &[2, 3, 1]), []);
        assert_eq!(found(1, &[1]), [Guarantee::Durable]);
        assert_eq!(found(2, &[3, 1]), [Guarantee::Durable]);
        assert_eq!(found(0, &[1, 3]), [Guarantee::Durable]);
        assert_eq!(found(3, &[1, 3, 1]), [Guarantee::ExecutedOnce]);
        assert_eq!(found(2, &[0, 3]), [Guarantee::Caused]);
    }
}
