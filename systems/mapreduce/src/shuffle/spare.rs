//! The memory of sort buffers, handed from one map task of a job to the next.
//!
//! The kernel's work for fresh pages would be an eighth of a sort. Spare memory stays granted by the pool, and is
//! freed with the last buffer of its job on this node.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::sort::SortMemory;
use crate::api::JobId;

static ALL: Mutex<Vec<Weak<Spares>>> = Mutex::new(Vec::new());

/// No more than the buffers that the job has had at once.
pub(super) struct Spares {
    job: JobId,
    /// Of each buffer.
    bytes_max: usize,
    memories: Mutex<Vec<SortMemory>>,
}

impl Spares {
    pub(super) fn of(job: JobId, bytes_max: usize) -> Arc<Self> {
        let mut all = ALL.lock();
        all.retain(|spares| spares.strong_count() > 0);
        let is_own = |spares: &Arc<Self>| spares.job == job && spares.bytes_max == bytes_max;
        if let Some(found) = all.iter().filter_map(Weak::upgrade).find(is_own) {
            return found;
        }
        let spares = Arc::new(Self { job, bytes_max, memories: Mutex::default() });
        all.push(Arc::downgrade(&spares));
        spares
    }

    pub(super) fn take(&self) -> Option<SortMemory> {
        self.memories.lock().pop()
    }

    pub(super) fn give(&self, memory: SortMemory) {
        self.memories.lock().push(memory);
    }
}
