//! Jobs of several steps, which the cluster takes from one to the next.

use onefold_files::FileSystem;

use super::fixture::Cluster;
use crate::{
    JobDefinition, JobId, JobProgram, JobState, MapReduce, MapReduceError, Phase, PythonStep,
    ShippedFile, StepOutline, wait_for_job,
};

/// The second step waits until the file `GATE` exists, and fails if that has any content.
const SOURCE: &str = "
import os, time
from onefold_job import Step
def held(line):
    while not os.path.exists(os.environ['GATE']):
        time.sleep(0.05)
    assert not os.path.getsize(os.environ['GATE'])
    yield line + open('side').read()
steps = [Step(lambda line: [line + '1']), Step(held), Step(lambda line: [line + '3'])]
";

async fn three_steps(cluster: &Cluster, gate: &str) -> JobDefinition {
    cluster.put("in/rows", "a\n").await;
    cluster.put("_temporary/files-1/side", "2").await;
    let side = cluster.files.stat("books", "_temporary/files-1/side").await.expect("stored");
    let program = JobProgram::Python(PythonStep::new("j.py"));
    let mut whole = JobDefinition::new(program, vec!["/books/in".to_owned()], "/books/out");
    whole.files.push(ShippedFile { name: "j.py".to_owned(), content: SOURCE.into() });
    whole.add_side_file("side", "/books/_temporary/files-1/side", &side.etag);
    whole.settings.map_attempts = Some(1);
    let gate = cluster.folder.path().join(gate).display().to_string();
    whole.environment.insert("GATE".to_owned(), gate);
    let outline = StepOutline { reducers: Some(0), ..StepOutline::default() };
    whole.into_first_step(&[outline; 3], "/books/_temporary/step-1-")
}

async fn ended(cluster: &Cluster, job: JobId) -> JobState {
    cluster.wait(job).await;
    wait_for_job(&cluster.client(), job, |_| {}).await.expect("a state")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn steps_follow_each_other_without_their_client_and_leave_only_a_result() {
    if onefold_untested::program("python3").is_none() {
        return;
    }
    let mut cluster = Cluster::start(2).await;
    let client = cluster.client();
    for (gate, phase) in [("fails", Phase::Failed), ("closed", Phase::Cancelled)] {
        let first = client.submit_job(three_steps(&cluster, gate).await).await.expect("accepted");
        let second = ended(&cluster, first).await.next_step.expect("a second step");
        if phase == Phase::Failed {
            std::fs::write(cluster.folder.path().join(gate), "no").expect("a file");
        } else {
            client.cancel(first).await.expect("its second step runs");
        }
        let state = ended(&cluster, second).await;
        assert_eq!((state.summary.phase, state.next_step), (phase, None), "{state:?}");
        assert_eq!(cluster.list("").await, ["in/rows"]);
        assert_eq!(client.cancel(first).await, Err(MapReduceError::JobEnded { job: first }));
    }

    let mut job = three_steps(&cluster, "opens").await;
    // The death of a node may cost an attempt.
    job.settings.map_attempts = None;
    let first = client.submit_job(job.clone()).await.expect("accepted");
    let second = ended(&cluster, first).await.next_step.expect("a second step");
    let rival = JobDefinition::new(JobProgram::Sort, job.input.clone(), "/books/out");
    let rival = ended(&cluster, client.submit_job(rival).await.expect("accepted")).await;
    assert_eq!(rival.summary.phase, Phase::Failed, "the output is claimed");
    let coordinator = cluster.coordinator().await;
    cluster.kill(coordinator);
    std::fs::write(cluster.folder.path().join("opens"), "").expect("a file");
    let third = ended(&cluster, second).await.next_step.expect("a third step");
    cluster.assert_succeeded(&cluster.wait(third).await).await;
    assert_eq!(cluster.output().await, ["a123"]);
    assert_eq!(cluster.list("_temporary/").await, [""; 0]);
    let again = client.submit_job(job).await;
    assert!(matches!(again, Err(MapReduceError::OutputExists { .. })), "{again:?}");
    cluster.stop().await;
}
