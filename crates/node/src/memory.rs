//! How a node divides its memory among caches and buffers.

/// The least memory that has room for every part.
pub const MEMORY_BYTES_MIN: u64 = 1 << 30;

/// For what has a fixed bound: the program, the table's write buffers, the queues of Raft and the buffers of disks.
const FIXED_BYTES: u64 = 448 << 20;

/// A port has room for a few of its largest requests. More than the upper bound would only lengthen its queue.
const PORT_BYTES_MIN: u64 = 64 << 20;
const PORT_BYTES_MAX: u64 = 512 << 20;

/// The index of this cache is resident even if few values are, and the cache of blocks serves the rest.
const VALUE_CACHE_BYTES_MAX: u64 = 256 << 20;

/// A node that restarts reads its whole log.
const FURTHER_LOG_BYTES_MAX: u64 = 4 << 30;

/// The bounds, in bytes, that follow from a node's memory. Each part takes memory only as it needs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget {
    pub(crate) total: u64,
    /// The table's filters, indexes and data blocks.
    pub(crate) block_cache: u64,
    pub(crate) value_cache: u64,
    /// The pool from which the tasks of jobs sort and read.
    pub(crate) tasks: u64,
    pub(crate) s3_bodies: usize,
    pub(crate) etcd_requests: usize,
    /// The peer port has so much for requests, and as much for responses.
    pub(crate) peer_messages: usize,
    pub(crate) service_clients: usize,
    /// What the logs keep beyond their default bound, for the writes that come while a snapshot is sent.
    pub(crate) further_log: usize,
}

impl MemoryBudget {
    /// Divides `total`, or else the memory of the machine or the cgroup. With less than [`MEMORY_BYTES_MIN`], the
    /// parts are those of that minimum.
    pub fn new(total: Option<u64>) -> Self {
        let total = total.unwrap_or_else(onefold_sandbox::usable_memory_bytes);
        let divided = total.max(MEMORY_BYTES_MIN) - FIXED_BYTES;
        let for_port = |bytes: u64| bytes.clamp(PORT_BYTES_MIN, PORT_BYTES_MAX) as usize;
        Self {
            total,
            block_cache: divided / 8,
            value_cache: (divided / 32).min(VALUE_CACHE_BYTES_MAX),
            tasks: divided / 4,
            s3_bodies: for_port(divided / 8),
            etcd_requests: for_port(divided / 16),
            peer_messages: for_port(divided / 16),
            service_clients: for_port(divided / 16),
            further_log: (total.saturating_sub(MEMORY_BYTES_MIN) / 16).min(FURTHER_LOG_BYTES_MAX)
                as usize,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_parts_fit_at_once() {
        for total in (MEMORY_BYTES_MIN..64 << 30).step_by(64 << 20) {
            let budget = MemoryBudget::new(Some(total));
            let clients = budget.s3_bodies + budget.etcd_requests + budget.service_clients;
            let ports = (clients + 2 * budget.peer_messages) as u64;
            let caches = budget.block_cache + budget.value_cache + budget.further_log as u64;
            assert!(FIXED_BYTES + caches + budget.tasks + ports <= total, "{budget:?}");
        }
    }

    #[test]
    fn a_small_container_gets_the_smallest_parts() {
        let smallest = MemoryBudget::new(Some(MEMORY_BYTES_MIN));
        let total = 256 << 20;
        assert_eq!(MemoryBudget::new(Some(total)), MemoryBudget { total, ..smallest });
    }
}
