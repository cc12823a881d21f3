//! Who may connect where, and call what. What is not listed here is for administrators.

use std::net::SocketAddr;

use onefold_admin as admin;
use onefold_tls::{Doorkeeper, Pass, Protocol, Role, Subject};
use onefold_transport::{Guard, Method, MethodId, RemoteCode, RemoteError, Visitor, Witness};

use super::audit::Audit;
use super::users::Passes;

const FOR_OPERATORS: [MethodId; 9] = [
    admin::GetNodeStatus::ID,
    admin::GetClusterStatus::ID,
    admin::ListNodes::ID,
    admin::DrainNode::ID,
    admin::RemoveNode::ID,
    admin::ListKeyspaces::ID,
    admin::ScrubFiles::ID,
    admin::ListServices::ID,
    admin::MoveService::ID,
];

fn may_call(role: Option<Role>, method: MethodId) -> bool {
    match role {
        None => method == admin::Redeem::ID,
        Some(_) if method == admin::GetMembers::ID => true,
        Some(Role::Node | Role::Admin) => true,
        Some(Role::Operator) => FOR_OPERATORS.contains(&method),
        Some(Role::Client) => false,
    }
}

#[derive(Debug)]
pub(super) struct Rights {
    pub(super) users: Passes,
    pub(super) audit: Audit,
}

impl Doorkeeper for Rights {
    fn admit(&self, protocol: Protocol, subject: &Subject) -> Option<Pass> {
        if protocol == Protocol::Grpc && subject.role == Some(Role::Operator) {
            return None;
        }
        subject.user.map_or_else(|| Some(Pass::default()), |user| self.users.get(user))
    }

    fn refused(&self, client: SocketAddr, port: u16, reason: &str) {
        self.audit.refused(
            &Visitor { subject: None, address: client },
            "connect",
            Some(port),
            reason,
        );
    }
}

impl Guard for Rights {
    fn admit(
        &self,
        visitor: &Visitor,
        method: MethodId,
        name: &'static str,
        request: &[u8],
    ) -> Result<Option<Witness>, RemoteError> {
        if may_call(visitor.role(), method) {
            return Ok(self.audit.witness(visitor, method, name, request));
        }
        let reason = match visitor.role() {
            Some(role) => {
                format!("the role {} does not allow {name}; ask an administrator", role.name())
            }
            None => format!("{name} needs a certificate with a role; run `onefold login`"),
        };
        self.audit.refused(visitor, name, None, &reason);
        Err(RemoteError::new(RemoteCode::Denied, reason))
    }
}
