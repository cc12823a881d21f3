//! The clients of a round: callers that are killed again and again, a client of S3, and the killer of a mount.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rustix::io::Errno;
use tokio::time::timeout;

use super::daemon::{BUCKET, Daemon};
use super::process::Process;
use super::programs::{PAYLOAD_BYTES_MAX, Program, Role};
use super::recorder::{Recorder, SAVED};
use crate::excuses::Cause;
use crate::workloads::s3_client::S3Client;
use crate::workloads::{Caller, payload};

pub const REST_MAX: Duration = Duration::from_millis(300);
const CALLER_LIFE_MAX: Duration = Duration::from_secs(6);
const MOUNT_LIFE_MAX: Duration = Duration::from_secs(24);

/// What a call may fail with when its mount is killed, or has lost its lease.
const ERRORS_OF_FAULTS: [Errno; 3] = [Errno::IO, Errno::NOTCONN, Errno::CONNABORTED];

/// Where callers work.
#[derive(Clone)]
pub struct Workplace {
    /// The compiled `caller.c`.
    pub program: PathBuf,
    /// The round's folder on one mount.
    pub directory: PathBuf,
    pub recorder: Recorder,
    /// How long a killed process may take to end.
    pub kill_timeout: Duration,
}

impl Workplace {
    pub async fn enter(&self) -> anyhow::Result<Process> {
        let mut process = Process::spawn(&self.program)?;
        process.enter(&self.directory).await?;
        Ok(process)
    }

    /// Has one process after the other play a role. Each is killed at some moment, or after its first error.
    pub async fn keep_playing(self, role: Role, mut caller: Caller) {
        let recorder = &self.recorder;
        while caller.rest(REST_MAX).await {
            let Some(Ok(mut process)) = caller.stop.run_until_cancelled(self.enter()).await else {
                continue;
            };
            let began = caller.now();
            let life = CALLER_LIFE_MAX.mul_f64(caller.random.random());
            let mut program =
                Program { process: &mut process, recorder, random: &mut caller.random };
            let played = caller.stop.run_until_cancelled(timeout(life, program.play(role))).await;
            if let Some(Ok(Err(error))) = played {
                recorder.count("failed calls");
                if !is_excused(&error, caller.has_met(Cause::FullDisk, began)) {
                    recorder.history.lock().refusals.push(format!("{}: {error:#}", recorder.by));
                }
            }
            if process.pending.is_some() {
                recorder.count("callers killed in a call");
            }
            self.kill(process).await;
        }
    }

    pub async fn kill(&self, process: Process) {
        let killed = process.kill(self.kill_timeout).await;
        self.recorder.history.lock().note_kill(killed);
    }
}

fn is_excused(error: &anyhow::Error, was_full: bool) -> bool {
    let Some(errno) = error.downcast_ref::<Errno>() else { return true };
    ERRORS_OF_FAULTS.contains(errno) || *errno == Errno::NOSPC && was_full
}

/// Kills a mount now and then, and mounts it again at once.
pub async fn keep_killing(daemon: Arc<Daemon>, place: Workplace, mut caller: Caller) {
    while caller.rest(MOUNT_LIFE_MAX).await {
        kill_and_mount_again(&daemon, &place).await;
    }
}

pub async fn kill_and_mount_again(daemon: &Daemon, place: &Workplace) {
    let was_running = daemon.check_running().await;
    let killed = daemon.kill(place.kill_timeout).await;
    let started = daemon.start().await;
    let mut history = place.recorder.history.lock();
    history.count("mounts killed");
    history.note_kill(killed);
    if let Err(error) = was_running.and(started) {
        history.outages.push(format!("{error:#}"));
    }
}

/// Reads the files in a folder, copies them onto themselves, and replaces the saved one.
pub async fn keep_using_s3(folder: String, recorder: Recorder, mut caller: Caller) {
    while caller.rest(REST_MAX).await {
        if use_s3(&folder, &recorder, &mut caller).await.is_ok() {
            recorder.count("S3 requests");
        }
    }
}

async fn use_s3(folder: &str, recorder: &Recorder, caller: &mut Caller) -> anyhow::Result<()> {
    let node = caller.any_node();
    let mut client = S3Client::new(&caller.nodes[node], BUCKET);
    let kinds = [SAVED, "table", "log", "flagged"];
    let kind = kinds[caller.random.random_range(0..kinds.len())];
    let file = if kind == SAVED { SAVED.to_owned() } else { recorder.current(kind) };
    let key = format!("{folder}/{file}");
    let called = recorder.now();
    if caller.random.random_ratio(2, 3) {
        let content = client.get(&key).await?.unwrap_or_default();
        match kind {
            SAVED => recorder.saw_whole(SAVED, &content, called),
            "table" => recorder.saw_table(&file, content.to_vec(), called),
            _ => recorder.saw_tail(&file, 0, &content, content.len(), called),
        }
    } else if kind == SAVED {
        let value = payload::fresh(caller.random.random_range(8..PAYLOAD_BYTES_MAX));
        let begun = recorder.begin_write(SAVED, value, "put", called);
        client.put(&key, payload::bytes(value)).await?;
        recorder.end_write(&begun);
    } else {
        client.copy_onto_itself(&key).await?;
        recorder.count("copies onto themselves");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_fault_excuses_a_stale_or_missing_file() {
        let error = |errno| anyhow::Error::new::<Errno>(errno).context("open fails");
        assert!(is_excused(&error(Errno::NOTCONN), false));
        assert!(is_excused(&error(Errno::NOSPC), true));
        assert!(!is_excused(&error(Errno::NOSPC), false));
        assert!(!is_excused(&error(Errno::STALE), true));
        assert!(!is_excused(&error(Errno::NOENT), true));
    }
}
