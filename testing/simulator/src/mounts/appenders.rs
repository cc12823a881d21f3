//! Programs on several mounts append to one log at once, without a lock.

use bytes::Bytes;
use futures::future::try_join_all;
use onefold_files_api::mount::{Ino, Posix, mode};
use onefold_mount_core::{Error, Placement};

use super::world::{Mount, Shared};
use crate::violation::{Checked, ensure};

const MOUNTS: u8 = 3;
const FILE: &str = "log";

pub(super) async fn play(shared: Shared) -> Checked {
    let mounts = try_join_all((0..MOUNTS).map(|_| shared.mount())).await?;
    let posix = Posix { mode: mode::FILE, ..Posix::default() };
    mounts[0].make(Ino::ROOT, FILE.as_bytes(), posix, Bytes::new()).await?;
    let writers = mounts.iter().zip(0..).map(|(mount, writer)| append(&shared, mount, writer));
    let written = try_join_all(writers).await?;

    let log = shared.lock().object(FILE).map_err(Error::from)?;
    let mut found = vec![Vec::new(); written.len()];
    for line in log.split_inclusive(|byte| *byte == b'\n') {
        found[usize::from(line[0] % MOUNTS)].extend_from_slice(line);
    }
    ensure(found == written, "a log has each line once, whole, and in its writer's order", || {
        format!("it has {} bytes", log.len())
    })
}

/// Answers all that it has appended. Each line starts with the writer's number.
async fn append(shared: &Shared, mount: &Mount, writer: u8) -> Result<Vec<u8>, Error> {
    let mut written = Vec::new();
    for letter in b'a'..b'g' {
        let ino = mount.look_up(Ino::ROOT, FILE.as_bytes()).await?.stat.ino;
        let handle = mount.open(ino, true).await?;
        for _ in 0..shared.within(1..=2) {
            let line = [vec![writer], vec![letter; shared.within(0..=6000) as usize], vec![b'\n']]
                .concat();
            written.extend_from_slice(&line);
            let offset = mount.end_of(handle)?.offset;
            mount
                .write(handle, Placement { offset, appends: true, is_direct: true }, line.into())
                .await?;
            mount.sync(handle).await?;
        }
        mount.release(handle).await?;
    }
    Ok(written)
}
