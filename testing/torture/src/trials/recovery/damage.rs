//! One bit flips in every copy of one object: in the cluster, in a backup, or at the standby. It costs that object at most.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::slice;

use anyhow::ensure;
use onefold_local::retry_for;
use rand::RngExt;

use super::Scenario;
use super::scene::{Scene, kill, start};
use crate::cluster::TIMEOUT;
use crate::workloads::payload;

/// So many bytes from the middle of an object are looked for.
const PATTERN_BYTES: usize = 16;

pub(super) const SCENARIOS: &[Scenario] = &[
    ("an object is damaged in the cluster", |scene| Box::pin(in_the_cluster(scene))),
    ("an object is damaged in a backup", |scene| Box::pin(in_a_backup(scene))),
    ("an object is damaged at the standby", |scene| Box::pin(at_the_standby(scene))),
];

/// Flips a bit in the middle of an object, in each file below a folder that has it. Answers how many these were.
fn flip_bit(folder: &Path, object: u64) -> anyhow::Result<usize> {
    let bytes = payload::bytes(object);
    let pattern = &bytes[bytes.len() / 2..][..PATTERN_BYTES];
    let mut flipped = 0;
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            flipped += flip_bit(&path, object)?;
            continue;
        }
        let found = fs::read(&path)?.windows(PATTERN_BYTES).position(|window| window == pattern);
        if let Some(offset) = found {
            let file = fs::File::options().write(true).open(&path)?;
            file.write_all_at(&[pattern[0] ^ 1], offset as u64)?;
            flipped += 1;
        }
    }
    Ok(flipped)
}

/// The object is named, and backups go on beside it.
async fn in_the_cluster(scene: &mut Scene) -> anyhow::Result<()> {
    let mut objects = scene.write(3).await?;
    // The last write of an open chunk looks like one that a crash has torn.
    let victim = objects[objects.len() - 1];
    kill(&scene.members).await;
    for member in &scene.members {
        flip_bit(&member.disk(), victim)?;
    }
    start(&scene.members).await?;
    let first = &scene.members[0];
    first.expect_unreadable(&objects, &[victim]).await?;

    let backup = first.program.attempt(&["backup", "create", &scene.backups()]).await?;
    ensure!(backup.mentions(&victim.to_string()), "the backup does not name the object");
    scene.start_spare().await?;
    scene.spare.program.attempt(&["backup", "restore", &scene.backups()]).await?;
    objects.pop();
    scene.spare.expect_all(&objects).await
}

async fn in_a_backup(scene: &mut Scene) -> anyhow::Result<()> {
    let mut objects = scene.write(3).await?;
    let victim = objects.swap_remove(scene.random.random_range(0..objects.len()));
    let target = scene.backups();
    scene.members[0].program.run(&["backup", "create", &target]).await?;
    ensure!(flip_bit(Path::new(&target), victim)? > 0, "the backup lacks the object");
    scene.start_spare().await?;
    let restore = scene.spare.program.attempt(&["backup", "restore", &target]).await?;
    // Parity brings the object back if it shares a piece with others.
    if restore.has_succeeded {
        objects.push(victim);
    } else {
        ensure!(
            restore.mentions(&victim.to_string()),
            "the restore does not name the object: {}",
            restore.said
        );
    }
    scene.spare.expect_all(&objects).await
}

/// By the time that the standby is switched to, it has the object again.
async fn at_the_standby(scene: &mut Scene) -> anyhow::Result<()> {
    let objects = scene.write(3).await?;
    let victim = objects[scene.random.random_range(0..objects.len())];
    scene.start_spare().await?;
    let standby = &scene.spare;
    let follow = ["standby", "follow", "--from", &scene.members[0].entry.peer];
    retry_for(TIMEOUT, || standby.program.run(&follow)).await?;
    retry_for(TIMEOUT, || standby.expect_all(&objects)).await?;
    kill(slice::from_ref(standby)).await;
    ensure!(flip_bit(&standby.disk(), victim)? > 0, "the standby's disk lacks the object");
    scene.start_spare().await?;
    standby.program.attempt(&["fs", "scrub"]).await?;
    retry_for(TIMEOUT, || standby.program.run(&["standby", "switch"])).await?;
    standby.expect_all(&objects).await
}
