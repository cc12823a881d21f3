//! Every bound of a pair, in one place.

/// Most bytes of entries that the primary is ahead of a backup whose word it needs. Beyond it the
/// primary takes nothing new: a slow backup slows the service.
pub const LAG_BYTES_MAX: u64 = 32 << 20;

/// Most bytes of entries that a backup holds and has not run.
pub const UNRUN_BYTES_MAX: u64 = 64 << 20;

/// Microseconds of a process's work by which the primary is ahead of what its backup runs. A failover waits
/// until the backup has done them.
pub const UNRUN_WORK_MICROS_MAX: u64 = 100_000;

/// Most bytes of entries that are kept for a new backup and for undoing a fault. A checkpoint is due
/// long before.
pub const LOG_BYTES_MAX: u64 = 256 << 20;

/// Bytes of entries in one message.
pub const MESSAGE_BYTES_MAX: u64 = 1 << 20;

/// Milliseconds after a message to the backup of a durable service in which entries are gathered for the next.
pub const GATHER_MS: u64 = 20;

/// Most bytes of entries that are gathered so.
pub const GATHER_BYTES_MAX: u64 = 256 << 10;

/// Milliseconds after which something is tried again that got no answer.
pub const RESEND_MS: u64 = 200;

/// Milliseconds without progress after which a backup that lives is given up all the same.
pub const STUCK_MS: u64 = 10_000;

/// How many times as long as the primary a backup may take for one step of a process, beyond [`STUCK_MS`].
pub const SLOWNESS_MAX: u64 = 4;

/// Milliseconds since the store last said that the view holds, after which nothing is released.
pub const CONTACT_MS: u64 = 2_000;

/// Milliseconds without the store after which a primary gives way to its backup, if a relay may yet bridge a broken
/// link. Finding one takes about three seconds at each end.
pub const RELAY_WAIT_MS: u64 = 10_000;

/// Milliseconds for which a primary that is begun anew from a snapshot releases nothing, since the one of
/// before may do so for [`CONTACT_MS`]. Clocks may make twice as much of a second as others.
pub const SILENCE_MS: u64 = 2 * CONTACT_MS;

/// Milliseconds that a service waits for one of its members to come back before it is begun anew from a
/// snapshot, and loses what came after it.
pub const ABANDONED_MS: u64 = 60_000;

/// Milliseconds after which a backup asks whether the primary is still there, and after as many again
/// takes it for gone. A primary without a backup asks the store as seldom whether it still is one.
pub const QUIET_MS: u64 = 10_000;

/// Most channels that a service has open at once.
pub const CHANNELS_MAX: usize = 20_000;

/// Milliseconds for which a closed channel is remembered at least, so that a message of it that comes late opens none
/// anew.
pub const CLOSED_MS: u64 = 120_000;

/// Most closed channels that are remembered.
pub const CLOSED_MAX: usize = 100_000;

/// Most bytes of answers that wait for one channel's client.
pub const CHANNEL_BYTES_MAX: usize = 32 << 20;

/// Most bytes of answers that wait for all clients. Nothing more is taken from half of that on.
pub const ANSWERS_BYTES_MAX: usize = 512 << 20;

/// Most timers that are set at once.
pub const TIMERS_MAX: usize = 100_000;

/// Milliseconds after which a timer whose event failed is tried again; doubled with each failure.
pub const TIMER_RETRY_MS_MIN: u64 = 1_000;

/// Most milliseconds between two tries of such a timer.
pub const TIMER_RETRY_MS_MAX: u64 = 60_000;

/// Most orders that wait to be carried out.
pub const ORDERS_MAX: usize = 10_000;

/// Milliseconds for which the answer to a request with a key is kept at least, and for which one without an
/// answer is known.
pub const KEYED_MS: u64 = 600_000;

/// Most answers that are kept by key. Further requests with keys are refused until older ones are old
/// enough to be forgotten.
pub const KEYED_MAX: usize = 1_000_000;

/// Most bytes of answers that are kept by key.
pub const KEYED_BYTES_MAX: usize = 256 << 20;

/// Longest streamed answer that is kept by key, in bytes. The key of a longer one only stays used.
pub const KEYED_STREAM_BYTES_MAX: usize = 1 << 20;

/// Milliseconds for which the streamed answer to a request with a key goes on after its client has left.
pub const DETACHED_MS: u64 = 10_000;

/// Longest key of a request in bytes.
pub const KEY_BYTES_MAX: usize = 255;

/// Of the fingerprint that tells two requests with one key apart.
pub const FINGERPRINT_BYTES: usize = 16;

/// Bytes in which an image divides a program's memory: what one write makes the next image copy.
pub const CHUNK_BYTES: usize = 16 << 10;

/// Bytes of one client that a front sends to a process before it waits for credit.
pub const INPUT_WINDOW_BYTES: usize = 512 << 10;

/// Fewest bytes by which a window opens, in either direction: far less than any window.
pub const CREDIT_BYTES_MIN: usize = 64 << 10;

/// Bytes of input that wait for a process, beyond which only what it reads at once is taken.
pub const BACKLOG_BYTES_MAX: usize = 128 << 20;

/// Most bytes of a process's stream in one reply.
pub const PIECE_BYTES_MAX: usize = 256 << 10;

/// Most bytes of the bodies of outgoing calls that have no response yet.
pub const CALLS_BYTES_MAX: usize = 128 << 20;

/// Time slices for which a new process runs on trial. If it is still starting then, it replaces the old one.
pub const START_STEPS_MAX: usize = 32;
