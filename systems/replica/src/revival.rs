//! A running replica of a group that has lost its majority.

use onefold_raft::{NotRevived, Position, Revive};
use onefold_types::Timestamp;
use tokio::sync::oneshot;

use crate::Group;
use crate::shared::inbox::Event;
use crate::state::seal_command;

impl Group {
    /// How far this replica is; nothing if it was destroyed, or the host has stopped.
    pub async fn position(&self) -> Option<Position> {
        let (reply, answer) = oneshot::channel();
        self.shared.inbox.report(Event::Position { group: self.cell.id, reply });
        answer.await.ok().flatten()
    }

    /// When the last command was proposed that this replica has applied.
    pub fn last_command_time(&self) -> Timestamp {
        self.cell.last_command_time()
    }

    /// Has the group go on from this replica, with the order's commands for its state machine first. The lost
    /// nodes must be refused by all survivors, and no other replica may get such an order.
    ///
    /// # Errors
    /// When the order is out of date, or this replica lacks data.
    ///
    /// # Panics
    /// When a command is larger than an entry may be.
    pub async fn revive(&self, mut order: Revive) -> Result<(), NotRevived> {
        for command in &mut order.commands {
            // Without a leader nobody can stamp it; a time of zero leaves the group's time as it is.
            *command = seal_command(Timestamp::ZERO, None, command)
                .expect("the commands of a revival are small");
        }
        let (reply, answer) = oneshot::channel();
        self.shared.inbox.report(Event::Revive {
            group: self.cell.id,
            order: Box::new(order),
            reply,
        });
        answer.await.unwrap_or(Err(NotRevived::Changed))
    }
}
