//! What `/proc` tells of the thread that waits for a request, where FUSE does not.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::LazyLock;
use std::time::Duration;

use onefold_worker::blocking;
use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

/// `PF_EXITING` and `PF_SIGNALED` among the flags in proc_pid_stat(5).
const IS_EXITING: u64 = 0x4;
const IS_DYING: u64 = 0x400;

/// In a mask of signals. The kernel turns every fatal signal into a pending `SIGKILL`.
const SIGKILL_BIT: u64 = 1 << (libc::SIGKILL - 1);

/// A thread shows its system call only once it sleeps, which it does right after it has sent its request.
const QUICK_LOOKS_MAX: usize = 3;
const LOOKS_MAX: usize = 1000;
const LOOK_EVERY: Duration = Duration::from_micros(200);

/// A reader for which the kernel reads ahead may not sleep at all.
const READ_LOOKS_MAX: usize = 10;

/// The line of a system call has nine numbers.
const CALL_BYTES_MAX: usize = 256;

/// FUSE numbers threads as the mount's PID namespace does. In the `/proc` of another, those numbers are other threads.
static IS_PROC_OURS: LazyLock<bool> = LazyLock::new(|| {
    let status = fs::read_to_string("/proc/self/status");
    status.is_ok_and(|status| has_one_pid(&status))
});

/// `NSpid` has a number for each namespace from that of `/proc` down to that of the process.
fn has_one_pid(status: &str) -> bool {
    let pids = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
    pids.is_none_or(|pids| pids.split_whitespace().count() == 1)
}

/// A caller outside the mount's PID namespace has the number 0.
pub(crate) fn is_in_proc(pid: u32) -> bool {
    pid != 0 && *IS_PROC_OURS
}

/// That of a thread. Nothing outside the mount's PID namespace, and 0 if only the group's leader is.
#[expect(unsafe_code, reason = "rustix takes the answer 0 for impossible")]
pub(crate) fn process_group(pid: u32) -> Option<u32> {
    // SAFETY: the call takes and gives only numbers.
    let group = (pid != 0).then(|| unsafe { libc::getpgid(pid.cast_signed()) })?;
    u32::try_from(group).ok()
}

/// Whether a thread has a supplementary group. FUSE tells only the primary one.
pub(crate) fn has_group(pid: u32, gid: u32) -> bool {
    let status =
        is_in_proc(pid).then(|| read_of_thread(pid, "status")).flatten().unwrap_or_default();
    let groups = status.lines().find_map(|line| line.strip_prefix("Groups:")).unwrap_or_default();
    groups.split_whitespace().any(|group| group.parse() == Ok(gid))
}

pub(crate) fn own_thread() -> u32 {
    rustix::thread::gettid().as_raw_nonzero().get().cast_unsigned()
}

/// How near a thread is to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Life {
    Living,
    /// It has called exit(2) and closes its files. The kernel drops any signal for it.
    Exiting,
    /// It is about to die of a signal, or closes its files after that.
    Killed,
    /// The mount cannot see it.
    Unseen,
}

pub(crate) async fn life_of(pid: u32) -> Life {
    if !is_in_proc(pid) {
        return Life::Unseen;
    }
    blocking(move || read_life(pid)).await
}

/// A file of `/proc`. The name of a program in it need not be UTF-8.
pub(crate) fn read_of_thread(pid: u32, name: &str) -> Option<String> {
    let bytes = fs::read(format!("/proc/{pid}/task/{pid}/{name}")).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Waits while the process closes files in execve(2), which may be a request to this mount.
fn read_life(pid: u32) -> Life {
    let Some(stat) = read_of_thread(pid, "stat") else { return Life::Unseen };
    // As the manual counts them; the second is the name, which may have spaces.
    let field =
        |number: usize| stat.rsplit(") ").next()?.split(' ').nth(number - 3)?.parse::<u64>().ok();
    let flags = field(9).unwrap_or_default();
    let pending = field(31).unwrap_or_default();
    if flags & IS_DYING != 0 || pending & SIGKILL_BIT != 0 {
        Life::Killed
    } else if flags & IS_EXITING != 0 {
        Life::Exiting
    } else {
        Life::Living
    }
}

/// The threads that are killed or exit, and that sleep where no signal wakes them, but not in a request of FUSE.
pub(crate) fn blocked_dying_threads() -> Vec<u32> {
    all_threads().into_iter().filter(|thread| is_blocked_and_dying(*thread)).collect()
}

pub(crate) fn all_threads() -> Vec<u32> {
    let mut threads = Vec::new();
    for process in numbers_in("/proc") {
        threads.extend(numbers_in(&format!("/proc/{process}/task")));
    }
    threads
}

pub(crate) fn numbers_in(directory: &str) -> Vec<u32> {
    let Ok(entries) = fs::read_dir(directory) else { return Vec::new() };
    entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect()
}

fn is_blocked_and_dying(pid: u32) -> bool {
    let Some(status) = read_of_thread(pid, "status") else { return false };
    let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name));
    if field("State:\tD").is_none() {
        return false;
    }
    let pending = field("SigPnd:\t").and_then(|mask| u64::from_str_radix(mask, 16).ok());
    let is_killed = pending.is_some_and(|mask| mask & SIGKILL_BIT != 0);
    // A thread gives up its memory before its files, and is then in no execve(2).
    let is_exiting =
        field("VmSize:").is_none() && matches!(read_life(pid), Life::Exiting | Life::Killed);
    (is_killed || is_exiting) && !waits_for_answer(pid)
}

/// Whether a thread has a request at some FUSE mount.
pub(crate) fn waits_for_answer(pid: u32) -> bool {
    read_of_thread(pid, "wchan").as_deref() == Some("request_wait_answer")
}

/// Whether a thread is known to be gone.
pub(crate) fn has_ended(pid: u32) -> bool {
    let pid = Pid::from_raw(pid.cast_signed());
    pid.is_some_and(|pid| test_kill_process(pid) == Err(Errno::SRCH))
}

/// The `RWF_` flags of a thread that is in pwritev2(2). Nothing for any other call, or if the mount may not look.
pub(crate) async fn write_flags(pid: u32) -> Option<i32> {
    if !is_in_proc(pid) {
        return None;
    }
    // Each new file's first write comes here, and waking two threads would cost more than the look. No execve(2) can
    // hold it up, since that first waits for the writing thread to end.
    let mut call = sleeping_call(pid, QUICK_LOOKS_MAX, std::thread::yield_now).ok()?;
    if call.is_none() {
        let look = move || sleeping_call(pid, LOOKS_MAX, || std::thread::sleep(LOOK_EVERY));
        call = tokio::task::spawn_blocking(look).await.ok()?.ok()?;
    }
    parse_write_flags(&call?)
}

/// How many bytes a thread asks for, if it next sleeps in read(2) or pread(2). Blocks.
pub(crate) fn read_length(pid: u32) -> Option<u32> {
    let call = sleeping_call(pid, READ_LOOKS_MAX, || std::thread::sleep(LOOK_EVERY)).ok()??;
    let length = parse_argument(&call, &[libc::SYS_read, libc::SYS_pread64], 2)?;
    Some(u32::try_from(length).unwrap_or(u32::MAX))
}

/// The system call of a thread, unless it still runs after so many looks.
fn sleeping_call(pid: u32, looks: usize, pause: fn()) -> io::Result<Option<String>> {
    let file = File::open(format!("/proc/{pid}/syscall"))?;
    let mut line = [0; CALL_BYTES_MAX];
    for _ in 0..looks {
        let length = file.read_at(&mut line, 0)?;
        if !line.starts_with(b"running") {
            return Ok(Some(String::from_utf8_lossy(&line[..length]).into_owned()));
        }
        pause();
    }
    Ok(None)
}

fn parse_write_flags(call: &str) -> Option<i32> {
    parse_argument(call, &[libc::SYS_pwritev2], 5).map(|flags| flags as i32)
}

/// proc_pid_syscall(5): the call's number, and its six arguments in hexadecimal. Nothing for other `numbers`.
fn parse_argument(call: &str, numbers: &[libc::c_long], index: usize) -> Option<u64> {
    let mut words = call.split(' ');
    if !numbers.contains(&words.next()?.parse().ok()?) {
        return None;
    }
    u64::from_str_radix(words.nth(index)?.strip_prefix("0x")?, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_proc_of_an_outer_namespace_is_not_ours() {
        assert!(has_one_pid("Pid:\t7\nNSpid:\t7\nNSpgid:\t7\n"));
        assert!(!has_one_pid("Pid:\t4711\nNSpid:\t4711\t1\nNSpgid:\t4700\t0\n"));
    }

    #[test]
    fn only_pwritev2_has_flags() {
        let call = |number| format!("{number} 0x3 0x7f10 0x1 0x0 0x0 0x10 0x7ffd 0x7f2c\n");
        assert_eq!(parse_write_flags(&call(libc::SYS_pwritev2)), Some(libc::RWF_APPEND));
        assert_eq!(parse_write_flags(&call(libc::SYS_write)), None);
        assert_eq!(parse_write_flags("-1 0x7ffd 0x7f2c\n"), None);
    }
}
