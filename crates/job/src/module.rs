//! What [`export!`](crate::export) calls, and the imports of a module.

#![allow(unsafe_code)]

use std::rc::Rc;

use crate::host::{Host, Lookup};
use crate::{Job, Mapper, Output, Result, data};

mod imports {
    #[link(wasm_import_module = "onefold_job_1")]
    unsafe extern "C" {
        pub(super) fn read(to: *mut u8, room: usize) -> usize;
        pub(super) fn emit(pairs: *const u8, length: usize);
        pub(super) fn write(lines: *const u8, length: usize);
        pub(super) fn get(
            kind: u32,
            name: *const u8,
            length: usize,
            to: *mut u8,
            room: usize,
        ) -> i64;
        pub(super) fn count(name: *const u8, length: usize, amount: u64);
        pub(super) fn log(line: *const u8, length: usize);
        pub(super) fn fail(reason: *const u8, length: usize) -> !;
        pub(super) fn track(position: *const u64);
    }
}

/// The machine reads this when it interrupts the module, or after a trap.
static mut POSITION: u64 = 0;

struct Machine;

// SAFETY, of each call: the machine touches only the bytes that it is passed, and only during the call.
impl Host for Machine {
    fn read(&self, batch: &mut Vec<u8>) {
        batch.clear();
        loop {
            let length = unsafe { imports::read(batch.as_mut_ptr(), batch.capacity()) };
            if length <= batch.capacity() {
                // SAFETY: a batch that fits was copied.
                return unsafe { batch.set_len(length) };
            }
            batch.reserve(length);
        }
    }

    fn emit(&self, pairs: &[u8]) {
        unsafe { imports::emit(pairs.as_ptr(), pairs.len()) }
    }

    fn write(&self, lines: &[u8]) {
        unsafe { imports::write(lines.as_ptr(), lines.len()) }
    }

    fn get(&self, kind: Lookup, name: &str) -> Option<Vec<u8>> {
        let get = |to: &mut [u8]| unsafe {
            imports::get(kind as u32, name.as_ptr(), name.len(), to.as_mut_ptr(), to.len())
        };
        let length = u64::try_from(get(&mut [])).ok()?;
        assert!(length < 1 << 31, "{name} has 2 GiB or more, which a module cannot hold");
        let mut found = vec![0; length as usize];
        get(&mut found);
        Some(found)
    }

    fn count(&self, name: &str, amount: u64) {
        unsafe { imports::count(name.as_ptr(), name.len(), amount) }
    }

    fn log(&self, line: &str) {
        unsafe { imports::log(line.as_ptr(), line.len()) }
    }

    fn replace_position(&self, position: u64) -> u64 {
        // SAFETY: a module has one thread, and no reference to this is ever made.
        unsafe {
            let before = POSITION;
            (&raw mut POSITION).write_volatile(position);
            before
        }
    }
}

pub fn map<M: Mapper>(job: impl Fn() -> Job<M>) {
    run(|host| job().map(host));
}

pub fn reduce<M: Mapper>(job: impl Fn() -> Job<M>) {
    run(|host| job().reduce(host));
}

pub fn describe<M: Mapper>(_: impl Fn() -> Job<M>) {
    run(|host| {
        let mut key = Vec::new();
        host.read(&mut key);
        let mut out = Output::new(host);
        out.write(data::decode::<M::Key>(&key));
        out.flush();
        Ok(())
    });
}

fn run(task: impl FnOnce(Rc<dyn Host>) -> Result) {
    // A panic would end in a trap, which says nothing.
    std::panic::set_hook(Box::new(|panic| fail(&panic.to_string().replace('\n', " "))));
    // SAFETY: the machine only reads it, while the module stands still.
    unsafe { imports::track(&raw const POSITION) };
    if let Err(error) = task(Rc::new(Machine)) {
        let causes = std::iter::successors(Some(&*error), |error| error.source());
        fail(&causes.map(ToString::to_string).collect::<Vec<_>>().join(": "));
    }
}

fn fail(reason: &str) -> ! {
    // SAFETY: as for the calls above.
    unsafe { imports::fail(reason.as_ptr(), reason.len()) }
}
