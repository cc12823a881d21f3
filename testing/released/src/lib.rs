//! Programs that use every item of a release's Rust API: every path, signature, trait, exhaustive
//! match, struct literal and macro. The test is that they compile.
//!
//! An error here means that a change breaks programs of users. Mend the change, never the
//! program: keep a renamed item as a deprecated alias, and put a new variant or field into a new type.
//! `docs/decisions/0045-what-stays-and-what-grows.md` has the rules.
//!
//! Internal to Onefold: this crate has no stable API.

#[path = "../../../tests/released/api/0.2.0/client.rs"]
mod client_0_2_0;
#[path = "../../../tests/released/api/0.3.0/client.rs"]
mod client_0_3_0;
#[path = "../../../tests/released/api/0.4.0/client.rs"]
mod client_0_4_0;
#[cfg(feature = "node")]
#[path = "../../../tests/released/api/0.1.0/crates.rs"]
mod crates_0_1_0;
#[path = "../../../tests/released/api/0.3.0/impls.rs"]
mod impls_0_3_0;
#[path = "../../../tests/released/api/0.3.0/job.rs"]
mod job_0_3_0;
#[path = "../../../tests/released/api/0.3.0/macros.rs"]
mod macros_0_3_0;
#[path = "../../../tests/released/api/0.2.0/service.rs"]
mod service_0_2_0;
#[path = "../../../tests/released/api/0.3.0/service.rs"]
mod service_0_3_0;

#[cfg(test)]
mod rules;
