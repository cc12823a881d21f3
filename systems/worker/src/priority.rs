//! The classes of a node's work, and threads for the lower ones.
//!
//! A new thread inherits the nice value of the one that starts it, and without a privilege it can never lower it.
//! So background threads must not start threads that serve others. `docs/decisions/0078-priorities.md` has the reasons.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{io, thread};

use tokio::runtime::{Builder, Handle, Runtime};

static IS_STRICT: AtomicBool = AtomicBool::new(false);

thread_local! {
    static CURRENT: Cell<Priority> = const { Cell::new(Priority::Coordination) };
}

/// Whose thread runs first when processors are short. Each class keeps a part of them, which is tiny if priorities are strict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Consensus, the log, the etcd port, and all by which nodes know that others are alive.
    Coordination,
    /// Objects, bulk calls, disks and the programs of services.
    Data,
    /// Jobs and backups.
    Background,
}

impl Priority {
    /// Threads of this process that adopt a lower class from now on get only processors that others leave idle.
    pub fn make_strict() {
        IS_STRICT.store(true, Ordering::Relaxed);
    }

    /// The lowest that the calling thread has adopted.
    pub fn current() -> Self {
        CURRENT.get()
    }

    /// Puts the calling thread into this class for the rest of its life, unless it is in a lower one.
    pub fn adopt(self) {
        CURRENT.set(Self::current().max(self));
        #[cfg(target_os = "linux")]
        {
            self.raise_nice_value();
            if self != Self::Coordination && IS_STRICT.load(Ordering::Relaxed) {
                run_when_idle();
            }
        }
    }

    /// Only Linux has a nice value for each thread; elsewhere this would slow the whole process.
    #[cfg(target_os = "linux")]
    fn raise_nice_value(self) {
        use rustix::process::{getpid, getpriority_process, setpriority_process};

        // The scheduler weighs these as 1, 0.41 and 0.13.
        let steps = match self {
            Self::Coordination => 0,
            Self::Data => 4,
            Self::Background => 9,
        };
        // The process's id names its first thread, whose value is the one that the operator chose.
        let Ok(base) = getpriority_process(Some(getpid())) else { return };
        let own = getpriority_process(None).unwrap_or(base);
        // If this is refused, the thread only competes as an equal.
        let _ = setpriority_process(None, own.max(base + steps));
    }

    /// Runs `work` on a new thread of this class, within the caller's runtime, and blocks until it ends. Threads and
    /// processes that it starts inherit the nice value.
    ///
    /// # Panics
    /// If `work` does, outside a runtime, and if the system grants no thread.
    pub fn run<T: Send>(self, work: impl FnOnce() -> T + Send) -> T {
        let runtime = Handle::current();
        let lowered = move || {
            self.adopt();
            let _entered = runtime.enter();
            work()
        };
        let outcome = thread::scope(|scope| scope.spawn(lowered).join());
        outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

/// Gives the calling thread the policy `SCHED_IDLE`. Whatever its nice value, another thread would else wait for
/// the end of its time slice.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "rustix lacks this call")]
fn run_when_idle() {
    // The kernel's `sched_param` has this one field.
    let priority: libc::c_int = 0;
    // SAFETY: the kernel only reads the integer, which outlives the call. If it refuses, the nice value still counts.
    unsafe {
        libc::syscall(libc::SYS_sched_setscheduler, 0, libc::SCHED_IDLE, &raw const priority)
    };
}

/// A runtime whose threads, the blocking ones included, are all of one class. Dropping it drops its tasks and
/// does not wait, so a task of another runtime may own it.
#[derive(Debug)]
pub struct PriorityRuntime(Option<Runtime>);

impl PriorityRuntime {
    /// Starts a thread with this name for each processor.
    ///
    /// # Errors
    /// When the system has no file descriptors for it.
    pub fn start(priority: Priority, name: &str) -> io::Result<Self> {
        let mut builder = Builder::new_multi_thread();
        builder.enable_all().thread_name(name).on_thread_start(move || priority.adopt());
        Ok(Self(Some(builder.build()?)))
    }

    /// For spawning tasks on it.
    pub fn handle(&self) -> &Handle {
        self.0.as_ref().expect("only the drop takes it").handle()
    }

    /// Calls `start`, and gets the tasks that it spawns.
    pub fn hosting(&self, start: impl FnOnce()) {
        let _entered = self.handle().enter();
        start();
    }
}

impl Drop for PriorityRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blocking;

    #[tokio::test]
    async fn tasks_and_their_blocking_work_have_the_class_of_their_runtime() {
        let runtime = PriorityRuntime::start(Priority::Data, "test").unwrap();
        let classes = async {
            let of_blocking = blocking(Priority::current).await;
            [Priority::current(), of_blocking]
        };
        let mut task = None;
        runtime.hosting(|| task = Some(tokio::spawn(classes)));
        assert_eq!(task.unwrap().await.unwrap(), [Priority::Data; 2]);

        let own = tokio::spawn(async { Priority::current() });
        assert_eq!(own.await.unwrap(), Priority::Coordination);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn only_the_calling_thread_gets_the_idle_policy() {
        let policy = || {
            let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
            let (_, after_name) = stat.rsplit_once(") ").unwrap();
            after_name.split(' ').nth(38).unwrap().parse::<i32>().unwrap()
        };
        let own = policy();
        let lowered = thread::spawn(move || {
            run_when_idle();
            policy()
        });
        assert_eq!(lowered.join().unwrap(), libc::SCHED_IDLE);
        assert_eq!(policy(), own);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn only_the_new_thread_is_lowered_and_it_never_rises() {
        let nice_value = || rustix::process::getpriority_process(None).unwrap();
        let base = nice_value();
        assert_eq!(Priority::Data.run(nice_value), (base + 4).min(19));
        let lowest = Priority::Background.run(|| {
            Priority::Data.adopt();
            assert_eq!(Priority::current(), Priority::Background);
            nice_value()
        });
        assert_eq!(lowest, (base + 9).min(19));
        assert_eq!(nice_value(), base);
    }
}
