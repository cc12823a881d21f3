//! Connects access control to the peer port, the S3 gateway and the console.

use std::sync::Arc;

use onefold_part::{AuditRules, Part, Workers};
use onefold_transport::{Interceptor, Router};

use crate::{AccessControl, access_keys, audit, authentication, console, explain, logins, rpc};
use crate::{network, owners, propagation, providers, sign_in, tokens, user_removal, users};

impl AccessControl {
    /// Looks up access keys for the S3 gateway.
    pub fn for_s3(self: &Arc<Self>) -> Arc<dyn onefold_s3::AccessKeys> {
        Arc::new(authentication::S3Authenticator(self.clone()))
    }

    /// Authorizes every call of the peer port, and audits it by the rules of the other parts and by its own.
    pub fn for_peer_port(self: &Arc<Self>, audit_rules: AuditRules) -> Arc<dyn Interceptor> {
        Arc::new(rpc::Authorizing::new(self, audit_rules))
    }

    /// Looks up sessions and their users for the console.
    pub fn for_console(self: &Arc<Self>) -> Box<dyn onefold_console::Authenticator> {
        Box::new(console::ConsoleAuthenticator(self.clone()))
    }
}

impl Part for AccessControl {
    fn register(self: Arc<Self>, router: &mut Router) {
        access_keys::register(&self, router);
        audit::register(&self, router);
        console::register(&self, router);
        explain::register(&self, router);
        logins::register(&self, router);
        network::register(&self, router);
        owners::register(&self, router);
        propagation::register(&self, router);
        providers::register(&self, router);
        sign_in::register(&self, router);
        tokens::register(&self, router);
        user_removal::register(&self, router);
        users::register(&self, router);
    }

    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers.add("key-watch", &self, async |access, worker| access.follow_keys(&worker).await);
        workers.add("key-upkeep", &self, async |access, worker| access.keep_keys(&worker).await);
        workers.add("user-watch", &self, async |access, worker| access.follow_users(&worker).await);
        workers.add("provider-check", &self, async |access, worker| {
            access.follow_providers(&worker).await
        });
    }
}
