//! Halting the services that keep their state in memory alone, so that another site can go on from all of it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use onefold_pair::Mode;
use onefold_transport::{RemoteCode, RemoteError, Router};

use crate::methods::Halt;
use crate::node::ServicesNode;
use crate::store::{Deployment, ENTRIES, decode};
use crate::supervisor::Supervisor;

/// How long its snapshot may take.
const SAVE_TIMEOUT: Duration = Duration::from_secs(60);

const ASK_TIMEOUT: Duration = Duration::from_secs(5);
const ASK_PAUSE: Duration = Duration::from_millis(100);

pub(crate) fn register(supervisor: &Arc<Supervisor>, router: &mut Router) {
    router.answer_node(Halt, supervisor, async |supervisor, _, (service, halts)| {
        let member = supervisor.member(&service).filter(|member| member.leads());
        let member =
            member.ok_or_else(|| RemoteError::new(RemoteCode::Unavailable, "nobody runs it"))?;
        member.halted.set(halts);
        if let Some(reason) = member.halted.lasting_failure() {
            return Err(RemoteError::new(RemoteCode::Conflict, reason));
        }
        Ok(!member.halted.wants_snapshot())
    });
}

impl ServicesNode {
    /// Has the primaries on this node answer nobody and call nobody; with `false`, has them go on.
    pub fn fence(&self, is_fenced: bool) {
        self.supervisor.context.is_fenced.store(is_fenced, Ordering::Relaxed);
    }

    /// Has all services of the mode `pair` answer nobody, and waits until their snapshots have all that they
    /// answered; with `false`, has them go on. No view may change meanwhile.
    ///
    /// # Errors
    /// When one is not served, cannot write its snapshot, or has a damaged record.
    pub async fn halt(&self, halts: bool) -> Result<(), String> {
        let (records, _) =
            self.supervisor.context.store.all().await.map_err(|error| error.to_string())?;
        let entries = records.iter().filter(|(key, _)| key.starts_with(ENTRIES.as_bytes()));
        let mut deployed = Vec::new();
        for (key, value) in entries {
            match decode::<Deployment>(key, value) {
                Ok(deployment) => deployed.push(deployment),
                Err(damaged) if halts => return Err(damaged.to_string()),
                // The others have to go on.
                Err(_) => {}
            }
        }
        let halting: Vec<_> = deployed
            .into_iter()
            .filter(|it| it.mode == Mode::Pair)
            .map(|it| self.halt_one(it.name, halts))
            .collect();
        match halts {
            true => try_join_all(halting).await.map(drop),
            false => futures::future::join_all(halting).await.into_iter().collect(),
        }
    }

    async fn halt_one(&self, service: String, halts: bool) -> Result<(), String> {
        let (context, give_up) = (&self.supervisor.context, Instant::now() + SAVE_TIMEOUT);
        let failed = |reason: &dyn std::fmt::Display| {
            format!("the service {service:?} is not saved: {reason}")
        };
        let Some(view) = context.store.view(&service).await.map_err(|it| failed(&it))? else {
            return Ok(());
        };
        let request = (service.clone(), halts);
        while !context
            .peers
            .ask::<Halt>(view.primary, &request, ASK_TIMEOUT)
            .await
            .map_err(|it| failed(&it))?
        {
            if Instant::now() >= give_up {
                return Err(failed(&"its snapshot takes too long"));
            }
            tokio::time::sleep(ASK_PAUSE).await;
        }
        Ok(())
    }
}
