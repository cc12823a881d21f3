// Written by generate.py from release 0.4.0. Never edit it: mend what broke it.
#![cfg_attr(rustfmt, rustfmt::skip)]
#![allow(warnings, clippy::all)]
use onefold_job as job;
// A pointer, since a reference to a box would pass for one to its content.
fn is<T: ?Sized>(_: *const T) {}
fn sendable<F: Future + Send>(future: F) -> F { future }

fn job_Emitter_traits_0<M>(it: job::Emitter<M>) -> impl Unpin where <M as job::Mapper>::Value: Unpin { it }
fn job_Emitter_traits_1<M: job::Mapper>(it: job::Emitter<M>) -> impl std::ops::Deref<Target = job::Context> { it }
fn job_Emitter_traits_2<M: job::Mapper>(it: job::Emitter<M>) -> impl std::ops::DerefMut { it }
fn job_Job_traits_0<M>(it: job::Job<M>) -> impl Unpin where M: Unpin { it }
fn job_Testing_traits_0<M>(it: job::Testing<M>) -> impl Unpin { it }
