// Written by generate.py from release 0.2.0. Never edit it: mend what broke it.
#![cfg_attr(rustfmt, rustfmt::skip)]
#![allow(warnings, clippy::all)]
use std::fmt::Debug;
use std::fmt::Display;
use std::hash::Hash;
use std::marker::PhantomData;
use onefold_service as service;
// A pointer, since a reference to a box would pass for one to its content.
fn is<T: ?Sized>(_: *const T) {}
fn sendable<F: Future + Send>(future: F) -> F { future }

use service::export as _;
fn service_Client(_0: u64) -> service::Client { service::Client(_0) }
fn service_Client_traits() where service::Client: Clone + Copy + Debug + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + Unpin {}
fn service_Context_time_ms(a: &service::Context) -> u64 { service::Context::time_ms(a) }
fn service_Context_random(a: &mut service::Context) -> u64 { service::Context::random(a) }
fn service_Context_fill_random(a: &mut service::Context, b: &mut [u8]) { service::Context::fill_random(a, b) }
fn service_Context_respond(a: &mut service::Context, b: service::Client, c: service::Response) { service::Context::respond(a, b, c) }
fn service_Context_send(a: &mut service::Context, b: service::Client, c: impl AsRef<[u8]>) { service::Context::send(a, b, c) }
fn service_Context_close(a: &mut service::Context, b: service::Client) { service::Context::close(a, b) }
fn service_Context_set_timer(a: &mut service::Context, b: u64, c: u64) { service::Context::set_timer(a, b, c) }
fn service_Context_remove_timer(a: &mut service::Context, b: u64) { service::Context::remove_timer(a, b) }
fn service_Context_get(a: &mut service::Context, b: impl AsRef<[u8]>) -> Result<Option<Vec<u8>>, String> { service::Context::get(a, b) }
fn service_Context_put(a: &mut service::Context, b: impl AsRef<[u8]>, c: impl AsRef<[u8]>) -> service::Order { service::Context::put(a, b, c) }
fn service_Context_delete(a: &mut service::Context, b: impl AsRef<[u8]>) -> service::Order { service::Context::delete(a, b) }
fn service_Context_read(a: &mut service::Context, b: &str, c: u64, d: u32) -> Result<Option<Vec<u8>>, String> { service::Context::read(a, b, c, d) }
fn service_Context_write(a: &mut service::Context, b: &str, c: impl AsRef<[u8]>) -> service::Order { service::Context::write(a, b, c) }
fn service_Context_remove(a: &mut service::Context, b: &str) -> service::Order { service::Context::remove(a, b) }
fn service_Context_log(a: &mut service::Context, b: impl Display) { service::Context::log(a, b) }
fn service_Context_traits() where service::Context: Debug + Send + Sync + Unpin {}
fn service_Fields_find<'s>(a: &'s service::Fields<'_>, b: &str) -> Option<&'s str> { service::Fields::find(a, b) }
fn service_Fields_text<'s>(a: &'s service::Fields<'_>, b: &str) -> Result<&'s str, service::Response> { service::Fields::text(a, b) }
fn service_Fields_get<T: std::str::FromStr<Err: Display>>(a: &service::Fields<'_>, b: &str) -> Result<T, service::Response> { service::Fields::get::<T>(a, b) }
fn service_Fields_traits() where service::Fields<'static>: Clone + Debug + Send + Sync + Unpin {}
fn service_LineError_traits() where service::LineError: Clone + Copy + Debug + Display + Eq + PartialEq + Send + Sync + Unpin + std::error::Error {}
const fn service_Lines_up_to(a: usize) -> service::Lines { service::Lines::up_to(a) }
fn service_Lines_feed(a: &mut service::Lines, b: &[u8]) -> Result<Vec<String>, service::LineError> { service::Lines::feed(a, b) }
fn service_Lines_traits() where service::Lines: Clone + Debug + Default + Eq + PartialEq + Send + Sync + Unpin {}
fn service_Order(_0: u64) -> service::Order { service::Order(_0) }
fn service_Order_traits() where service::Order: Clone + Copy + Debug + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + Unpin {}
fn service_Problem(it: PhantomData<service::Problem>) -> PhantomData<Box<dyn std::error::Error>> { it }
const fn service_Request_client<'a>(a: &service::Request<'a>) -> service::Client { service::Request::client(a) }
const fn service_Request_method<'s, 'a>(a: &'s service::Request<'a>) -> &'s str { service::Request::method(a) }
fn service_Request_path<'s, 'a>(a: &'s service::Request<'a>) -> &'s str { service::Request::path(a) }
fn service_Request_segments<'s, 'a>(a: &'s service::Request<'a>) -> Vec<&'s str> { service::Request::segments(a) }
const fn service_Request_query<'s, 'a>(a: &'s service::Request<'a>) -> &'s str { service::Request::query(a) }
fn service_Request_header<'s, 'a>(a: &'s service::Request<'a>, b: &str) -> Option<&'s str> { service::Request::header(a, b) }
const fn service_Request_body<'s, 'a>(a: &'s service::Request<'a>) -> &'s [u8] { service::Request::body(a) }
fn service_Request_fields<'s, 'a>(a: &'s service::Request<'a>) -> Result<service::Fields<'s>, service::Response> { service::Request::fields(a) }
fn service_Request_traits() where service::Request<'static>: Clone + Debug + Send + Sync + Unpin {}
fn service_Response_new(a: &'static str, b: impl Into<Vec<u8>>) -> service::Response { service::Response::new(a, b) }
fn service_Response_text(a: impl Display) -> service::Response { service::Response::text(a) }
fn service_Response_line(a: impl Display) -> service::Response { service::Response::line(a) }
fn service_Response_html(a: impl Into<String>) -> service::Response { service::Response::html(a) }
fn service_Response_refuse(a: u16, b: impl Display) -> service::Response { service::Response::refuse(a, b) }
fn service_Response_later() -> service::Response { service::Response::later() }
fn service_Response_with_status(a: service::Response, b: u16) -> service::Response { service::Response::with_status(a, b) }
fn service_Response_with_header(a: service::Response, b: &str, c: impl Display) -> service::Response { service::Response::with_header(a, b, c) }
const fn service_Response_status(a: &service::Response) -> u16 { service::Response::status(a) }
fn service_Response_header<'s>(a: &'s service::Response, b: &str) -> Option<&'s str> { service::Response::header(a, b) }
fn service_Response_body<'s>(a: &'s service::Response) -> &'s [u8] { service::Response::body(a) }
fn service_Response_as_text<'s>(a: &'s service::Response) -> std::borrow::Cow<'s, str> { service::Response::as_text(a) }
fn service_Response_traits() where service::Response: Clone + Debug + Eq + From<Result<service::Response, service::Response>> + PartialEq + Send + Sync + Unpin {}
fn service_Service<This: service::Service>(it: This) -> impl Default { it }
struct service_Service_impl<This>(This);
impl<This> service::Service for service_Service_impl<This> where Self: Default {
}
struct service_Service_impl_all<This>(This);
impl<This> service::Service for service_Service_impl_all<This> where Self: Default {
    fn start(self: &mut Self, _: &mut service::Context) { loop {} }
    fn request(self: &mut Self, _: &service::Request<'_>, _: &mut service::Context) -> service::Response { loop {} }
    fn opened(self: &mut Self, _: service::Client, _: &mut service::Context) { loop {} }
    fn data(self: &mut Self, _: service::Client, _: &[u8], _: &mut service::Context) { loop {} }
    fn closed(self: &mut Self, _: service::Client, _: &mut service::Context) { loop {} }
    fn timer(self: &mut Self, _: u64, _: &mut service::Context) { loop {} }
    fn done(self: &mut Self, _: service::Order, _: Result<(), &str>, _: &mut service::Context) { loop {} }
    fn save(self: &mut Self, _: &mut service::Context) -> Result<Vec<u8>, service::Problem> { loop {} }
    fn load(self: &mut Self, _: &[u8], _: &mut service::Context) -> Result<(), service::Problem> { loop {} }
}
fn service_Testing<S>(it: service::Testing<S>) { is::<S>(&it.service); }
fn service_Testing_start<S: service::Service>() -> service::Testing<S> { service::Testing::start() }
fn service_Testing_get<S: service::Service>(a: &mut service::Testing<S>, b: &str) -> service::Response { service::Testing::get(a, b) }
fn service_Testing_post<S: service::Service>(a: &mut service::Testing<S>, b: &str, c: &str) -> service::Response { service::Testing::post(a, b, c) }
fn service_Testing_ask<S: service::Service>(a: &mut service::Testing<S>, b: &str, c: &str, d: &[(&str, &str)], e: impl AsRef<[u8]>) -> service::Client { service::Testing::ask(a, b, c, d, e) }
fn service_Testing_answer<S: service::Service>(a: &mut service::Testing<S>, b: service::Client) -> Option<service::Response> { service::Testing::answer(a, b) }
fn service_Testing_open<S: service::Service>(a: &mut service::Testing<S>) -> service::Client { service::Testing::open(a) }
fn service_Testing_send<S: service::Service>(a: &mut service::Testing<S>, b: service::Client, c: impl AsRef<[u8]>) { service::Testing::send(a, b, c) }
fn service_Testing_received<S: service::Service>(a: &mut service::Testing<S>, b: service::Client) -> Vec<u8> { service::Testing::received(a, b) }
fn service_Testing_close<S: service::Service>(a: &mut service::Testing<S>, b: service::Client) { service::Testing::close(a, b) }
fn service_Testing_is_open<S: service::Service>(a: &service::Testing<S>, b: service::Client) -> bool { service::Testing::is_open(a, b) }
fn service_Testing_advance<S: service::Service>(a: &mut service::Testing<S>, b: u64) { service::Testing::advance(a, b) }
fn service_Testing_log<'s, S: service::Service>(a: &'s service::Testing<S>) -> &'s [String] { service::Testing::log(a) }
fn service_Testing_keys<'s, S: service::Service>(a: &'s mut service::Testing<S>) -> &'s mut std::collections::BTreeMap<Vec<u8>, Vec<u8>> { service::Testing::keys(a) }
fn service_Testing_files<'s, S: service::Service>(a: &'s mut service::Testing<S>) -> &'s mut std::collections::BTreeMap<String, Vec<u8>> { service::Testing::files(a) }
fn service_Testing_fail<S: service::Service>(a: &mut service::Testing<S>, b: Option<&str>) { service::Testing::fail(a, b) }
fn service_Testing_upgrade<S: service::Service, T: service::Service>(a: service::Testing<S>) -> service::Testing<T> { service::Testing::upgrade::<T>(a) }
fn service_Testing_traits_0<S>(it: service::Testing<S>) -> impl Send where S: Send { it }
fn service_Testing_traits_1<S>(it: service::Testing<S>) -> impl Sync where S: Sync { it }
fn service_Testing_traits_2<S>(it: service::Testing<S>) -> impl Unpin where S: Unpin { it }
fn service_Testing_traits_3<S: Debug>(it: service::Testing<S>) -> impl Debug { it }
const fn service___is_service<S: service::Service>() { service::__is_service::<S>() }
