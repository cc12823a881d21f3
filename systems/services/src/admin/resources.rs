//! Changing the mode of a service, and the bound on its memory.

use std::ops::RangeInclusive;
use std::time::Duration;

use onefold_pair::Mode;
use onefold_transport::RemoteCode;
use onefold_types::service_options::OptionChange;

use super::{Outcome, invalid, refuse};
use crate::methods::Reconfigure;
use crate::node::ServicesNode;
use crate::store::{Deployment, MEMORY_BYTES_DEFAULT};

/// What a service's memory can be bounded to.
const MEMORY_BYTES: RangeInclusive<u64> = 64 << 10..=4 << 30;

/// It takes two snapshots, and may wait for a long step of the program.
const RECONFIGURE_TIMEOUT: Duration = Duration::from_secs(600);

/// What a replica has for its whole life.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Resources {
    mode: Mode,
    pub(super) memory_bytes_max: Option<u64>,
}

impl Resources {
    pub(super) const fn of(deployment: &Deployment) -> Self {
        Self { mode: deployment.mode, memory_bytes_max: deployment.memory_bytes_max }
    }

    pub(super) fn changed(mut self, changes: &[OptionChange]) -> Outcome<Self> {
        for change in changes {
            match change {
                OptionChange::Mode(mode) => self.mode = *mode,
                OptionChange::MemoryBytes(bytes) => self.memory_bytes_max = Some(*bytes),
                _ => {}
            }
        }
        check_memory_bytes(self.memory_bytes_max)?;
        Ok(self)
    }

    /// These with the memory of others, if that is more.
    pub(super) fn with_room_of(self, others: Self) -> Self {
        let bytes = |resources: Self| resources.memory_bytes_max.unwrap_or(MEMORY_BYTES_DEFAULT);
        if bytes(others) <= bytes(self) {
            return self;
        }
        Self { memory_bytes_max: others.memory_bytes_max, ..self }
    }
}

pub(super) fn check_memory_bytes(bytes_max: Option<u64>) -> Outcome<()> {
    if bytes_max.is_some_and(|bytes| !MEMORY_BYTES.contains(&bytes)) {
        return Err(invalid("a service's memory can be bounded to something from 64K to 4G"));
    }
    Ok(())
}

impl ServicesNode {
    /// Has a service go on with other resources, and with all its state.
    pub(super) async fn reconfigure(&self, service: &str, wanted: Resources) -> Outcome<()> {
        let deployment = self.known(service)?.deployment;
        if Resources::of(&deployment) == wanted {
            return Ok(());
        }
        let request = Deployment {
            mode: wanted.mode,
            memory_bytes_max: wanted.memory_bytes_max,
            ..deployment
        };
        let outcome =
            self.ask_primary::<Reconfigure>(service, &request, RECONFIGURE_TIMEOUT).await?;
        outcome.map_err(|reason| {
            let reason =
                format_args!("the mode or memory of {service:?} cannot be changed: {reason}");
            refuse(RemoteCode::Conflict, reason)
        })?;
        self.until(service, |known| Resources::of(&known.deployment) == wanted).await?;
        self.until_running(service).await.map(drop)
    }
}
