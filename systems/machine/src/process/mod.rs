//! Runs an ordinary WASI program as a [`Process`].

mod guest;
mod host;
mod image;
mod recovery;
mod rollback;
mod schedule;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_pair::process::{
    Export, FileSet, Input, Launch, Output, Process, ProcessKind, ProcessStatus, Source,
    StepContext,
};
use onefold_pair::{Event, Fault, Host, Image, Program, Timing};

use self::guest::Guest;
use self::host::Context;
use self::image::{Checkpoint, foreign};
use self::rollback::Journal;
use self::schedule::Schedule;
use crate::instance::Prepared;
use crate::limits::Limits;
use crate::link::Outline;
use crate::rewrite::Parts;
use crate::scratch::Scratch;
use crate::trusted::memory::Memories;
use crate::wasi::preview2::onefold;
use crate::wasi::{Version2, preview1};
use crate::watchdog::Watchdog;

/// A compiled WASI program.
pub(crate) struct Template {
    module: Prepared<Context>,
    kind: ProcessKind,
    is_preview1: bool,
    /// It has one of Onefold's own interfaces, which release 0.4.0 lacks.
    needs_version2: bool,
    /// It asks after each wait whether its request was stopped.
    can_unwind: bool,
    allocators: usize,
}

impl Template {
    pub(crate) fn new(
        module: &wasmtime::Module,
        outline: Outline,
        parts: Parts,
        memories: Arc<Memories>,
        watchdog: Arc<Watchdog>,
    ) -> wasmtime::Result<Self> {
        let Outline { kind, is_preview1, has_startup, imports, allocators } = outline;
        let can_unwind = imports.iter().any(|import| import.name == onefold::REQUEST_STATE);
        let needs_version2 =
            has_startup || imports.iter().any(|import| onefold::find(&import.name).is_some());
        let module = Prepared { linked: host::link(module, imports)?, parts, memories, watchdog };
        Ok(Self { module, kind, is_preview1, needs_version2, can_unwind, allocators })
    }
}

pub(crate) struct WasiProcess {
    template: Arc<Template>,
    limits: Limits,
    guest: Guest,
    schedule: Schedule,
    /// The memory of an instance that has not begun.
    pristine: Image,
    /// Only a handler has one.
    journal: Option<Journal>,
    /// Why the state is void until it is restored.
    broken: Option<Fault>,
    /// How long it has computed on this primary since it last waited or took input. No image has it.
    busy_time: Duration,
}

impl WasiProcess {
    pub(crate) fn new(template: Arc<Template>, limits: Limits) -> Result<Self, Fault> {
        let mut guest = Guest::new(template.clone(), limits)?;
        let pristine = guest.memory_image();
        Ok(Self {
            template,
            limits,
            guest,
            schedule: Schedule::NEW,
            pristine,
            journal: None,
            broken: None,
            busy_time: Duration::ZERO,
        })
    }

    fn is_handler(&self) -> bool {
        self.template.kind == ProcessKind::Handler
    }

    fn is_version2(&self) -> bool {
        self.guest.system().outside.version2.is_some()
    }

    /// What its memory leaves for files.
    fn room_bytes(&self) -> u64 {
        self.limits.memory_bytes.saturating_sub(self.guest.memory_bytes())
    }

    fn require_whole(&self) -> Result<(), Fault> {
        self.broken.clone().map_or(Ok(()), Err)
    }
}

impl Process for WasiProcess {
    fn kind(&self) -> ProcessKind {
        self.template.kind
    }

    fn launch(&mut self, launch: &Launch, files: Option<&Image>) -> Result<(), Fault> {
        let room = self.room_bytes();
        let system = self.guest.system_mut();
        system.outside.launch = launch.clone();
        if let Some(files) = files {
            system.files = Scratch::from_image(files).ok_or_else(foreign)?;
            system.files.close_all();
            if system.files.bytes() > room {
                return Err(Fault::new(format_args!(
                    "the scratch files have {} MiB, and this program's memory leaves them {} MiB; remove some first",
                    system.files.bytes() >> 20,
                    room >> 20
                )));
            }
        }
        if self.template.is_preview1 {
            preview1::preopen(system);
        }
        self.journal = None;
        Ok(())
    }

    fn set_up(&mut self, files: Option<&FileSet>, time_ms: u64) -> Result<(), Fault> {
        let room = self.room_bytes();
        let system = self.guest.system_mut();
        system.outside.version2 = Some(Version2::default());
        let now_ns = time_ms.saturating_mul(1_000_000);
        system.files.set_limit(room);
        let imported = files.map_or(Ok(()), |files| system.files.import(files, now_ns));
        // A copy of a database may have brought its lock along.
        system.files.release_locks(now_ns);
        // The program's first call would be charged for it on this replica, but not on one that has restored an image.
        system.files.take_work();
        imported
    }

    fn has_former_rules(&self) -> bool {
        !self.is_version2()
    }

    fn step(
        &mut self,
        input: &Input,
        context: StepContext,
        timing: &mut Timing,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Fault> {
        if self.is_handler() && self.is_checkpoint_due() {
            self.checkpoint();
        }
        self.require_whole()?;
        let phase = self.schedule.phase;
        let fuel = self.advance(input, context, timing, outputs)?;
        if let Some(journal) = &mut self.journal {
            journal.record(input, context, timing, phase, fuel);
        }
        Ok(())
    }

    fn recover(
        &mut self,
        input: &Input,
        reason: &str,
        context: StepContext,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Fault> {
        if self.may_undo_request() {
            let before_request = self.checkpoint().before_request;
            self.require_whole()?;
            self.guest.restore(&before_request.ok_or_else(foreign)?)?;
        }
        self.take(input, context);
        self.blame(reason, context.time_ms)?;
        self.guest.system_mut().end_step(outputs);
        // A replay would run the program on this input.
        self.journal = None;
        Ok(())
    }

    fn wake_at_ms(&self) -> Option<u64> {
        self.due_ms()
    }

    fn has_room(&self, source: Source) -> bool {
        self.guest.system().has_room(source)
    }

    fn unaccepted_clients(&self) -> usize {
        self.guest.system().unaccepted_clients()
    }

    fn status(&self) -> &ProcessStatus {
        &self.schedule.status
    }

    fn files(&mut self) -> Image {
        let checkpoint = self.checkpoint();
        checkpoint.before_request.unwrap_or(checkpoint.present).files
    }

    fn export_files(&mut self, path: &str) -> Result<Export, Fault> {
        let files = Scratch::from_image(&self.files()).ok_or_else(foreign)?;
        let missing = |_| Fault::new(format_args!("it has no file or directory {path:?}"));
        Ok(Box::new(files.export(path).map_err(missing)?))
    }

    fn file_bytes(&self) -> u64 {
        self.guest.system().files.bytes()
    }
}

impl Program for WasiProcess {
    fn handle(&mut self, _: Event<'_>, _: &mut dyn Host) -> Result<(), Fault> {
        Err(Fault::new("a WASI program takes no events"))
    }

    fn save(&mut self, _: &mut dyn Host) -> Result<Bytes, Fault> {
        Err(Fault::new("a WASI program cannot pass on its memory"))
    }

    fn load(&mut self, _: &[u8], _: &mut dyn Host) -> Result<(), Fault> {
        Err(Fault::new("a WASI program cannot take over the memory of another"))
    }

    fn image(&mut self) -> Image {
        self.checkpoint().to_image()
    }

    fn restore(&mut self, image: &Image) -> Result<(), Fault> {
        let checkpoint = Checkpoint::from_image(image)?;
        self.install(&checkpoint)?;
        self.begin_journal(&checkpoint);
        self.broken = None;
        Ok(())
    }

    fn process(&self) -> Option<&dyn Process> {
        Some(self)
    }

    fn process_mut(&mut self) -> Option<&mut dyn Process> {
        Some(self)
    }
}
