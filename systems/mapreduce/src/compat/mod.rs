//! The forms that a job has in releases 0.1.0 to 0.3.0, and their conversion to and from those of [`api`](crate::api).
//!
//! They stay as a facade for programs, for clients and nodes of those releases, for the records that these have
//! stored, and for clusters below level 4. `docs/formats/job.md` describes both forms.
//!
//! What this module must never do: grow. A release ignores what it does not know, so a job that these forms cannot
//! carry is refused, and is never sent with a part left out.

mod adopt;
mod checkpoint;
mod convert;
mod counted;
mod form;
mod record;
mod setting;
mod spec;
mod status;
#[cfg(test)]
mod tests;

pub(crate) use checkpoint::checkpoint_identity;
pub(crate) use counted::{counters_of, tally_of};
pub(crate) use form::Form;
pub(crate) use record::{DoneRecord, SpecRecord};
pub use setting::Setting;
pub(crate) use setting::is_configured;
pub use spec::{JobSpec, Program};
pub use status::{JobStatus, warnings};
