//! Drops the privileges that would lead out of the sandbox.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::lchown;

use rustix::process::{DumpableBehavior, Gid, Uid, set_dumpable_behavior};
use rustix::thread::{
    CapabilitySet, CapabilitySets, set_capabilities, set_no_new_privs, set_thread_gid,
    set_thread_groups, set_thread_uid,
};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

use super::During;

const NOBODY: u32 = 65_534;
/// Calls that reach past namespaces, or are the usual ways into the kernel. They seem not to exist, so
/// that programs do without: `clone3`, whose flags no filter can read, gives way to `clone`.
const ABSENT: [libc::c_long; 12] = [
    libc::SYS_add_key,
    libc::SYS_bpf,
    libc::SYS_clone3,
    libc::SYS_io_uring_setup,
    libc::SYS_keyctl,
    libc::SYS_open_by_handle_at,
    libc::SYS_perf_event_open,
    libc::SYS_request_key,
    libc::SYS_setns,
    libc::SYS_syslog,
    libc::SYS_unshare,
    libc::SYS_userfaultfd,
];
/// Marks the same calls in the x32 interface of x86-64.
const X32: libc::c_long = 0x4000_0000;

/// With `as_nobody` the user changes too, and gets the current folder.
pub(super) fn give_up(as_nobody: bool) -> Result<(), String> {
    if as_nobody {
        become_nobody().during("becoming nobody")?;
    }
    let none = CapabilitySet::empty();
    set_no_new_privs(true)
        .and_then(|()| {
            set_capabilities(
                None,
                CapabilitySets { effective: none, permitted: none, inheritable: none },
            )
        })
        // Commands run as the same user, and must not trace the process that watches them.
        .and_then(|()| set_dumpable_behavior(DumpableBehavior::NotDumpable))
        .during("giving up privileges")?;
    filter_calls().during("filtering system calls")
}

fn become_nobody() -> io::Result<()> {
    lchown(".", Some(NOBODY), Some(NOBODY))?;
    // So that /dev/stdout and the like can be opened. They may be no pipes, and then are not ours.
    for stream in (0..3).map(|it| format!("/proc/self/fd/{it}")) {
        if std::fs::read_link(&stream)?.to_string_lossy().starts_with("pipe:") {
            std::os::unix::fs::chown(stream, Some(NOBODY), None)?;
        }
    }
    set_thread_groups(&[])?;
    set_thread_gid(Gid::from_raw(NOBODY))?;
    Ok(set_thread_uid(Uid::from_raw(NOBODY))?)
}

fn filter_calls() -> seccompiler::Result<()> {
    let first_argument = |test, value| {
        SeccompRule::new(vec![SeccompCondition::new(0, SeccompCmpArgLen::Dword, test, value)?])
    };
    let new_user = libc::CLONE_NEWUSER as u64;
    let mut rules = BTreeMap::from(ABSENT.map(|call| (call, Vec::new())));
    rules
        .insert(libc::SYS_clone, vec![first_argument(SeccompCmpOp::MaskedEq(new_user), new_user)?]);
    // These lead to the hypervisor from every network namespace.
    rules.insert(libc::SYS_socket, vec![first_argument(SeccompCmpOp::Eq, libc::AF_VSOCK as u64)?]);
    rules.extend(rules.clone().into_iter().map(|(call, rules)| (call | X32, rules)));
    let absent = SeccompAction::Errno(libc::ENOSYS as u32);
    let filter = SeccompFilter::new(
        rules,
        SeccompAction::Allow,
        absent,
        std::env::consts::ARCH.try_into()?,
    )?;
    seccompiler::apply_filter(&BpfProgram::try_from(filter)?)
}
