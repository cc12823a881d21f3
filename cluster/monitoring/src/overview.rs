//! What the console shows of the cluster's health. All open pages share one round of calls.

use std::sync::Arc;

use onefold_admin::doctor::Facts;
use onefold_admin::{StatusDetails, StatusScope, WorkerState};
use onefold_console::GetOverview;
use onefold_transport::Router;

use crate::details::Details;
use crate::doctor::{Doctor, facts};
use crate::recent::{Recent, age_max};

/// Enters the method into the node's router.
pub fn register(doctor: &Arc<Doctor>, details: &Arc<Details>, router: &mut Router) {
    let parts = Arc::new((doctor.clone(), details.clone(), Recent::default()));
    router.answer(GetOverview, &parts, async |parts, ()| {
        let (doctor, details, recent) = &*parts;
        Ok(recent.get((), age_max(&doctor.local.member), Box::pin(gather(doctor, details))).await)
    });
}

async fn gather(doctor: &Doctor, details: &Details) -> (Facts, StatusDetails) {
    let (facts, mut details) = tokio::join!(facts(doctor, StatusScope::Problems), details.gather());
    for workers in details.workers.values_mut() {
        workers.retain(|worker| worker.state == WorkerState::Failing);
    }
    (facts, details)
}
