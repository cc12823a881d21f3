//! An ordinary WASI program as a service; the programs and their judge are in `journal/`.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use onefold_admin::Mode;
use onefold_checker::history::Nanos;
use tokio::time::Instant;

use super::probe::at_each;
use super::service::PAIR_PORT;
use super::{Caller, Callers, System, Workload};
use crate::cluster::Node;
use crate::journal::{Journal, Program};
use crate::run::{Round, Run};

/// Which of a node's ten ports the service has in mode durable.
const DURABLE_PORT: u16 = 9;
const CLIENTS: usize = 4;
const REQUESTS_PER_CONNECTION_MAX: usize = 100;
const REST_MAX: Duration = Duration::from_millis(100);

pub struct Wasi {
    system: System,
    journal: Arc<Journal>,
    /// They return how many answers each of their connections got.
    callers: Callers<usize>,
}

impl Wasi {
    pub async fn prepare(run: &Run, system: System, mode: Mode) -> anyhow::Result<Self> {
        let port = run.base_port + if mode == Mode::Pair { PAIR_PORT } else { DURABLE_PORT };
        let program = if system == System::WasiHttp { Program::Handler } else { Program::Command };
        let journal =
            Arc::new(Journal::deploy(&run.cluster, system.to_string(), port, mode, program).await?);
        run.journals.lock().push(journal.clone());
        Ok(Self { system, journal, callers: Callers::new() })
    }
}

#[async_trait]
impl Workload for Wasi {
    fn system(&self) -> System {
        self.system
    }

    fn start(&mut self, run: &Run, round: Round) {
        for _ in 0..CLIENTS {
            self.callers.spawn(run, round, |caller| append(caller, self.journal.clone()));
        }
    }

    async fn probe(&self, nodes: &[Node], deadline: Instant) -> anyhow::Result<()> {
        at_each(nodes, deadline, |node| self.journal.append_at(node)).await
    }

    async fn judge(&mut self, run: &Run, _: Round, _: &Range<Nanos>) -> anyhow::Result<()> {
        let answers = self.callers.finish().await;
        if self.journal.mode == Mode::Pair {
            let losses = run.pair_losses.lock().clone();
            self.journal.excuse_before(losses.last().map_or(0, |loss| loss.end));
            run.report.lock().count(self.system, "losses allowed", losses.len());
        }
        let violations = self.journal.judge(&run.cluster.members()[0], run.cluster.now()).await?;
        let mut report = run.report.lock();
        report.count(self.system, "answered", answers.iter().sum());
        report.count(self.system, "connections", answers.len());
        report.add(self.system, violations);
        Ok(())
    }
}

async fn append(mut caller: Caller, journal: Arc<Journal>) -> Vec<usize> {
    let mut answers = Vec::new();
    while caller.rest(REST_MAX).await {
        let node = caller.any_node();
        let Ok(mut connection) = journal.connect(&caller.nodes[node]).await else { continue };
        let mut answered = 0;
        while answered < REQUESTS_PER_CONNECTION_MAX && caller.rest(REST_MAX).await {
            if journal.append(&mut connection).await.is_err() {
                break;
            }
            answered += 1;
        }
        answers.push(answered);
    }
    answers
}
