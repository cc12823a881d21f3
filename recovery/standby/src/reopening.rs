//! Opening the groups that were closed for a standby's sake, each as soon as it has a leader.
//!
//! One that is lost must not keep the others closed: only an open cluster lets an operator remove it.

use std::collections::BTreeSet;

use onefold_admin::{KeyspaceInfo, KeyspaceState, ListKeyspaces};
use onefold_files::image::LoadStep;
use onefold_image::{ImageError, Loader, Step};
use onefold_types::retry::RetryPolicy;
use onefold_worker::Worker;
use tokio::time::sleep;

type Outcome = Result<(), ImageError>;

/// Returns when all groups but that of the system are open, or removed. A group opens only for the loader that has
/// closed it last, so each is first closed once more, with this reason.
pub(crate) async fn open_groups(loader: &Loader, reason: &str, worker: &Worker) -> Outcome {
    let (files, keyspaces) =
        (open_files(loader, reason, worker), open_keyspaces(loader, reason, worker));
    tokio::try_join!(files, keyspaces).map(drop)
}

async fn open_files(loader: &Loader, reason: &str, worker: &Worker) -> Outcome {
    let step = Step::Files(vec![LoadStep::Close(reason.to_owned()), LoadStep::Open]);
    loop {
        match loader.apply(step.clone()).await {
            Err(ImageError::Cluster(why)) => {
                worker.fail(&format_args!("some buckets stay closed for now: {why}"));
            }
            done => return done,
        }
        sleep(RetryPolicy::BACKGROUND.longest()).await;
    }
}

async fn open_keyspaces(loader: &Loader, reason: &str, worker: &Worker) -> Outcome {
    let mut opened = BTreeSet::new();
    loop {
        let mut closed = loader.cluster().ask::<ListKeyspaces>(&()).await?;
        closed.retain(|it| it.state == KeyspaceState::Active && !opened.contains(&it.group));
        let mut is_done = true;
        for keyspace in closed {
            match open_keyspace(loader, &keyspace, reason).await {
                Ok(()) => drop(opened.insert(keyspace.group)),
                Err(ImageError::Cluster(why)) => {
                    is_done = false;
                    let name = &keyspace.name;
                    worker.fail(&format_args!("the keyspace {name:?} stays closed for now: {why}"));
                }
                Err(error) => return Err(error),
            }
        }
        if is_done {
            return Ok(());
        }
        sleep(RetryPolicy::BACKGROUND.longest()).await;
    }
}

async fn open_keyspace(loader: &Loader, keyspace: &KeyspaceInfo, reason: &str) -> Outcome {
    // A step would wait for a leader, and the next keyspaces with it.
    if keyspace.leader.is_none() {
        return Err(ImageError::Cluster("it has no leader".to_owned()));
    }
    loader.apply(Step::close(&keyspace.name, reason)).await?;
    loader.apply(Step::open(&keyspace.name)).await
}
