//! The system calls that the hypervisor answers. All others go to the kernel, and must not wait for another thread.
//!
//! A call that has to wait is tried again from its beginning when its event or its deadline has come.

mod caller;
mod files;
mod orders;
mod processes;
mod sockets;
mod streams;
mod system;
mod waiting;

use libc::c_long;

use self::caller::{Answer, Caller};
pub(super) use self::caller::{Birth, Step};
pub(super) use self::files::stamp_written_file;
pub(super) use self::processes::LOADING_TIME;
use super::kernel::Call;
use super::scheduler::ThreadId;
use super::world::World;

type Handler = fn(&mut Caller<'_>) -> Answer;

/// The most frequent calls come first.
const HANDLERS: &[(c_long, Handler)] = &[
    (libc::SYS_futex, waiting::futex),
    (libc::SYS_epoll_wait, waiting::epoll_wait),
    (libc::SYS_write, streams::write),
    (libc::SYS_recvfrom, streams::receive),
    (libc::SYS_writev, streams::write_vectored),
    (libc::SYS_sendto, streams::send),
    (libc::SYS_read, streams::read),
    (libc::SYS_recvmsg, streams::receive_message),
    (libc::SYS_readv, streams::read_vectored),
    (libc::SYS_epoll_pwait, waiting::epoll_wait),
    (libc::SYS_epoll_create1, waiting::epoll_create),
    (libc::SYS_poll, waiting::poll),
    (libc::SYS_ppoll, waiting::ppoll),
    (libc::SYS_nanosleep, waiting::nanosleep),
    (libc::SYS_clock_nanosleep, waiting::clock_nanosleep),
    (libc::SYS_sched_yield, waiting::sched_yield),
    (libc::SYS_preadv2, files::read_if_cached),
    (libc::SYS_pwrite64, files::write_at),
    (libc::SYS_pwritev, files::write_vectored_at),
    (libc::SYS_fdatasync, files::sync),
    (libc::SYS_fsync, files::sync),
    (libc::SYS_sync_file_range, succeed),
    (libc::SYS_statfs, files::statfs),
    (libc::SYS_fstatfs, files::fstatfs),
    // The time of the last write is set before the guest sets its own.
    (libc::SYS_utimensat, pass),
    (libc::SYS_socket, sockets::socket),
    (libc::SYS_bind, sockets::bind),
    (libc::SYS_listen, sockets::listen),
    (libc::SYS_accept, sockets::accept),
    (libc::SYS_accept4, sockets::accept),
    (libc::SYS_connect, sockets::connect),
    (libc::SYS_getsockname, sockets::local_address),
    (libc::SYS_getpeername, sockets::remote_address),
    (libc::SYS_getsockopt, sockets::get_option),
    (libc::SYS_setsockopt, sockets::set_option),
    (libc::SYS_clone, processes::clone),
    (libc::SYS_clone3, processes::clone3),
    (libc::SYS_fork, processes::fork),
    (libc::SYS_vfork, processes::vfork),
    // The C library makes this call first in each new thread and process, which stops them at their birth.
    (libc::SYS_set_robust_list, pass),
    (libc::SYS_execve, |_| Ok(Step::Execute)),
    (libc::SYS_exit, |_| Ok(Step::ExitThread)),
    (libc::SYS_exit_group, pass),
    (libc::SYS_wait4, processes::wait4),
    (libc::SYS_waitid, processes::waitid),
    (libc::SYS_kill, processes::kill),
    (libc::SYS_rt_sigsuspend, processes::await_signal),
    (libc::SYS_pause, processes::await_signal),
    (libc::SYS_getrandom, system::getrandom),
    (libc::SYS_gettimeofday, system::gettimeofday),
    (libc::SYS_time, system::time),
    (libc::SYS_sched_getaffinity, system::sched_getaffinity),
    // A thread of low priority would starve on a busy machine, and all other guests would wait for it.
    (libc::SYS_setpriority, succeed),
    (libc::SYS_sched_setscheduler, succeed),
];

pub(super) fn trapped_numbers() -> Vec<c_long> {
    HANDLERS.iter().map(|(number, _)| *number).collect()
}

/// Tries a thread's call, and says how the thread goes on.
pub(super) fn attempt(world: &mut World, thread: ThreadId, call: Call) -> Step {
    let found = HANDLERS.iter().find(|(number, _)| *number == call.number);
    let (_, handler) = found.expect("only these calls are trapped");
    let answer = handler(&mut Caller::new(world, thread, call));
    answer.unwrap_or_else(|errno| Step::Return(-i64::from(errno.raw_os_error())))
}

fn pass(_: &mut Caller<'_>) -> Answer {
    Ok(Step::Pass)
}

fn succeed(_: &mut Caller<'_>) -> Answer {
    Ok(Step::Return(0))
}
