//! Hands a target to libFuzzer, in a test program that `.ci/fuzz` has linked with it.
//!
//! Its entry point is looked up while the program runs. A feature or a `cfg`, as the crates that bind libFuzzer
//! need, would have cargo build all that depends on it a second time.

#![expect(unsafe_code, reason = "each use says why it is sound")]

use std::cell::Cell;
use std::ffi::{CString, c_char, c_int, c_void};
use std::panic::{self, AssertUnwindSafe};
use std::path::PathBuf;
use std::{env, fs, process, ptr, slice};

type Callback = unsafe extern "C" fn(data: *const u8, size: usize) -> c_int;

/// `LLVMFuzzerRunDriver`.
type Driver = unsafe extern "C" fn(*mut c_int, *mut *mut *mut c_char, Callback) -> c_int;

type Test<'a> = &'a mut dyn FnMut(&[u8]);

thread_local! {
    /// Points to the [`Test`] that is running, since the callback gets nothing but the input.
    static TEST: Cell<*mut c_void> = const { Cell::new(ptr::null_mut()) };
}

/// What `.ci/fuzz` asks of libFuzzer.
pub(crate) struct Search {
    /// For the inputs that reach new code, and the one that fails.
    folder: PathBuf,
    /// libFuzzer's own, with spaces between them.
    flags: String,
}

impl Search {
    /// Nothing in the ordinary tests.
    pub(crate) fn requested() -> Option<Self> {
        let folder = env::var_os("ONEFOLD_FUZZ_FOLDER")?.into();
        let flags = env::var("ONEFOLD_FUZZ_FLAGS").unwrap_or_default();
        Some(Self { folder, flags })
    }

    /// Tests mutants of the known inputs until the time is up or one panics, and ends the process.
    pub(crate) fn run(self, known: &[Vec<u8>], bytes_max: usize, mut test: Test<'_>) -> ! {
        let driver = driver();
        let inputs = self.folder.join("inputs");
        fs::create_dir_all(&inputs).unwrap_or_else(|error| panic!("{inputs:?}: {error}"));
        for (at, input) in known.iter().enumerate() {
            let path = inputs.join(format!("known-{at}"));
            fs::write(&path, input).unwrap_or_else(|error| panic!("{path:?}: {error}"));
        }

        let mut arguments = vec![
            "libfuzzer".to_owned(),
            format!("-max_len={bytes_max}"),
            format!("-artifact_prefix={}/", self.folder.display()),
            // `Watch` notices what never ends. libFuzzer's alarms would interrupt the target's system calls.
            "-timeout=0".to_owned(),
            inputs.display().to_string(),
        ];
        arguments.extend(self.flags.split_whitespace().map(str::to_owned));
        let mut count = arguments.len() as c_int;
        let mut pointers = Vec::new();
        for argument in arguments {
            pointers.push(CString::new(argument).expect("no variable has a NUL").into_raw());
        }
        pointers.push(ptr::null_mut());
        let mut first = pointers.as_mut_ptr();

        TEST.set((&raw mut test).cast());
        // SAFETY: these are arguments as `main` gets them. They and `test` live until the process ends.
        let code = unsafe { driver(&raw mut count, &raw mut first, test_one) };
        process::exit(code)
    }
}

fn driver() -> Driver {
    // SAFETY: the name ends in a NUL.
    let address = unsafe { libc::dlsym(libc::RTLD_DEFAULT, c"LLVMFuzzerRunDriver".as_ptr()) };
    assert!(!address.is_null(), "this program has no libFuzzer; run the target with .ci/fuzz");
    // SAFETY: libFuzzer documents this signature for that name.
    unsafe { std::mem::transmute::<*mut c_void, Driver>(address) }
}

/// # Safety
/// Only for libFuzzer, which calls it on the thread of [`Search::run`] with one input at a time.
unsafe extern "C" fn test_one(data: *const u8, size: usize) -> c_int {
    // SAFETY: libFuzzer keeps so many bytes there until this returns.
    let input = if size == 0 { &[] } else { unsafe { slice::from_raw_parts(data, size) } };
    // SAFETY: `run` has set the pointer, and does not touch the test again.
    let test = unsafe { &mut *TEST.get().cast::<Test<'_>>() };
    if panic::catch_unwind(AssertUnwindSafe(|| test(input))).is_err() {
        // The panic has printed the input. libFuzzer takes this signal for a failure.
        process::abort();
    }
    0
}
