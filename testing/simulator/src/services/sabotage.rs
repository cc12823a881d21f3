//! Bugs put in on purpose, to see that the world finds them.
//!
//! They are made by the simulated drivers, the store and the program, which change what goes into the real
//! core and comes out of it; the core stays as it is.

crate::counted::listed! {
    /// One deliberate bug.
    pub enum Sabotage {
        /// Answers leave before the backup has said that it holds what caused them.
        AnswerBeforeAck,
        /// A primary does not care when it last heard from the store.
        ContactUnchecked,
        /// Who begins a service anew answers at once.
        SilenceBroken,
        /// An image of the program lacks what it has beside its memory.
        GlobalsForgotten,
        /// A state that was installed lacks the answers by key.
        AnswersForgotten,
        /// The store replaces a view whatever it was.
        TestSkipped,
        /// A node becomes the backup before it has what was released.
        JoinedTooEarly,
        /// What a program did before it failed stays.
        FaultNotUndone,
        /// A new primary reads the durable log without fencing it.
        Unfenced,
        /// An order is carried out as often as it is asked for.
        OrdersUnguarded,
        /// An outgoing call leaves before the entry that made it is safe.
        CallBeforeAck,
        /// A new primary treats the calls that are open as if nobody had made them.
        CallsNotTakenOver,
    }
}
