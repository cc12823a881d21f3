//! What holds of a job between any two events.

use alloc::collections::BTreeSet;

use super::Job;
use crate::api::TaskName;

impl Job {
    /// Checks the job's counts and its workers' assignments against its tasks. Looks at every task,
    /// so it is for simulators and tests.
    ///
    /// # Panics
    /// When an invariant does not hold.
    pub fn check_invariants(&self) {
        let maps = (0..).map(TaskName::map).zip(&self.maps);
        let reduces = (0..).map(TaskName::reduce).zip(&self.reduces);
        let (mut running, mut committed) = (BTreeSet::new(), 0);
        for (name, task) in maps.chain(reduces) {
            running.extend(task.running.iter().map(|(id, it)| (it.worker, name, *id)));
            let Some(done) = &task.done else { continue };
            assert!(task.running.is_empty(), "{name} is done and still runs");
            assert!(done.recorded || !done.committed, "{name} is committed and not on record");
            committed += u32::from(done.committed);
        }
        let maps_done = self.maps.iter().filter(|task| task.done.is_some()).count();
        assert_eq!(self.maps_done as usize, maps_done, "the count of done maps equals the maps");
        let reduces_done = self.reduces.iter().filter(|task| task.done.is_some()).count();
        assert_eq!(self.reduces_done as usize, reduces_done, "so does that of done reduces");
        assert_eq!(self.by_age.len(), running.len(), "each running attempt has an age");
        assert_eq!(self.outputs_committed, committed, "each output is committed once");
        if !self.ended {
            let assigned = self.workers.iter().flat_map(|(worker, assigned)| {
                assigned.iter().map(|&(task, attempt)| (*worker, task, attempt))
            });
            let assigned: BTreeSet<_> = assigned.collect();
            assert_eq!(assigned, running, "live workers hold exactly the running attempts");
        }
    }
}
