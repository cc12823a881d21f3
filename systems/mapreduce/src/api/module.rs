//! Jobs whose code is a WebAssembly module.

use super::{JobSpec, Program, Setting};

/// What a 32-bit address reaches.
const MODULE_MEMORY_BYTES_MAX: u64 = 4 << 30;

impl JobSpec {
    /// A job that runs a WebAssembly module, which has to be among its [`files`](Self::files) or
    /// [side files](Self::add_side_file) under this name.
    pub fn of_module(name: &str, input: Vec<String>, output: impl Into<String>) -> Self {
        let mut spec =
            Self { name: name.to_owned(), ..Self::new(Program::WordCount, input, output) };
        spec.configure(Setting::Module, name);
        spec
    }

    pub(crate) fn is_module(&self) -> bool {
        self.has(Setting::Module)
    }

    /// Whether it is none of the built-in jobs.
    pub(crate) fn has_user_code(&self) -> bool {
        self.has_commands() || self.is_module()
    }

    pub(super) fn broken_module(&self) -> Option<String> {
        let demands = self.demands();
        let rules = [
            (
                self.has(Setting::Builtin) || self.program != Program::WordCount,
                "it names two programs",
            ),
            (
                demands.network || demands.processes.is_some(),
                "a module has no network and no processes; leave out --network and --processes",
            ),
            (
                demands.memory_bytes > Some(MODULE_MEMORY_BYTES_MAX),
                "a module can address 4 GiB; give less --memory",
            ),
            (
                self.setting(Setting::Header) == Some("keep"),
                "a module cannot keep the header; choose its fields with --columns",
            ),
        ];
        let broken = rules.into_iter().find(|(is_broken, _)| *is_broken && self.is_module());
        broken.map(|(_, reason)| reason.to_owned())
    }
}
