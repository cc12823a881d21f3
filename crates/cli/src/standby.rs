//! `onefold standby`: a second site.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use clap::{Args, Subcommand};
use onefold_client::{Client, Login};
use onefold_image::{Cluster, Image, ImageError, Missing, Source};
use onefold_standby::api::{
    Follow, Following, Forget, GetStandby, GetUncopied, Link, Phase, Promote, Promotion, Status,
    Switch,
};
use onefold_standby::current_status;
use onefold_standby::missing::{Difference, Kind, compare};
use onefold_tls::Role;
use onefold_types::ClusterId;

use crate::backup::list_missing;
use crate::duration;
use crate::fs::check::Overview;
use crate::output::{self, Format, print_outcome};

const LOOK_INTERVAL: Duration = Duration::from_millis(100);
const OPENING_MAX: Duration = Duration::from_secs(5);

/// How long `status` waits for what it says about the other site.
const GLANCE_TIMEOUT: Duration = Duration::from_secs(2);

/// What can be done.
#[derive(Subcommand)]
pub enum StandbyCommand {
    /// Make this cluster the standby of another one, or change how it follows.
    Follow {
        #[command(flatten)]
        primary: OtherSite,
        /// The time from one round of copying to the next.
        #[arg(long, value_name = "TIME", default_value = "2s", value_parser = duration::parse)]
        interval: Duration,
        /// Have the primary refuse writes while the standby is further behind, so that no more can be lost.
        #[arg(long, value_name = "TIME", value_parser = duration::parse)]
        lag_max: Option<Duration>,
        /// Replace the data that this cluster has, also what its primary has lost.
        #[arg(long)]
        overwrite: bool,
    },
    /// Show whom this cluster follows and how far behind it is, or who follows it.
    Status,
    /// Switch over: this standby and its primary exchange roles, without losing a write.
    Switch {
        /// The login with which the old primary will follow this cluster, if this one is encrypted.
        #[arg(long, value_name = "FILE")]
        login_back: Option<PathBuf>,
    },
    /// Fail over: make this standby accept writes, because its primary is lost.
    Promote {
        /// Even if the primary answers: then both take writes.
        #[arg(long)]
        force: bool,
    },
    /// After `promote`, list what the old primary has that this cluster never got.
    Missing(OtherSite),
    /// Have this primary forget a standby that is gone, and with it its --lag-max.
    Forget {
        /// The standby's cluster, as the status shows it.
        #[arg(value_parser = cluster_id)]
        cluster: ClusterId,
    },
}

/// The cluster that is not the one of --endpoint and --login.
#[derive(Args)]
#[group(required = true, multiple = true)]
pub struct OtherSite {
    /// Peer addresses of some nodes of the other cluster.
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',', value_parser = crate::usage::address)]
    from: Vec<String>,
    /// An administrator's login at the other cluster, if that is encrypted. It also says where that is.
    #[arg(long, value_name = "FILE")]
    from_login: Option<PathBuf>,
}

fn cluster_id(text: &str) -> anyhow::Result<ClusterId> {
    u64::from_str_radix(text, 16)
        .map(ClusterId)
        .context("a cluster is named by 16 hexadecimal digits")
}

/// The way to the cluster at some addresses, or at those of a login, through all its nodes.
async fn link(mut addresses: Vec<String>, login: Option<&Path>) -> anyhow::Result<Link> {
    let keys = login.map(Login::read).transpose()?;
    if addresses.is_empty() {
        addresses.extend(keys.iter().flat_map(|login| login.addresses.clone()));
    }
    let mut client = Client::new(addresses)?;
    if let Some(login) = &keys {
        client = client.with_login(login)?;
    }
    let members = client.members().await?;
    let (addresses, login) =
        (client.among(&members)?.addresses().to_vec(), login.map(std::fs::read_to_string));
    Ok(Link { cluster: members.cluster, addresses, login: login.transpose()? })
}

impl OtherSite {
    async fn link(self) -> anyhow::Result<Link> {
        link(self.from, self.from_login.as_deref())
            .await
            .context("the other cluster cannot be used (its login is --from-login)")
    }
}

/// Runs the verb.
pub async fn run(command: StandbyCommand, client: &Client, format: Format) -> anyhow::Result<()> {
    let cluster = Cluster::new(client.any_node().clone());
    let milliseconds = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let status = match command {
        StandbyCommand::Follow { primary, interval, lag_max, overwrite } => {
            let (interval_ms, lag_max_ms) = (milliseconds(interval), lag_max.map(milliseconds));
            let following = Following {
                primary: primary.link().await?,
                interval_ms,
                lag_max_ms,
                overwrites: overwrite,
            };
            let before = cluster.ask::<GetStandby>(&()).await?;
            cluster.ask::<Follow>(&following).await?;
            let mut status = closed(&cluster).await?;
            warn_of_settings(&following, &before, &status);
            if overwrite {
                // It is of a round before this order, and would ask for the flag that was just given.
                status.problem = None;
            }
            status
        }
        StandbyCommand::Status => cluster.ask::<GetStandby>(&()).await?,
        StandbyCommand::Switch { login_back } => {
            ensure!(
                login_back.is_some() || client.keys().is_none(),
                "the old primary needs an administrator's login of this cluster to follow it; give --login-back"
            );
            cluster
                .ask::<Switch>(&link(client.addresses().to_vec(), login_back.as_deref()).await?)
                .await?;
            promoted(&cluster).await?
        }
        StandbyCommand::Promote { force } => {
            cluster.ask::<Promote>(&force).await?;
            let status = promoted(&cluster).await?;
            warn_of_unreadable_files(client).await;
            status
        }
        StandbyCommand::Missing(old) => return missing(&old.link().await?, &cluster, format).await,
        StandbyCommand::Forget { cluster: standby } => {
            let known = cluster.ask::<GetStandby>(&()).await?;
            let was_primary = known.promotion.is_some_and(|promotion| promotion.from == standby);
            ensure!(
                was_primary || known.standbys.iter().any(|known| known.cluster == standby),
                "no standby {standby} is known here; see the status"
            );
            cluster.ask::<Forget>(&standby).await?;
            opened(&cluster).await?
        }
    };
    let uncopied = uncopied(client).await.unwrap_or_default();
    let mut json = as_json(&status)?;
    if !uncopied.is_empty() {
        json["missing"] = serde_json::to_value(&uncopied)?;
    }
    print_outcome(format, &json, &(describe(&status).join("\n") + &list_missing(&uncopied)))
}

/// Says where `follow` has had an effect that its flags do not show.
fn warn_of_settings(asked: &Following, before: &Status, after: &Status) {
    let Some((before, after)) = before.following.as_ref().zip(after.following.as_ref()) else {
        return;
    };
    if let Some(lifted) = before.lag_max_ms.filter(|_| after.lag_max_ms.is_none()) {
        eprintln!(
            "warning: the lag is no longer limited to {}; give --lag-max to keep that",
            seconds(lifted)
        );
    }
    if after.interval_ms != asked.interval_ms {
        eprintln!(
            "warning: the interval stays at {}, to fit the --lag-max that is kept",
            seconds(after.interval_ms)
        );
    }
}

/// The former primary may have the last good copies of what this cluster cannot read.
async fn warn_of_unreadable_files(client: &Client) {
    let overview = tokio::time::timeout(GLANCE_TIMEOUT, Overview::ask(client)).await;
    if overview.ok().flatten().is_some_and(|overview| overview.has_losses) {
        eprintln!(
            "warning: this cluster has unreadable files, which `onefold fs check` names; keep the disks of the former primary"
        );
    }
}

/// The files that the primary could not give to this cluster. Only administrators are told, and not by older nodes.
async fn uncopied(client: &Client) -> Option<Missing> {
    let subject = client.keys().and_then(|keys| keys.subject());
    if subject.is_some_and(|subject| subject.role != Some(Role::Admin)) {
        return None;
    }
    let cluster = Cluster::new(client.any_node().clone());
    let answer =
        tokio::time::timeout(GLANCE_TIMEOUT, cluster.ask::<GetUncopied>(&())).await.ok()?;
    answer.ok()?.decode().ok()
}

/// Waits until the cluster refuses writes.
async fn closed(cluster: &Cluster) -> anyhow::Result<Status> {
    loop {
        let status = current_status(cluster).await?;
        if status.following.as_ref().is_none_or(|it| it.phase != Phase::Closing) {
            return Ok(status);
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
}

/// Waits a little for the cluster to take writes again; another standby may still hold it up.
async fn opened(cluster: &Cluster) -> anyhow::Result<Status> {
    let until = Instant::now() + OPENING_MAX;
    loop {
        let status = current_status(cluster).await?;
        if !status.is_halted || Instant::now() >= until {
            return Ok(status);
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
}

/// Waits until the cluster takes writes, or has given that up.
async fn promoted(cluster: &Cluster) -> anyhow::Result<Status> {
    let mut told = None;
    loop {
        let status = current_status(cluster).await?;
        match status.following.as_ref().map(|it| it.phase) {
            None => return Ok(status),
            Some(Phase::Switching) => {}
            // A promotion does not wait for what has kept the standby from following.
            Some(Phase::Promoting) => told.clone_from(&status.problem),
            Some(_) => {
                bail!("{}", status.problem.as_deref().unwrap_or("no switch; see the status"))
            }
        }
        if let Some(problem) = status.problem.filter(|it| Some(it) != told.as_ref()) {
            eprintln!("waiting: {problem}");
            told = Some(problem);
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
}

/// Clusters' numbers do not fit into what many readers of JSON take for numbers.
fn as_json(status: &Status) -> anyhow::Result<serde_json::Value> {
    let mut value = serde_json::to_value(status)?;
    let standbys = (0..status.standbys.len()).map(|place| format!("/standbys/{place}/cluster"));
    for path in ["/cluster", "/following/primary", "/promotion/from"]
        .map(str::to_owned)
        .into_iter()
        .chain(standbys)
    {
        if let Some(field) = value.pointer_mut(&path) {
            *field = field.as_u64().map(|number| ClusterId(number).to_string()).into();
        }
    }
    Ok(value)
}

fn seconds(milliseconds: u64) -> String {
    format!("{:.1} s", milliseconds as f64 / 1000.0)
}

fn moment(milliseconds: u64) -> String {
    format!("{}.{:03} UTC", output::time_in_utc(milliseconds), milliseconds % 1000)
}

/// A line for `onefold status`, if there is another site.
pub async fn summary(client: &Client) -> Option<String> {
    let asking = Cluster::new(client.any_node().clone());
    let status =
        tokio::time::timeout(GLANCE_TIMEOUT, asking.ask::<GetStandby>(&())).await.ok()?.ok()?;
    if status.following.is_none() && status.standbys.is_empty() {
        return None;
    }
    let mut lines = describe(&status);
    if let Some(uncopied) = uncopied(client).await.filter(|uncopied| !uncopied.is_empty()) {
        lines.push(format!("! lacks {uncopied}, which the primary could not read"));
    }
    Some(lines.join("\n"))
}

fn describe(status: &Status) -> Vec<String> {
    let bound =
        |most: Option<u64>| most.map(|it| format!(", at most {}", seconds(it))).unwrap_or_default();
    let mut lines = Vec::new();
    if let Some(it) = &status.following {
        let phase = match it.phase {
            Phase::Closing => "closing",
            Phase::Copying | Phase::Following if status.problem.is_some() => "does not follow",
            Phase::Copying => "copying",
            Phase::Following => "following",
            Phase::Switching => "switching",
            Phase::Promoting => "promoting",
        };
        lines.push(format!(
            "standby of cluster {} at {}: {phase}",
            it.primary,
            it.addresses.join(",")
        ));
        lines.extend(it.holds.map(|holds| {
            format!(
                "has all until {}; {} behind{}",
                moment(holds.get()),
                seconds(it.lag_ms),
                bound(it.lag_max_ms)
            )
        }));
    } else {
        let does = if status.refuses_writes() {
            "refuses writes until its standbys have caught up"
        } else if status.is_halted {
            "opens again; a group without a leader waits for one, see `onefold doctor`"
        } else {
            "takes writes"
        };
        lines.push(format!("primary: cluster {} {does}", status.cluster));
        lines.extend(status.promotion.iter().flat_map(promotion));
    }
    for it in &status.standbys {
        let lag = seconds(status.now.get().saturating_sub(it.holds.get()));
        lines.push(format!("standby {}: {lag} behind{}", it.cluster, bound(it.lag_max_ms)));
    }
    lines.extend(status.problem.iter().map(|problem| format!("! {problem}")));
    lines
}

fn promotion(promotion: &Promotion) -> Vec<String> {
    let took =
        format!("took the place of cluster {} at {}", promotion.from, moment(promotion.at.get()));
    let Some(holds) = promotion.holds.filter(|_| !promotion.is_planned) else {
        return vec![format!(
            "{took}, {}",
            if promotion.is_planned { "with all of it" } else { "without a round" }
        )];
    };
    let mut lines = vec![format!(
        "{took}; what that acknowledged after {} may be missing",
        moment(holds.get())
    )];
    let keyspaces = promotion.revisions.iter();
    lines.extend(
        keyspaces.map(|(name, last)| format!("  of the keyspace {name}: revisions after {last}")),
    );
    lines.push("once it answers, `onefold standby missing` lists them".to_owned());
    lines
}

async fn missing(old: &Link, cluster: &Cluster, format: Format) -> anyhow::Result<()> {
    let own = current_status(cluster).await?;
    let old = old.reach()?;
    let other = old.ask::<GetStandby>(&()).await?;
    let is_successor = own.is_successor_of(&other);
    let promotion = own.promotion.filter(|_| is_successor).context(
        "this cluster has not taken that one's place; ask the one that was promoted last",
    )?;
    let old = Image::take(&old).await?;
    let new = Image::take(cluster).await?;
    // A site that has given way keeps its data until its first round.
    let has_copied = other.following.is_some_and(|progress| progress.holds.is_some());
    let is_overwritten = has_copied || old.condition().unfinished.is_some();
    ensure!(
        !(old.condition().is_standby && is_overwritten),
        "cluster {} is a standby by now, and has nothing of its own",
        old.manifest().cluster
    );
    let mut count = 0_u64;
    let mut tell = |difference: Difference| {
        count += 1;
        let line = match format {
            Format::Json => serde_json::json!(difference).to_string(),
            Format::Table => words(&difference),
        };
        println!("{line}");
        Ok::<_, ImageError>(())
    };
    compare(&old, &new, &promotion, &mut tell).await?;
    tokio::join!(old.release(), new.release());
    eprintln!("differences: {count}");
    Ok(())
}

fn words(Difference { kind, part, key, revision, modified }: &Difference) -> String {
    let (revision, path) = (revision.unwrap_or_default(), format!("/{part}/{key}"));
    let file = |what: &str| {
        format!("file {path:?} of {}: {what}", moment(modified.unwrap_or_default().get()))
    };
    match kind {
        Kind::KeyPut => format!("keyspace {part}, revision {revision}: put {key:?}"),
        Kind::KeyDeleted => format!("keyspace {part}, revision {revision}: deleted {key:?}"),
        Kind::KeysCompacted => format!(
            "keyspace {part}: changes before revision {revision} are compacted there; compare the keys"
        ),
        Kind::KeyspaceOther => format!("keyspace {part}: not here, or another one of that name"),
        Kind::KeyspaceDeleted => format!("keyspace {part}: deleted there"),
        Kind::FileWritten => file("written there"),
        Kind::FileDeleted => file("deleted there"),
        Kind::FileOnlyThere => file("moved or changed there, or gone here since"),
        Kind::FileOnlyHere => file("removed there, or moved here since"),
        Kind::BucketOther => format!("bucket {part}: not here, or with other settings"),
        Kind::RecordOther => format!("record {key:?}: not the same at both"),
    }
}
