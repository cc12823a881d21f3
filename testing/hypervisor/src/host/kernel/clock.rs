//! Replaces the clocks of a guest.
//!
//! Programs read the time without a system call, through code that the kernel maps into each process: the vDSO.
//! A guest's private copy of it is patched, as a debugger sets a breakpoint, to read two words of the guest's
//! memory. The hypervisor writes the time there before it lets a thread run.

use std::ffi::CStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use rustix::io::Errno;

use super::guest::Guest;

/// Where an ELF header has the offset of the section headers. No loader reads those, so the new code replaces them.
const SECTION_HEADERS_FIELD: u64 = 0x28;

/// The vDSO's functions that become system calls again, which the hypervisor answers.
const TRAPPED_FUNCTIONS: [(&CStr, libc::c_long); 2] =
    [(c"__vdso_gettimeofday", libc::SYS_gettimeofday), (c"__vdso_time", libc::SYS_time)];

/// Where a guest reads its clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GuestClock {
    address: u64,
}

impl GuestClock {
    /// Patches a process after its `execve`. Returns `None` if that call has failed, so that it is still patched.
    pub(crate) fn install(guest: &Guest) -> io::Result<Option<Self>> {
        let vector = fs::read(format!("/proc/{}/auxv", guest.pid))?;
        let vdso = auxiliary_value(&vector, libc::AT_SYSINFO_EHDR)?;
        // The 16 random bytes that a program gets on its stack are used only at its start.
        let address = auxiliary_value(&vector, libc::AT_RANDOM)?;
        let [section_headers] = guest.read_words(vdso + SECTION_HEADERS_FIELD)?;
        let code = clock_gettime_code(address);
        if guest.read(vdso + section_headers, code.len())? == code {
            return Ok(None);
        }

        let memory = File::options().write(true).open(format!("/proc/{}/mem", guest.pid))?;
        memory.write_all_at(&code, vdso + section_headers)?;
        let entry = offset_in_vdso(c"__vdso_clock_gettime").ok_or(io::ErrorKind::Unsupported)?;
        memory.write_all_at(&jump_code(entry, section_headers), vdso + entry)?;
        for (name, number) in TRAPPED_FUNCTIONS {
            let entry = offset_in_vdso(name).ok_or(io::ErrorKind::Unsupported)?;
            memory.write_all_at(&system_call_code(number), vdso + entry)?;
        }
        if let Some(entry) = offset_in_vdso(c"__vdso_getrandom") {
            // The C library then takes the system call.
            memory.write_all_at(&refusal_code(), vdso + entry)?;
        }
        Ok(Some(Self { address }))
    }

    pub(crate) fn set(
        self,
        guest: &Guest,
        monotonic: Duration,
        wall: Duration,
    ) -> Result<(), Errno> {
        guest.write_words(self.address, [monotonic.as_nanos() as u64, wall.as_nanos() as u64])
    }
}

fn auxiliary_value(vector: &[u8], key: u64) -> io::Result<u64> {
    let (words, _) = vector.as_chunks::<8>();
    let (entries, _) = words.as_chunks::<2>();
    let entry = entries.iter().find(|entry| u64::from_ne_bytes(entry[0]) == key);
    entry.map(|entry| u64::from_ne_bytes(entry[1])).ok_or(io::ErrorKind::Unsupported.into())
}

/// All processes have the same vDSO, so this process's tells where a function begins.
fn offset_in_vdso(name: &CStr) -> Option<u64> {
    // SAFETY: the names end with NUL. `RTLD_NOLOAD` only finds what is mapped already, and runs no code.
    let (function, base) = unsafe {
        let vdso = libc::dlopen(c"linux-vdso.so.1".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD);
        if vdso.is_null() {
            return None;
        }
        (libc::dlsym(vdso, name.as_ptr()), libc::getauxval(libc::AT_SYSINFO_EHDR))
    };
    (!function.is_null()).then(|| function as u64 - base)
}

/// `clock_gettime(edi: clock, rsi: *timespec)`, from nanoseconds at `address`: monotonic time, then wall time.
fn clock_gettime_code(address: u64) -> Vec<u8> {
    let instructions: [&[u8]; 15] = [
        &[0x48, 0xb9],                   // mov rcx,
        &address.to_le_bytes(),          //   address
        &[0x48, 0x8b, 0x01],             // mov rax, [rcx]
        &[0x85, 0xff],                   // test edi, edi        ; CLOCK_REALTIME
        &[0x74, 0x05],                   // jz wall
        &[0x83, 0xff, 0x05],             // cmp edi, 5           ; CLOCK_REALTIME_COARSE
        &[0x75, 0x04],                   // jne divide
        &[0x48, 0x8b, 0x41, 0x08],       // wall: mov rax, [rcx + 8]
        &[0x31, 0xd2],                   // divide: xor edx, edx
        &[0xb9, 0x00, 0xca, 0x9a, 0x3b], // mov ecx, 1_000_000_000
        &[0x48, 0xf7, 0xf1],             // div rcx
        &[0x48, 0x89, 0x06],             // mov [rsi], rax       ; seconds
        &[0x48, 0x89, 0x56, 0x08],       // mov [rsi + 8], rdx   ; nanoseconds
        &[0x31, 0xc0],                   // xor eax, eax
        &[0xc3],                         // ret
    ];
    instructions.concat()
}

/// `jmp to`, for the place `from`.
fn jump_code(from: u64, to: u64) -> Vec<u8> {
    const LENGTH: u64 = 5;
    let distance = to.wrapping_sub(from + LENGTH) as u32;
    [&[0xe9][..], &distance.to_le_bytes()].concat()
}

/// `mov eax, number; syscall; ret`
fn system_call_code(number: libc::c_long) -> Vec<u8> {
    [&[0xb8][..], &(number as u32).to_le_bytes(), &[0x0f, 0x05, 0xc3]].concat()
}

/// `mov rax, -ENOSYS; ret`
fn refusal_code() -> Vec<u8> {
    [&[0x48, 0xc7, 0xc0][..], &(-libc::ENOSYS).to_le_bytes(), &[0xc3]].concat()
}
