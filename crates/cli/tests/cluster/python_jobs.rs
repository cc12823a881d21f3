//! Jobs in Python and their pages; and Hadoop Streaming as the judge of `hadoop jar`.

use std::path::Path;

use crate::local_cluster::{LocalCluster, free_base_port, onefold};
use crate::readme::{self, block, shell};
use crate::s3_clients::{must, python};

const JOBS_PAGE: &str = include_str!("../../../../docs/mapreduce.md");
const PYTHON_PAGE: &str = include_str!("../../../../docs/mapreduce/python.md");
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/clients/python_jobs.py");
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// A `PATH` on which this is `python3`.
fn path_with(python: &Path) -> String {
    let folder = python.parent().expect("it is in a folder").display();
    format!("{folder}:{}", std::env::var("PATH").expect("there is one"))
}

fn start(folder: &Path, nodes: usize, python: &Path) -> LocalCluster {
    let mut program = onefold();
    program.env("PATH", path_with(python));
    LocalCluster::start_from(program, folder, nodes, free_base_port(), &[])
}

fn run_locally(tests: &str) {
    let Some(python) = python() else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    must(shell(folder.path(), &format!("'{}' '{SCRIPT}' local {tests}", python.display())));
}

#[test]
#[ignore = "slow"]
fn the_pages_run_as_they_stand() {
    let Some(python) = python() else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    for rest in [JOBS_PAGE, PYTHON_PAGE].concat().split("```python\n").skip(1) {
        let (source, _) = rest.split_once("```").expect("a block ends");
        let name = source.lines().next().and_then(|line| line.strip_prefix("# "));
        std::fs::write(folder.path().join(name.unwrap_or("words.py")), source).expect("writable");
    }
    let cluster = start(folder.path(), 1, &python);
    let run = |commands: &str| {
        let programs = python.parent().expect("it is in a folder").display();
        readme::must(&cluster, folder.path(), &format!("PATH='{programs}':$PATH\n{commands}"))
    };
    assert!(run(block(JOBS_PAGE, "words.py")).ends_with("be\t2\nnot\t1\nor\t1\nto\t2\n"));
    assert!(run(block(PYTHON_PAGE, "sales.py")).ends_with("DE\t8\nUK\t2.5\n"));
    assert!(run("onefold mr logs job-000002").contains("no rate for CHF"));
    let said = run(block(PYTHON_PAGE, "top.py"));
    assert!(said.contains("job.lines = 1") && said.ends_with("2\tto\n2\tbe\n"), "{said}");
    let said = run("first=$(onefold mr run top.py /shop/motto /shop/detached --detach)
         onefold mr logs --follow $first; onefold mr status $first
         onefold fs cat '/shop/detached/part-*'");
    assert!(said.contains("step 2 of 2") && said.contains("job.lines = 1"), "{said}");
    assert!(said.ends_with("2\tto\n2\tbe\n"), "{said}");
    assert!(!run("onefold fs ls /shop/").contains("_temporary"));
    let said = run("printf 'user,second\\na,5000\\na,9\\na,1\\n' | onefold fs put - /shop/clicks
         onefold mr run sessions.py --input-format csv /shop/clicks /shop/sessions
         onefold fs cat '/shop/sessions/part-*'");
    assert!(said.ends_with("a\t1\t9\na\t5000\t5000\n"), "{said}");
    let said = run("printf 'x,y\\n0,0\\n2,2\\n9,9\\n11,11\\n' | onefold fs put - /shop/points
         onefold mr run kmeans.py --input-format csv /shop/points /shop/centers
         onefold fs cat '/shop/centers/part-*'");
    assert!(said.ends_with("1.0\t1.0\n10.0\t10.0\n"), "{said}");
    let said = run("printf 'id,name\\n1,Ann\\n' | onefold fs put - /shop/names
         printf 'customer,amount\\n1,5\\n' | onefold fs put - /shop/bills.csv
         onefold mr run convert --input-format csv --column-types customer:int \\
             --output-format parquet /shop/bills.csv /shop/bills
         onefold mr run join.py --named-input customers=/shop/names \\
             --named-input orders=/shop/bills --output /shop/joined
         onefold fs cat '/shop/joined/part-*'");
    assert!(said.ends_with("Ann\t5\n"), "{said}");
    assert!(!run("onefold fs ls /shop/").contains("_temporary"));
    assert!(run(block(PYTHON_PAGE, "pytest")).contains("1 passed"));
    cluster.stop();
}

#[test]
#[ignore = "slow"]
fn values_stay_and_bad_jobs_are_told() {
    run_locally("Quick");
}

#[test]
#[ignore = "slow: starts Python some hundred times"]
fn every_kind_of_job_runs_locally_and_on_three_nodes() {
    run_locally("Thorough");
    let Some(python) = python() else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = start(folder.path(), 3, &python);
    readme::must(&cluster, folder.path(), &format!("'{}' '{SCRIPT}' cluster", python.display()));
    cluster.stop();
}

#[test]
#[ignore = "slow: needs Hadoop Streaming, of `.ci/tools long`"]
fn hadoop_streaming_writes_the_same_files() {
    let jars = format!("{ROOT}/target/tools/hadoop");
    if !onefold_untested::require(Path::new(&jars).is_dir(), "Hadoop Streaming") {
        return;
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    must(shell(folder.path(), &format!("python3 '{ROOT}/tests/clients/hadoop/judge.py' '{jars}'")));
}
