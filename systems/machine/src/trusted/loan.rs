//! Lends a program the context of one event, although the program outlives it.

use std::ptr::NonNull;

use crate::event::EventContext;

/// The place in a program's store where the context of the current event is, if there is one.
#[derive(Default)]
pub(crate) struct Loan(Option<NonNull<EventContext<'static>>>);

// SAFETY: it points at something only during `lend`, which does not return before it is empty again, and
// nothing else reads it meanwhile.
unsafe impl Send for Loan {}
// SAFETY: a shared reference to it gives no access to what it points at.
unsafe impl Sync for Loan {}

/// What has a place for a loan.
pub(crate) trait Borrower {
    /// The place.
    fn loan(&mut self) -> &mut Loan;
}

/// Takes the loan back, also when the program's call panics.
struct Return<'a, B: Borrower>(&'a mut B);

impl<B: Borrower> Drop for Return<'_, B> {
    fn drop(&mut self) {
        self.0.loan().0 = None;
    }
}

/// Lends a context for the time of `run`.
pub(crate) fn lend<B: Borrower, R>(
    borrower: &mut B,
    context: &mut EventContext<'_>,
    run: impl FnOnce(&mut B) -> R,
) -> R {
    borrower.loan().0 = Some(NonNull::from(context).cast());
    let back = Return(borrower);
    run(back.0)
}

impl Loan {
    /// Uses what is lent.
    ///
    /// # Panics
    /// When nothing is: programs only run while they handle an event.
    pub(crate) fn with<R>(&mut self, act: impl for<'a> FnOnce(&mut EventContext<'a>) -> R) -> R {
        let mut context = self.0.take().expect("programs run during an event");
        // SAFETY: `lend` has the only reference to it and does not use that before it returns, and the loan
        // is empty while `act` runs, so there is no second one. `act` takes any lifetime, so that nothing
        // with a wrong one gets in or out.
        let result = act(unsafe { context.as_mut() });
        self.0 = Some(context);
        result
    }
}
