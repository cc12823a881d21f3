//! Programs on two mounts count in one file, under a lock, while their mounts fail.

use std::sync::Arc;

use bytes::Bytes;
use onefold_files_api::mount::{Ino, Lock, Posix, mode};
use onefold_mount_core::{Error, HandleId, Host, Locker, OwnedLock, Placement};
use parking_lot::Mutex;

use super::world::{LEASE_MS, Mount, Shared, read};
use crate::violation::{Checked, ensure};

const FAULTS: usize = 12;
const PROGRAMS_PER_MOUNT: u64 = 2;
const FILE: &[u8] = b"counter";

/// The numbers that `fsync` has acknowledged.
type Counted = Arc<Mutex<Vec<u64>>>;

pub(super) async fn play(shared: Shared) -> Checked {
    let (last, counted) = (shared.mount().await?, Counted::default());
    last.make(Ino::ROOT, FILE, Posix { mode: mode::FILE, ..Posix::default() }, Bytes::new())
        .await?;
    let mut mounts = [start(&shared, &counted).await, start(&shared, &counted).await];
    shared.lock().late_per_mille = 10;
    for _ in 0..FAULTS {
        shared.pause_ms(0..=2 * LEASE_MS).await;
        let mount = &mut mounts[shared.within(0..=1) as usize];
        if shared.within(0..=2) > 0 {
            mount.host().freeze();
        } else {
            mount.host().kill();
            *mount = start(&shared, &counted).await;
        }
    }
    shared.lock().late_per_mille = 0;
    mounts.iter().for_each(|mount| mount.host().kill());
    session(&shared, &last, 0, &counted).await?;

    let mut counted = counted.lock();
    let is_kept = counted.last() == counted.iter().max();
    counted.sort_unstable();
    ensure(is_kept && counted.is_sorted_by(|a, b| a < b), "no update is lost under a lock", || {
        format!("{counted:?}")
    })
}

async fn start(shared: &Shared, counted: &Counted) -> Mount {
    let mount = loop {
        if let Ok(mount) = shared.mount().await {
            break mount;
        }
    };
    for owner in 0..PROGRAMS_PER_MOUNT {
        let (shared, own, counted) = (shared.clone(), mount.clone(), counted.clone());
        mount.host().spawn(Box::pin(async move {
            loop {
                // After an error a program opens the file again.
                let _ = session(&shared, &own, owner, &counted).await;
                shared.pause_ms(0..=2000).await;
            }
        }));
    }
    mount
}

async fn session(
    shared: &Shared,
    mount: &Mount,
    owner: u64,
    counted: &Counted,
) -> Result<(), Error> {
    let ino = mount.look_up(Ino::ROOT, FILE).await?.stat.ino;
    let handle = mount.open(ino, true).await?;
    let outcome = count(shared, mount, (ino, handle, owner), counted).await;
    outcome.and(mount.release(handle).await)
}

async fn count(
    shared: &Shared,
    mount: &Mount,
    (ino, handle, owner): (Ino, HandleId, u64),
    counted: &Counted,
) -> Result<(), Error> {
    let lock = OwnedLock {
        lock: Lock { is_flock: false, is_exclusive: true, start: 0, last: 7 },
        owner,
        pid: 0,
        handle,
    };
    for _ in 0..shared.within(1..=4) {
        mount.lock(lock, Locker { is_interrupted: Some(&|| false), is_gone: &|| false }).await?;
        let next = 1 + read(mount, ino, handle)
            .await?
            .first_chunk()
            .map_or(0, |it| u64::from_be_bytes(*it));
        shared.pause_ms(0..=150).await;
        mount.host().forget_pages(ino);
        mount.write(handle, Placement::at(0), Bytes::copy_from_slice(&next.to_be_bytes())).await?;
        mount.sync(handle).await?;
        counted.lock().push(next);
        read(mount, ino, handle).await?;
        mount.unlock(lock).await?;
    }
    Ok(())
}
