//! `onefold demo`.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use clap::Args;
use onefold_demo::{Demo, Outcome, count, service};
use onefold_torture::word_count;

use crate::etcd_options::EtcdArgs;
use crate::observer::terminal;
use crate::output::bytes;

/// The number of words that are shown.
const TOP: usize = 10;

/// Show in a minute that it works: a three-node cluster in a temporary folder stores real files and
/// counts their words, while a service has clients; the node that leads the files and runs the service is
/// killed on the way; the result is compared with a plain count over the local files.
#[derive(Args)]
pub struct DemoArgs {
    /// The folder whose files are stored and counted [default: text that this machine has, such as the
    /// source code in cargo's home].
    #[arg(long, env = "ONEFOLD_INPUT", value_name = "DIR")]
    input: Option<PathBuf>,
}

/// Runs the verb: exit code 0 when both counts are equal, and nothing that clients were told is lost.
pub async fn run(arguments: DemoArgs) -> anyhow::Result<ExitCode> {
    let started = Instant::now();
    let demo = Demo {
        input: arguments.input,
        node_flags: EtcdArgs::default().arguments(),
        observer: terminal(),
        on_step: &|text| println!("[{:6.1} s] {text}", started.elapsed().as_secs_f64()),
    };
    let outcome = onefold_demo::run(&demo).await?;
    report(&outcome);
    report_service(&outcome.served);
    Ok(if outcome.is_right() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn report_service(served: &service::Report) {
    let service::Report { answered, longest_wait, wrong } = served;
    let wait = longest_wait.as_millis();
    match wrong.first() {
        None => println!(
            "service    {answered} requests answered, each done once; longest wait {wait} ms"
        ),
        Some(wrong) => println!("service    {answered} requests answered, and NOT RIGHT: {wrong}"),
    }
}

fn report(outcome: &Outcome) {
    let Outcome { counted, local, input_bytes: total, took, killed, probed, .. } = outcome;
    println!("\n{:>12}  word", "count");
    for (word, count) in count::top(counted, TOP) {
        println!("{count:>12}  {word}");
    }
    let words: u64 = counted.values().sum();
    println!("\nread       {} ({words} words, {} different)", bytes(*total), counted.len());
    println!(
        "took       {:.1} s ({}/s)",
        took.as_secs_f64(),
        bytes((*total as f64 / took.as_secs_f64()) as u64)
    );
    println!(
        "killed     node {}, {}, with the job at {} %",
        killed.node,
        killed.was,
        killed.permille / 10
    );
    println!(
        "clients    waited at most {} ms between two acknowledged writes ({} writes, {} lost)",
        probed.longest_gap.as_millis(),
        probed.acknowledged,
        probed.lost
    );
    if counted == local {
        println!("result     equal to a plain count over the local files");
    } else {
        println!("result     NOT EQUAL to a plain count over the local files");
        for (word, here, there) in word_count::differences(counted, local, TOP) {
            println!("           {word}: {here} in the cluster, {there} in the local files");
        }
    }
}
