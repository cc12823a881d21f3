//! Whose rights services run with.

use onefold_transport::methods;
use serde::{Deserialize, Serialize};

use crate::doctor::{Check, Finding, Severity};

methods! {
    /// The owner of each service. Empty on a plain cluster, which authenticates nobody.
    396 pub ListServiceOwners "service.owners" () => Vec<ServiceOwner>, Monitor on Service;
    /// Makes the caller the owner of a service, which keeps its module and its state.
    397 pub TakeOverService "service.take_over" String => (), Own on Service;
}

/// The user whose rights a service has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ServiceOwner {
    /// The service's name.
    pub service: String,
    /// None if it was deployed by an earlier release, or while the cluster was plain.
    pub user: Option<String>,
    /// Whether that user was removed since.
    pub is_removed: bool,
}

impl ServiceOwner {
    /// A service with its owner, and whether that user was removed since.
    pub fn new(service: String, user: Option<String>, is_removed: bool) -> Self {
        Self { service, user, is_removed }
    }

    /// What an operator has to know, if the service has no owner or has lost it.
    pub fn finding(&self) -> Option<Finding> {
        let name = &self.service;
        let problem = match &self.user {
            None => format!("service {name} has no owner, and may change every key and file"),
            Some(user) if self.is_removed => format!(
                "service {name} may use no key or file, because its owner {user} was removed"
            ),
            Some(_) => return None,
        };
        let remedy = format!(
            "run `onefold service take-over {name}` as the user whose rights it shall have"
        );
        Some(Finding::new(Severity::Warning, Check::Services, problem, &remedy))
    }
}
