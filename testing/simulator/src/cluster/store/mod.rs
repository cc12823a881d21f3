//! Groups whose clients use the whole of the key-value store.
//!
//! | part | what it may do |
//! | --- | --- |
//! | [clients](super::store_clients) | put, delete, transactions within transactions, read the past and the present, compact, grant, renew and revoke leases; with a session or without |
//! | [watchers](super::store_watch) | watch from now or from the past, over any replica, and go on over another |
//! | [the leader](super::store_leader) | what a leader does by itself: announce, end and note leases, sweep, keep within bounds |
//! | [`convert`] | requests and answers in the words of the checkers |
//! | [`record`] | what clients and watchers saw, and what the log made of it, for `onefold-checker` |
//!
//! The store, the hub of its watchers and the lease table are the real ones; who
//! waits for what is modelled. The first three act on the world, so they stand beside it; nothing in this folder knows it.

pub(super) mod convert;
pub(super) mod observer;
pub(super) mod plan;
pub(super) mod record;
