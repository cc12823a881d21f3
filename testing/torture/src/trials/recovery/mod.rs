//! Trials of recovery. They lose acknowledged writes on purpose, so each scenario has a small cluster of its own.

mod damage;
mod rollbacks;
mod scene;

use std::time::Duration;

use futures::future::BoxFuture;
use onefold_checker::Guarantee;

use self::scene::Scene;
use crate::plan::Fault;
use crate::run::Run;

pub use self::scene::MACHINES;

/// How long a cluster may take to notice and to say what is wrong.
const NOTICE_TIME: Duration = Duration::from_secs(45);

/// What happens to a cluster, and a function that does it and fails if a promise is broken.
type Scenario = (&'static str, fn(&mut Scene) -> BoxFuture<'_, anyhow::Result<()>>);

/// Goes through all scenarios of a fault, and notes each that breaks a promise.
pub async fn run(run: &Run, fault: Fault) -> anyhow::Result<()> {
    let scenarios = if fault == Fault::RollBack { rollbacks::SCENARIOS } else { damage::SCENARIOS };
    for (number, (name, scenario)) in scenarios.iter().enumerate() {
        let folder = run.folder.join(format!("{fault}-{number}"));
        let mut scene = Scene::form(run, &folder, run.seed.wrapping_add(number as u64)).await?;
        eprintln!("{fault}: {name}");
        run.report.lock().count_fault(fault);
        let outcome = scenario(&mut scene).await;
        scene.end().await;
        match outcome {
            Ok(()) => std::fs::remove_dir_all(folder)?,
            Err(error) => {
                run.report.lock().add_violation(Guarantee::Durable, format!("{name}: {error:#}"));
            }
        }
    }
    Ok(())
}
