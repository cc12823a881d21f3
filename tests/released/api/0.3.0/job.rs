// Written by generate.py from release 0.3.0. Never edit it: mend what broke it.
#![cfg_attr(rustfmt, rustfmt::skip)]
#![allow(warnings, clippy::all)]
use std::fmt::Debug;
use std::fmt::Display;
use std::marker::PhantomData;
use onefold_job as job;
// A pointer, since a reference to a box would pass for one to its content.
fn is<T: ?Sized>(_: *const T) {}
fn sendable<F: Future + Send>(future: F) -> F { future }

use job::export as _;
fn job_ByFirst() -> job::ByFirst { job::ByFirst }
fn job_ByFirst_traits() where job::ByFirst: Clone + Copy + Debug + Send + Sync + Unpin {}
fn job_ByFirst_traits_0<A: job::Data, B>(it: job::ByFirst) -> impl job::Partitioner<(A, B)> { it }
fn job_Combiner<V, This: job::Combiner<V>>(it: This, _: &dyn job::Combiner<V>) -> impl Sized { it }
struct job_Combiner_impl<This>(This);
impl<V, This> job::Combiner<V> for job_Combiner_impl<This> {
    fn combine(self: &Self, _: &mut V, _: V) { loop {} }
}
fn job_Context_parameter<T: std::str::FromStr<Err: Display>>(a: &job::Context, b: &str) -> job::Result<Option<T>> { job::Context::parameter::<T>(a, b) }
fn job_Context_side_file(a: &job::Context, b: &str) -> job::Result<Vec<u8>> { job::Context::side_file(a, b) }
fn job_Context_side_text(a: &job::Context, b: &str) -> job::Result<String> { job::Context::side_text(a, b) }
fn job_Context_count(a: &mut job::Context, b: &str, c: u64) { job::Context::count(a, b, c) }
fn job_Context_log(a: &job::Context, b: impl Display) { job::Context::log(a, b) }
fn job_Context_traits() where job::Context: Unpin + std::ops::Drop {}
fn job_Data<This: job::Data>(it: This) -> impl job::Encode<This> + job::Fields + Sized + 'static { it }
struct job_Data_impl<This>(This);
impl<This> job::Data for job_Data_impl<This> where Self: job::Encode<Self> + job::Fields + Sized + 'static {
    fn decode(_: &mut job::Decoder<'_>, _: bool) -> Option<Self> { loop {} }
}
fn job_Decoder_traits() where job::Decoder<'static>: Send + Sync + Unpin {}
fn job_Emitter_emit<M: job::Mapper>(a: &mut job::Emitter<M>, b: impl job::Encode<M::Key>, c: M::Value) { job::Emitter::emit(a, b, c) }
fn job_Emitter_traits_0<M: job::Mapper>(it: job::Emitter<M>) -> impl Unpin where <M as job::Mapper>::Value: Unpin { it }
fn job_Emitter_traits_1<M: job::Mapper>(it: job::Emitter<M>) -> impl std::ops::Deref<Target = job::Context> { it }
fn job_Emitter_traits_2<M: job::Mapper>(it: job::Emitter<M>) -> impl std::ops::DerefMut { it }
fn job_Encode<T, This: job::Encode<T>>(it: This, _: &dyn job::Encode<T>) -> impl Sized { it }
struct job_Encode_impl<This>(This);
impl<T, This> job::Encode<T> for job_Encode_impl<This> {
    fn encode(self: &Self, _: &mut Vec<u8>, _: bool) { loop {} }
}
struct job_Encode_impl_all<This>(This);
impl<T, This> job::Encode<T> for job_Encode_impl_all<This> {
    fn encode(self: &Self, _: &mut Vec<u8>, _: bool) { loop {} }
    fn encoded<'a>(self: &'a Self, _: &'a mut Vec<u8>) -> &'a [u8] { loop {} }
}
fn job_Fields<This: job::Fields>(it: This, _: &dyn job::Fields) -> impl Sized { it }
struct job_Fields_impl<This>(This);
impl<This> job::Fields for job_Fields_impl<This> {
    fn append_to(self: &Self, _: &mut Vec<u8>) { loop {} }
}
fn job_Job_new<M: job::Mapper>(a: M) -> job::Job<M> { job::Job::new(a) }
fn job_Job_combiner<M: job::Mapper>(a: job::Job<M>, b: impl job::Combiner<M::Value> + 'static) -> job::Job<M> { job::Job::combiner(a, b) }
fn job_Job_partitioner<M: job::Mapper>(a: job::Job<M>, b: impl job::Partitioner<M::Key> + 'static) -> job::Job<M> { job::Job::partitioner(a, b) }
fn job_Job_reducer<M: job::Mapper>(a: job::Job<M>, b: impl job::Reducer<M::Key, M::Value> + 'static) -> job::Job<M> { job::Job::reducer(a, b) }
fn job_Job_traits_0<M: job::Mapper>(it: job::Job<M>) -> impl Unpin where M: Unpin { it }
fn job_Mapper<This: job::Mapper>(it: This) -> impl Sized { it }
struct job_Mapper_impl<This>(This);
impl<This> job::Mapper for job_Mapper_impl<This> where Self: Sized {
    type Key = ();
    type Value = ();
    fn map(self: &mut Self, _: job::Record<'_>, _: &mut job::Emitter<Self>) -> job::Result { loop {} }
}
struct job_Mapper_impl_all<This>(This);
impl<This> job::Mapper for job_Mapper_impl_all<This> where Self: Sized {
    type Key = ();
    type Value = ();
    fn start(self: &mut Self, _: &mut job::Context) -> job::Result { loop {} }
    fn map(self: &mut Self, _: job::Record<'_>, _: &mut job::Emitter<Self>) -> job::Result { loop {} }
    fn finish(self: &mut Self, _: &mut job::Emitter<Self>) -> job::Result { loop {} }
}
fn job_Outcome(it: job::Outcome) { is::<Vec<Vec<u8>>>(&it.parts); is::<std::collections::BTreeMap<String, u64>>(&it.counters); is::<Vec<String>>(&it.log); }
fn job_Outcome_text(a: &job::Outcome) -> String { job::Outcome::text(a) }
fn job_Outcome_traits() where job::Outcome: Clone + Debug + Default + Eq + PartialEq + Send + Sync + Unpin {}
fn job_Output_write(a: &mut job::Output, b: impl job::Fields) { job::Output::write(a, b) }
fn job_Output_traits() where job::Output: Unpin + std::ops::Deref<Target = job::Context> + std::ops::DerefMut {}
fn job_Partitioner<K, This: job::Partitioner<K>>(it: This, _: &dyn job::Partitioner<K>) -> impl Sized { it }
struct job_Partitioner_impl<This>(This);
impl<K, This> job::Partitioner<K> for job_Partitioner_impl<This> {
    fn partition(self: &Self, _: &K, _: u32) -> u32 { loop {} }
}
fn job_Record_bytes<'a>(a: job::Record<'a>) -> &'a [u8] { job::Record::bytes(a) }
fn job_Record_text<'a>(a: job::Record<'a>) -> job::Result<&'a str> { job::Record::text(a) }
fn job_Record_words<'a>(a: job::Record<'a>) -> job::Result<impl Iterator<Item = &'a str>> { job::Record::words(a) }
fn job_Record_columns<'a, const N: usize>(a: job::Record<'a>) -> job::Result<[Option<std::borrow::Cow<'a, str>>; N]> { job::Record::columns(a) }
fn job_Record_fields<'a, const N: usize>(a: job::Record<'a>) -> job::Result<[&'a str; N]> { job::Record::fields(a) }
fn job_Record_file<'a>(a: job::Record<'a>) -> &'a str { job::Record::file(a) }
fn job_Record_offset<'a>(a: job::Record<'a>) -> u64 { job::Record::offset(a) }
fn job_Record_traits() where job::Record<'static>: Clone + Copy + Debug + Send + Sync + Unpin {}
fn job_Reducer<K, V, This: job::Reducer<K, V>>(it: This, _: &dyn job::Reducer<K, V>) -> impl Sized { it }
struct job_Reducer_impl<This>(This);
impl<K, V, This> job::Reducer<K, V> for job_Reducer_impl<This> {
    fn reduce(self: &mut Self, _: K, _: job::Values<'_, V>, _: &mut job::Output) -> job::Result { loop {} }
}
struct job_Reducer_impl_all<This>(This);
impl<K, V, This> job::Reducer<K, V> for job_Reducer_impl_all<This> {
    fn start(self: &mut Self, _: &mut job::Context) -> job::Result { loop {} }
    fn reduce(self: &mut Self, _: K, _: job::Values<'_, V>, _: &mut job::Output) -> job::Result { loop {} }
    fn finish(self: &mut Self, _: &mut job::Output) -> job::Result { loop {} }
}
fn job_Result<T, E>(it: PhantomData<job::Result<T, E>>) -> PhantomData<Result<T, E>> { it }
fn job_Sum() -> job::Sum { job::Sum }
fn job_Sum_traits() where job::Sum: Clone + Copy + Debug + Send + Sync + Unpin + job::Combiner<f32> + job::Combiner<f64> + job::Combiner<i128> + job::Combiner<i16> + job::Combiner<i32> + job::Combiner<i64> + job::Combiner<u128> + job::Combiner<u16> + job::Combiner<u32> + job::Combiner<u64> + job::Combiner<usize> {}
fn job_Sum_traits_0<A, B>(it: job::Sum) -> impl job::Combiner<(A, B)> where job::Sum: job::Combiner<A> + job::Combiner<B> { it }
fn job_Testing_new<M: job::Mapper>(a: impl Fn() -> job::Job<M> + 'static) -> job::Testing<M> { job::Testing::new(a) }
fn job_Testing_input<M: job::Mapper>(a: job::Testing<M>, b: &str, c: impl Into<Vec<u8>>) -> job::Testing<M> { job::Testing::input(a, b, c) }
fn job_Testing_parameter<M: job::Mapper>(a: job::Testing<M>, b: &str, c: impl std::string::ToString) -> job::Testing<M> { job::Testing::parameter(a, b, c) }
fn job_Testing_side_file<M: job::Mapper>(a: job::Testing<M>, b: &str, c: impl Into<Vec<u8>>) -> job::Testing<M> { job::Testing::side_file(a, b, c) }
fn job_Testing_reducers<M: job::Mapper>(a: job::Testing<M>, b: u32) -> job::Testing<M> { job::Testing::reducers(a, b) }
fn job_Testing_run<M: job::Mapper>(a: job::Testing<M>) -> job::Result<job::Outcome> { job::Testing::run(a) }
fn job_Testing_traits_0<M: job::Mapper>(it: job::Testing<M>) -> impl Unpin { it }
fn job_Values_traits_0<'a, V>(it: job::Values<'a, V>) -> impl Unpin where V: Unpin { it }
fn job_Values_traits_1<V: job::Data>(it: job::Values<'static, V>) -> impl Iterator<Item = V> { it }
