//! What a job asks of the sandbox of its commands.

/// What a job asks for. A limit that it leaves out is the node's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Demands {
    /// The machine's network.
    pub network: bool,
    /// A strict sandbox, or not to run.
    pub strict: bool,
    /// Most bytes of memory for a command, with all that it starts.
    pub memory_bytes: Option<u64>,
    /// Most processes and threads.
    pub processes: Option<u64>,
    /// Most seconds for a command, by the clock.
    pub seconds: Option<u64>,
}
