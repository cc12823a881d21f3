//! Machines are rolled back to a snapshot, or started on older data directories beside their newer disks.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use onefold_local::{NodeProcess, retry_for};
use tokio::process::Command;

use super::scene::{BUCKET, Machine, Scene, kill, start};
use super::{NOTICE_TIME, Scenario};

/// Long enough for the master to delete whatever it takes for garbage.
const COLLECTION_TIME: Duration = Duration::from_secs(30);

/// Long enough for the nodes to write their watermarks.
const WATERMARK_TIME: Duration = Duration::from_secs(5);

/// Long enough for a paused process to end the writes that it has begun.
const SETTLING_TIME: Duration = Duration::from_millis(300);

/// A node that starts so long after an election runs just when the new master seals the open chunks of absent nodes.
const BEFORE_SEALS: Duration = Duration::from_secs(4);

/// What `doctor` says of data directories that are older than the disks.
const FINDING: &str = "newer than the metadata";

pub(super) const SCENARIOS: &[Scenario] = &[
    ("one machine is rolled back", |scene| Box::pin(beside_a_newer_one(scene, 1))),
    ("two machines are rolled back beside the third", |scene| {
        Box::pin(beside_a_newer_one(scene, 2))
    }),
    ("two machines are rolled back and take writes", |scene| Box::pin(fork(scene))),
    ("all machines are rolled back", |scene| Box::pin(all_machines(scene))),
    ("the data directories are swapped for older ones", |scene| Box::pin(older_directories(scene))),
    ("the older data directories lack no chunk", |scene| Box::pin(without_a_new_chunk(scene))),
    ("all machines of a keyspace are rolled back", |scene| Box::pin(whole_keyspace(scene))),
    ("the founder is rolled back to when it was alone", |scene| Box::pin(before_growth(scene))),
    ("the nodes that a revival has given up return", |scene| Box::pin(lost_nodes_return(scene))),
];

/// The objects that a snapshot has, and those that were written after it.
struct Written {
    older: Vec<u64>,
    newer: Vec<u64>,
}

impl Written {
    fn all(&self) -> Vec<u64> {
        [&self.older[..], &self.newer].concat()
    }
}

type Part = fn(&Machine) -> &Path;
const WHOLE_MACHINE: Part = |machine| &machine.folder;
const DATA_DIRECTORY: Part = |machine| &machine.entry.data_dir;

/// Copies a part of each machine while all are paused. Their open chunks take further appends afterwards.
async fn take_snapshots(machines: &[Machine], part: Part) -> anyhow::Result<()> {
    for machine in machines {
        machine.signal(NodeProcess::pause);
    }
    tokio::time::sleep(SETTLING_TIME).await;
    for machine in machines {
        let folder = part(machine);
        let snapshot = folder.with_extension("snapshot");
        let copied = Command::new("cp").arg("-a").arg(folder).arg(snapshot).status().await?;
        ensure!(copied.success(), "{} cannot be copied", folder.display());
    }
    for machine in machines {
        machine.signal(NodeProcess::resume);
    }
    Ok(())
}

/// Writes before and after a snapshot of a part of each member, and leaves them stopped.
async fn write_around_snapshot(scene: &mut Scene, part: Part) -> anyhow::Result<Written> {
    let older = scene.write(3).await?;
    take_snapshots(&scene.members, part).await?;
    let newer = scene.write(3).await?;
    // A node that has read the objects has their entries.
    for member in &scene.members {
        member.expect_all(&newer).await?;
    }
    kill(&scene.members).await;
    Ok(Written { older, newer })
}

/// Exchanges a part of each machine with its snapshot.
fn swap(machines: &[Machine], part: Part) -> anyhow::Result<()> {
    for folder in machines.iter().map(part) {
        let aside = folder.with_extension("aside");
        fs::rename(folder, &aside)?;
        fs::rename(folder.with_extension("snapshot"), folder)?;
        fs::rename(aside, folder.with_extension("snapshot"))?;
    }
    Ok(())
}

/// Nothing is lost while a machine runs that has everything.
async fn beside_a_newer_one(scene: &mut Scene, rolled_back: usize) -> anyhow::Result<()> {
    let written = write_around_snapshot(scene, WHOLE_MACHINE).await?;
    swap(&scene.members[..rolled_back], WHOLE_MACHINE)?;
    scene.members.reverse();
    start(&scene.members).await?;
    for member in &scene.members {
        member.expect_all(&written.all()).await?;
    }
    Ok(())
}

/// The third machine stops without a wrong answer, and its advice brings its objects out.
async fn fork(scene: &mut Scene) -> anyhow::Result<()> {
    let written = write_around_snapshot(scene, WHOLE_MACHINE).await?;
    swap(&scene.members[..2], WHOLE_MACHINE)?;
    start(&scene.members[..2]).await?;
    let until_seals = tokio::time::sleep(BEFORE_SEALS);
    let current = [scene.write(2).await?, written.older.clone()].concat();
    until_seals.await;
    let third = &scene.members[2];
    third.start()?;
    let stop = || async {
        if let Err(wrong) = third.unreadable(&current).await {
            return Ok(Err(wrong));
        }
        third.last_words().map(Ok).context("the node with the other history does not stop")
    };
    let last_words = retry_for(NOTICE_TIME, stop).await??;
    ensure!(last_words.contains("backup create"), "the third node ends with: {last_words}");
    for member in &scene.members[..2] {
        member.expect_all(&current).await?;
    }
    scene.members[0].expect_finding("another history").await?;

    let target = scene.backups();
    let data_dir = format!("--data-dir={}", third.entry.data_dir.display());
    third.program.run(&["backup", "create", &target, &data_dir, "--allow-missing"]).await?;
    scene.start_spare().await?;
    scene.spare.program.run(&["backup", "restore", &target]).await?;
    scene.spare.expect_all(&written.all()).await
}

async fn all_machines(scene: &mut Scene) -> anyhow::Result<()> {
    let written = write_around_snapshot(scene, WHOLE_MACHINE).await?;
    swap(&scene.members, WHOLE_MACHINE)?;
    start(&scene.members).await?;
    let current = [scene.write(3).await?, written.older].concat();
    for member in &scene.members {
        member.expect_all(&current).await?;
    }
    Ok(())
}

/// The cluster says what is wrong, and all objects are back with the right directories, although it took writes.
async fn older_directories(scene: &mut Scene) -> anyhow::Result<()> {
    let written = write_around_snapshot(scene, DATA_DIRECTORY).await?;
    swap(&scene.members, DATA_DIRECTORY)?;
    start(&scene.members).await?;
    let meanwhile = scene.write(3).await?;
    let first = &scene.members[0];
    first.expect_all(&meanwhile).await?;
    let finding = first.expect_finding(FINDING).await;
    tokio::time::sleep(COLLECTION_TIME).await;

    kill(&scene.members).await;
    swap(&scene.members, DATA_DIRECTORY)?;
    start(&scene.members).await?;
    first.expect_all(&written.all()).await?;
    finding?;
    // Now the chunks that were written meanwhile are those of another history.
    first.expect_finding(FINDING).await?;
    first.program.run(&["node", "revive", "--accept-rollback"]).await?;
    tokio::time::sleep(COLLECTION_TIME).await;
    let doctor = first.program.attempt(&["doctor"]).await?;
    ensure!(!doctor.printed.contains(FINDING), "the rollback is not accepted");
    first.expect_all(&written.all()).await
}

/// Only the watermarks on the disks show that a bucket is missing.
async fn without_a_new_chunk(scene: &mut Scene) -> anyhow::Result<()> {
    let first = &scene.members[0];
    take_snapshots(&scene.members, DATA_DIRECTORY).await?;
    first.create_bucket("newer").await?;
    tokio::time::sleep(WATERMARK_TIME).await;
    kill(&scene.members).await;
    swap(&scene.members, DATA_DIRECTORY)?;
    start(&scene.members).await?;
    first.expect_finding(FINDING).await
}

async fn until_all_vote(machine: &Machine) -> anyhow::Result<()> {
    let check = || async {
        let listed = machine.program.attempt(&["node", "list"]).await?;
        ensure!(listed.has_succeeded && !listed.mentions("joining"), "a node is still joining");
        Ok(())
    };
    retry_for(NOTICE_TIME, check).await
}

/// The cluster's own groups catch up with a fourth machine, and know that the keyspace was further.
async fn whole_keyspace(scene: &mut Scene) -> anyhow::Result<()> {
    let first = &scene.members[0];
    first.program.run(&["kv", "keyspace", "create", "apart"]).await?;
    scene.spare.founders.clone_from(&first.entry.peer);
    scene.start_spare().await?;
    until_all_vote(first).await?;
    take_snapshots(&scene.members, WHOLE_MACHINE).await?;
    let put = || first.program.run(&["kv", "put", "key", "newer", "--keyspace=apart"]);
    retry_for(NOTICE_TIME, put).await?;
    tokio::time::sleep(WATERMARK_TIME).await;
    kill(&scene.members).await;
    kill(std::slice::from_ref(&scene.spare)).await;
    swap(&scene.members, WHOLE_MACHINE)?;
    scene.spare.start()?;
    start(&scene.members).await?;
    first.expect_finding("the keyspace apart has lost writes").await
}

/// The nodes that were given up are a majority of the former voters, and must not stop the survivor.
async fn lost_nodes_return(scene: &mut Scene) -> anyhow::Result<()> {
    scene.members.sort_by_key(|member| member.entry.peer.clone());
    kill(&scene.members[1..]).await;
    let survivor = &scene.members[0].program;
    retry_for(NOTICE_TIME, || survivor.run(&["node", "revive", "--lost=2,3"])).await?;
    let written = scene.write(1).await?;
    let (survivor, lost) = scene.members.split_at(1);
    kill(survivor).await;
    start(lost).await?;
    start(survivor).await?;
    for machine in lost {
        let stop = || async { machine.last_words().context("a lost node does not stop") };
        retry_for(NOTICE_TIME, stop).await?;
    }
    survivor[0].expect_all(&written).await
}

/// The founder is a majority of the voters that it knows. It stops all the same, and no restart forgets it.
async fn before_growth(scene: &mut Scene) -> anyhow::Result<()> {
    kill(&scene.members).await;
    let address = scene.members[0].entry.peer.clone();
    for member in &mut scene.members {
        fs::remove_dir_all(&member.entry.data_dir)?;
        fs::remove_dir_all(member.disk())?;
        member.founders.clone_from(&address);
    }
    let (founder, others) = scene.members.split_at(1);
    start(founder).await?;
    founder[0].create_bucket(BUCKET).await?;
    take_snapshots(founder, WHOLE_MACHINE).await?;
    start(others).await?;
    until_all_vote(&founder[0]).await?;
    let written = scene.write(3).await?;

    let (founder, others) = scene.members.split_at(1);
    kill(founder).await;
    swap(founder, WHOLE_MACHINE)?;
    founder[0].start()?;
    let stop = || async { founder[0].last_words().context("the founder does not stop") };
    let last_words = retry_for(NOTICE_TIME, stop).await?;
    ensure!(last_words.contains("another history"), "the founder ends with: {last_words}");
    others[0].expect_all(&written).await?;
    tokio::time::sleep(WATERMARK_TIME).await;
    kill(others).await;
    start(others).await?;
    others[0].expect_finding("node 1 holds another history").await
}
