//! Lends a program the context of one event or task, although the program outlives it.

use std::marker::PhantomData;
use std::ptr::NonNull;

/// Names what is lent, for any lifetime.
pub(crate) trait Lent {
    type Context<'a>;
}

/// The place in a program's store where the context of the current event is, if there is one.
pub(crate) struct Loan<L: Lent>(Option<NonNull<L::Context<'static>>>);

impl<L: Lent> Default for Loan<L> {
    fn default() -> Self {
        Self(None)
    }
}

// SAFETY: it points at something only during `lend`, which does not return before it is empty again, and
// nothing else reads it meanwhile.
unsafe impl<L: Lent> Send for Loan<L> {}
// SAFETY: a shared reference to it gives no access to what it points at.
unsafe impl<L: Lent> Sync for Loan<L> {}

/// What has a place for a loan.
pub(crate) trait Borrower<L: Lent> {
    /// The place.
    fn loan(&mut self) -> &mut Loan<L>;
}

/// Takes the loan back, also when the program's call panics.
struct Return<'a, L: Lent, B: Borrower<L>>(&'a mut B, PhantomData<L>);

impl<L: Lent, B: Borrower<L>> Drop for Return<'_, L, B> {
    fn drop(&mut self) {
        self.0.loan().0 = None;
    }
}

/// Lends a context for the time of `run`.
pub(crate) fn lend<L: Lent, B: Borrower<L>, R>(
    borrower: &mut B,
    context: &mut L::Context<'_>,
    run: impl FnOnce(&mut B) -> R,
) -> R {
    borrower.loan().0 = Some(NonNull::from(context).cast());
    let back = Return(borrower, PhantomData);
    run(back.0)
}

impl<L: Lent> Loan<L> {
    /// Uses what is lent.
    ///
    /// # Panics
    /// When nothing is: programs only run while they handle an event.
    pub(crate) fn with<R>(&mut self, act: impl for<'a> FnOnce(&mut L::Context<'a>) -> R) -> R {
        let mut context = self.0.take().expect("programs run during an event");
        // SAFETY: `lend` has the only reference to it and does not use that before it returns, and the loan
        // is empty while `act` runs, so there is no second one. `act` takes any lifetime, so that nothing
        // with a wrong one gets in or out.
        let result = act(unsafe { context.as_mut() });
        self.0 = Some(context);
        result
    }
}
