//! Tables in jobs against the engines that write and read them, and the page on those engines.

use std::path::Path;
use std::process::Command;

use crate::local_cluster::{LocalCluster, program_path};
use crate::s3_clients::{must, python};

const PAGE: &str = include_str!("../../../../docs/mapreduce/engines.md");
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/clients/tables.py");
const TOOLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/tools");

/// A program that finds `onefold`, and no settings or credentials of whoever runs the tests.
fn client(program: impl AsRef<Path>, home: &Path) -> Command {
    let folder = Path::new(program_path()).parent().expect("a folder").display();
    let path = format!("{folder}:{}", std::env::var("PATH").expect("a PATH"));
    let mut command = Command::new(program.as_ref());
    command.current_dir(home).env_clear().env("HOME", home).env("PATH", path);
    command.env("LANG", "C.UTF-8");
    command.env("AWS_EC2_METADATA_DISABLED", "true").env("SPARK_LOCAL_IP", "127.0.0.1");
    let spark = "--master local[1] --conf spark.ui.enabled=false --driver-class-path";
    command.env("PYSPARK_SUBMIT_ARGS", format!("{spark} '{TOOLS}/engines/s3a/*' pyspark-shell"));
    command
}

fn run_locally(python: impl AsRef<Path>, check: &str) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut command = client(python, folder.path());
    command.args([SCRIPT, check]);
    must(command);
}

#[test]
#[ignore = "slow"]
fn parquet_is_read_and_written_as_pyarrow_duckdb_and_polars_do() {
    let Some(python) = python() else { return };
    run_locally(python, "local");
}

#[test]
#[ignore = "slow: runs some hundred jobs"]
fn duckdb_finds_random_tables_equal_after_every_pair_of_formats() {
    let Some(python) = python() else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut command = client(python, folder.path());
    command.arg(Path::new(SCRIPT).with_file_name("random_tables.py")).args(["0", "1", "2"]);
    must(command);
}

#[test]
#[ignore = "slow: kills nodes during several jobs"]
fn tables_are_right_on_five_nodes_that_are_killed() {
    let Some(python) = python() else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 5);
    let mut command = client(python, folder.path());
    command
        .args([SCRIPT, "kills"])
        .arg(cluster.data_dir())
        .env("ONEFOLD_ENDPOINT", cluster.endpoints());
    print!("{}", must(command));
    cluster.stop();
}

/// The first block of code below a heading.
fn code(heading: &str) -> &'static str {
    let (_, section) = PAGE.split_once(&format!("## {heading}\n")).expect(heading);
    section.split("```").nth(1).and_then(|it| it.split_once('\n')).expect("code").1
}

/// Runs the page with one engine, and answers what that printed.
fn run_page(engine: &str, program: impl AsRef<Path>) -> String {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 3);
    let run = |program: &Path, flag, heading| {
        let mut command = client(program, folder.path());
        command.arg(flag).arg(code(heading).replace("127.0.0.1:9000", &cluster.nodes[1].s3));
        command.env("ONEFOLD_ENDPOINT", cluster.endpoints());
        must(command)
    };
    run(Path::new("bash"), "-ec", "A table to start with");
    let printed = run(program.as_ref(), "-c", engine);
    let ranking = run(Path::new("bash"), "-ec", "Back in a job");
    assert!(ranking.ends_with(code("The result")), "{ranking}");
    cluster.stop();
    printed
}

#[test]
fn the_page_runs_with_polars() {
    let Some(python) = python() else { return };
    run_page("Polars", python);
}

#[test]
fn the_page_runs_with_duckdb() {
    let Some(python) = python() else { return };
    run_page("DuckDB", python);
}

#[test]
#[ignore = "slow: needs Spark, of `.ci/tools long`"]
fn the_page_runs_with_spark_whose_types_are_read_and_written() {
    let Some(python) = onefold_untested::program(&format!("{TOOLS}/engines/bin/python")) else {
        return;
    };
    assert!(run_page("Spark", &python).contains("a usual order: 7.25"));
    run_locally(python, "spark");
}
