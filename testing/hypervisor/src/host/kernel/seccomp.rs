//! Stops chosen system calls of the guests in the kernel until they are answered; see `seccomp_unotify(2)`.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::{MaybeUninit, offset_of};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::thread;

use libc::{c_long, sock_filter};
use rustix::io::{Errno, retry_on_intr};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags,
};

use super::checked;

/// `SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP`: guest and hypervisor take turns on one processor.
const SYNC_WAKE_UP: u64 = 1;

/// The descriptors of sockets that never wait. They end where the usual limit of open files does.
pub(crate) const UNTRAPPED_SOCKETS: std::ops::Range<i32> = 768..1024;

/// These calls are not trapped from the first of those descriptors on. They would be a third of all calls.
const TRANSFERS: [c_long; 3] = [libc::SYS_recvfrom, libc::SYS_sendto, libc::SYS_writev];

/// A system call that waits for its answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    id: u64,
    pub(crate) tid: i32,
    pub(crate) number: c_long,
    pub(crate) arguments: [u64; 6],
}

impl Call {
    /// An argument of type `int`, such as a file descriptor.
    pub(crate) fn int(&self, position: usize) -> i32 {
        self.arguments[position] as i32
    }
}

/// Where the calls of all guests arrive.
pub(crate) struct Trap(OwnedFd);

impl AsFd for Trap {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl Trap {
    /// Waits for a call. It fails with `NOENT` if the caller has died meanwhile, and with `INTR` at a signal.
    pub(crate) fn receive(&self) -> Result<Call, Errno> {
        // SAFETY: the struct consists of integers, and the kernel wants it zeroed.
        let mut notice: libc::seccomp_notif = unsafe { std::mem::zeroed() };
        // SAFETY: this request writes one such struct.
        checked(unsafe {
            libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut notice)
        })?;
        let libc::seccomp_notif { id, pid, data, .. } = notice;
        Ok(Call { id, tid: pid.cast_signed(), number: data.nr.into(), arguments: data.args })
    }

    /// Ends the call with a result; a negative one is an error number.
    pub(crate) fn answer(&self, call: &Call, result: i64) -> Result<(), Errno> {
        let error = result.min(0) as i32;
        self.send(libc::seccomp_notif_resp { id: call.id, val: result.max(0), error, flags: 0 })
    }

    /// Has the kernel carry the call out.
    pub(crate) fn pass(&self, call: &Call) -> Result<(), Errno> {
        let flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32;
        self.send(libc::seccomp_notif_resp { id: call.id, val: 0, error: 0, flags })
    }

    fn send(&self, response: libc::seccomp_notif_resp) -> Result<(), Errno> {
        // SAFETY: this request reads one such struct.
        let send = || unsafe {
            libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw const response)
        };
        retry_on_intr(|| checked(send())).map(drop)
    }

    /// Gives the caller's process a descriptor of `file`, and returns its number there: `number`, or the lowest free one.
    pub(crate) fn install(
        &self,
        call: &Call,
        file: BorrowedFd<'_>,
        number: Option<i32>,
        closes_on_exec: bool,
    ) -> Result<i32, Errno> {
        let request = libc::seccomp_notif_addfd {
            id: call.id,
            flags: if number.is_some() { libc::SECCOMP_ADDFD_FLAG_SETFD as u32 } else { 0 },
            srcfd: file.as_raw_fd().cast_unsigned(),
            newfd: number.unwrap_or(0).cast_unsigned(),
            newfd_flags: if closes_on_exec { libc::O_CLOEXEC.cast_unsigned() } else { 0 },
        };
        // SAFETY: this request reads one such struct.
        let add = || unsafe {
            libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_ADDFD, &raw const request)
        };
        retry_on_intr(|| checked(add()))
    }
}

/// Forks the first guest. It and all that it starts stop at each of the `trapped` calls, first of all at `execve`.
pub(crate) fn start_trapped(mut command: Command, trapped: &[c_long]) -> io::Result<Trap> {
    let filter = filter_of(trapped);
    let (ours, theirs) = UnixStream::pair()?;
    // SAFETY: the closure only makes system calls, and allocates nothing.
    unsafe { command.pre_exec(move || install_filter(&filter, &theirs)) };
    // Spawning waits for `execve`, which waits for the hypervisor. That reaps the child by itself.
    let spawning = thread::spawn(move || command.spawn().map(drop));

    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let flags = RecvFlags::CMSG_CLOEXEC;
    rustix::net::recvmsg(&ours, &mut [IoSliceMut::new(&mut [0])], &mut control, flags)?;
    let Some(RecvAncillaryMessage::ScmRights(mut files)) = control.drain().next() else {
        let spawned = spawning.join().expect("spawning does not panic");
        return Err(spawned.expect_err("the child has sent nothing, so it has failed"));
    };
    let listener = files.next().expect("the child sends one descriptor");
    // SAFETY: this request takes its flags by value. Kernels before 6.6 refuse it, and are only slower.
    unsafe { libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SET_FLAGS, SYNC_WAKE_UP) };
    Ok(Trap(listener))
}

/// A BPF program that compares the call's number with each of `trapped`.
fn filter_of(trapped: &[c_long]) -> Vec<sock_filter> {
    let statement = |code: u32, k: u32| sock_filter { code: code as u16, jt: 0, jf: 0, k };
    let load = |offset: usize| statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32);
    let skip_if = |test: u32, k: u32, count: usize| {
        let jt = u8::try_from(count).expect("few calls are trapped");
        sock_filter { jt, ..statement(libc::BPF_JMP | test, k) }
    };
    let allow = statement(libc::BPF_RET, libc::SECCOMP_RET_ALLOW);
    let trap = statement(libc::BPF_RET, libc::SECCOMP_RET_USER_NOTIF);

    let mut filter = vec![load(offset_of!(libc::seccomp_data, nr))];
    for (position, number) in trapped.iter().enumerate() {
        let to_trap = trapped.len() - position;
        let count = if TRANSFERS.contains(number) { to_trap + 1 } else { to_trap };
        filter.push(skip_if(libc::BPF_JEQ, *number as u32, count));
    }
    filter.extend([allow, trap]);
    filter.push(load(offset_of!(libc::seccomp_data, args)));
    filter.push(skip_if(libc::BPF_JGE, UNTRAPPED_SOCKETS.start.cast_unsigned(), 1));
    filter.extend([trap, allow]);
    filter
}

/// Runs in the child, between `fork` and `execve`.
fn install_filter(filter: &[sock_filter], to_hypervisor: &UnixStream) -> io::Result<()> {
    // SAFETY: it takes an integer. Some libraries seed hash tables with addresses; where fixed ones are refused,
    // only those tables differ between runs.
    unsafe { libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong) };
    rustix::thread::set_no_new_privs(true)?;
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_ptr().cast_mut() };
    // With the second flag, a signal's handler runs only when the hypervisor lets its thread go on.
    let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER
        | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
        | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    // SAFETY: the kernel only reads the program, which outlives the call.
    let listener = checked(unsafe {
        libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const program)
    })?;
    // SAFETY: the descriptor is new, and nobody else owns it.
    let listener = unsafe { OwnedFd::from_raw_fd(listener as i32) };

    let files = [listener.as_fd()];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&files));
    rustix::net::sendmsg(to_hypervisor, &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
    Ok(())
}
