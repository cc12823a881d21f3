//! `onefold fs import`: a bucket from another S3 store.

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use onefold_admin::{ImportProgress, words};
use onefold_client::Client;
use onefold_copy::{Deletions, Direction, Report, Run};
use onefold_image::Cluster;
use onefold_import::{Importer, describe_stop};

use super::other_store::{CopyArgs, StoreArgs, Wording, signals};
use crate::duration;
use crate::observer::Terminal;
use crate::output::{Format, bytes, plain};

const WORDING: Wording = Wording {
    verb: "import",
    item: "version",
    fallible: "objects, versions and settings",
    describe_surplus,
    describe_stop,
};

const PASS_INTERVAL: Duration = Duration::from_secs(10);

/// What is imported, and how.
#[derive(Args)]
pub struct ImportArgs {
    /// The bucket, or a folder in it. The access key is found as AWS's tools find it.
    #[arg(value_name = "s3://BUCKET[/FOLDER]", value_parser = crate::usage::s3_location)]
    source: String,
    /// The bucket here, which is created if it is absent. Keys stay as they are.
    #[arg(value_name = "/BUCKET", value_parser = bucket)]
    target: String,
    /// Keep bringing changes, deletions too, until Ctrl-C or SIGTERM; then verify and end. Nothing is removed
    /// while more than a quarter of the versions is gone from the source.
    #[arg(long)]
    follow: bool,
    /// The pause between two passes of --follow [default: 10s].
    #[arg(long, value_name = "TIME", value_parser = duration::parse, requires = "follow")]
    interval: Option<Duration>,
    /// Remove what was imported earlier and is gone from the source, unless the source is empty.
    #[arg(long)]
    delete: bool,
    /// Remove what is gone from the source even if that is most of the bucket, or all.
    #[arg(long)]
    force_delete: bool,
    #[command(flatten)]
    copy: CopyArgs,
    #[command(flatten)]
    store: StoreArgs,
}

fn bucket(text: &str) -> Result<String, String> {
    let name = text.trim_matches('/');
    if name.contains('/') {
        return Err("write /BUCKET without a folder: objects keep their keys".into());
    }
    onefold_files::validate_bucket_name(name).map_err(|error| error.to_string())?;
    Ok(name.to_owned())
}

/// Runs the verb.
pub async fn run(arguments: ImportArgs, client: &Client, format: Format) -> anyhow::Result<()> {
    let ImportArgs { source, target, follow, interval, copy, .. } = arguments;
    let store = arguments.store.client(&source)?;
    let deletions = if arguments.force_delete {
        Deletions::Always
    } else if follow {
        Deletions::UnlessManyOrAll
    } else if arguments.delete {
        Deletions::UnlessSourceIsEmpty
    } else {
        Deletions::Keep
    };
    let terminal = Arc::new(Terminal::following(format, describe_comparison));
    let run = Run::new(copy.options(deletions), terminal.clone());
    let cluster = Cluster::new(client.any_node().clone());
    let importer = Importer::new(store, source.clone(), cluster, target, run);
    let schedule = copy.schedule(follow.then(|| interval.unwrap_or(PASS_INTERVAL)));
    let outcome = tokio::select! {
        outcome = onefold_copy::copy(&importer, schedule, signals()?) => outcome.map_err(Into::into),
        never = importer.keep_telling() => match never {},
    };
    let report = importer.run().report().clone();
    if copy.dry_run {
        return WORDING.conclude_dry_run(outcome, &source, &report, &terminal);
    }
    let outcome = WORDING.explain(outcome, &source, report.copied);
    let outcome = outcome.and_then(|()| WORDING.conclude(&report, format));
    importer.tell_end(outcome.as_ref().err().map(ToString::to_string)).await;
    outcome
}

/// The line of `onefold status`.
pub fn summary(import: &ImportProgress) -> String {
    let ImportProgress { bucket, source, phase, versions, versions_done, copied, .. } = import;
    let versions = words::counted(*versions, "version");
    let age = words::duration(import.age_ms / 1000);
    let state = if import.has_ended {
        format!("{phase} {age} ago")
    } else if import.is_silent() {
        format!("last heard {age} ago, {phase}")
    } else {
        phase.clone()
    };
    let mut line = format!(
        "import of {source} into /{bucket}: {state}; {versions_done} of {versions} compared, {copied} copied, {} read",
        bytes(import.read_bytes)
    );
    if import.failed > 0 {
        line += &format!(", {} not imported", import.failed);
    }
    line.extend(import.problem.iter().map(|problem| format!("; {problem}")));
    plain(line)
}

fn describe_surplus(report: &Report) -> Option<String> {
    let gone = words::counted(report.surplus, "version");
    let advice = if report.is_removal_stopped { "" } else { "; --delete removes such versions" };
    (report.surplus > 0).then(|| format!("kept {gone} that the source no longer has{advice}"))
}

fn describe_comparison(report: &Report) -> String {
    format!(
        "{}\nfollowing; to switch, stop the source's writers and press Ctrl-C",
        WORDING.describe(report)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_version_is_reported_in_the_singular() {
        let mut report = Report::default();
        report.listed = 1;
        report.surplus = 1;
        let text = WORDING.describe(&report);
        assert!(text.contains("kept 1 version that") && text.contains("has 1 version,"), "{text}");
    }
}
