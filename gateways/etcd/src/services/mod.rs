//! The services of calls with one answer, and the two simple streams.
//!
//! Each implements the generated trait for the [`Gateway`](crate::gateway::Gateway).

mod auth;
mod cluster;
mod health;
mod kv;
mod lease;
mod maintenance;
mod range_stream;
mod snapshot;

pub(crate) use auth::{
    permission_from_proto, permission_to_proto, role_grant_permission, user_add,
    user_change_password,
};
