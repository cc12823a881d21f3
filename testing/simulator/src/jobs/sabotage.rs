//! Bugs put in on purpose, to see that the world finds them. They change what goes into the real core and comes
//! out of it.

crate::counted::listed! {
    /// One deliberate bug.
    pub enum Sabotage {
        /// A new coordinator does not load the records of reduce tasks, so it commits a second attempt.
        OutputKeptTwice,
        /// An output is committed although its record was not written.
        CommitWithoutRecord,
        /// A reducer takes map output that it cannot fetch for empty.
        FinishedMapLost,
        /// A worker serves what an earlier attempt at a map task has left.
        StaleFetch,
        /// A failed fetch is reported as a stop, so the map task does not run again.
        FetchFailureHidden,
        /// A fault of a node is blamed on the user's code.
        UserBlamed,
    }
}
