//! Which calls the audit log records even if they are allowed, and what it says of them. Never a secret.

use std::collections::BTreeMap;
use std::fmt::Display;

use onefold_transport::{EncodedAnswer, Method, MethodId, PendingCall};
use serde_json::Value;

/// What the audit log says of one call.
pub struct Audited {
    /// What the call is about.
    pub target: Value,
    /// Why it failed, if its response says that it did.
    pub failure_in: FailureIn,
}

/// Reads the reason of a failure from a response.
pub type FailureIn = fn(&EncodedAnswer) -> Option<String>;

type Rule = Box<dyn Fn(&PendingCall) -> Option<Audited> + Send + Sync>;

/// The rules of all parts. A call without one is recorded only if it is refused.
#[derive(Default)]
pub struct AuditRules(BTreeMap<MethodId, Rule>);

impl AuditRules {
    /// Records the calls of `M` for which `target_of` gives a target. [`audit!`](crate::audit!) derives the rest.
    ///
    /// # Panics
    /// When the method already has a rule.
    pub fn add<M: Method>(
        &mut self,
        target_of: impl Fn(M::Request) -> Option<Value> + Send + Sync + 'static,
        failure_in: FailureIn,
    ) {
        let rule = move |call: &PendingCall| {
            let target = target_of(call.request::<M>().ok()?)?;
            Some(Audited { target, failure_in })
        };
        let former = self.0.insert(M::ID, Box::new(rule));
        assert!(former.is_none(), "{} has two audit rules", M::NAME);
    }

    /// What is recorded of a call, if it has a rule that selects it.
    pub fn describe(&self, call: &PendingCall) -> Option<Audited> {
        self.0.get(&call.method)?(call)
    }
}

/// Adds [rules](AuditRules), one a line: a method, a pattern for its request, and the target that is recorded as JSON.
/// A `?` in the target leaves the call out.
///
/// ```
/// # use onefold_admin::RemoveWebhook;
/// # let rules = &mut onefold_part::AuditRules::default();
/// onefold_part::audit! { rules,
///     RemoveWebhook(name) => name,
/// }
/// ```
#[macro_export]
macro_rules! audit {
    ($rules:expr, $($method:ident($request:pat) => $target:expr,)*) => {$(
        $rules.add::<$method>(
            move |$request| Some($crate::audit::json!($target)),
            |answer| {
                #[allow(unused_imports, reason = "most responses have a method of their own")]
                use $crate::audit::Success;
                $crate::audit::Response(answer.response::<$method>().ok()?).failure()
            },
        );
    )*};
}

#[doc(hidden)]
pub use serde_json::json;

/// The response to a call. Its type says whether it can hold a failure, so no new call is left out: the methods
/// below take precedence over that of [`Success`].
#[doc(hidden)]
pub struct Response<T>(pub T);

impl<T, E: Display> Response<Result<T, E>> {
    pub fn failure(self) -> Option<String> {
        self.0.err().map(|error| error.to_string())
    }
}

impl Response<onefold_files::methods::Answer> {
    pub fn failure(self) -> Option<String> {
        Response(self.0.answer).failure()
    }
}

/// A removal says whether it has found anything.
impl Response<bool> {
    pub fn failure(self) -> Option<String> {
        (!self.0).then(|| "it does not exist".to_owned())
    }
}

/// Any other response.
#[doc(hidden)]
pub trait Success: Sized {
    fn failure(self) -> Option<String> {
        None
    }
}

impl<T> Success for Response<T> {}
