//! `onefold kv mirror`: keeps keys the same as those of a running etcd.

use std::sync::Arc;

use clap::Args;
use onefold_kv::Kv;
use onefold_mirror::{Copied, Error, Mirror};

use crate::kv::etcd::endpoint::TlsArgs;
use crate::observer::Terminal;

/// What is mirrored.
#[derive(Args)]
pub struct MirrorArgs {
    /// The etcd's client addresses, separated by commas.
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',', required = true)]
    from: Vec<String>,
    /// Only keys that begin so.
    #[arg(long, default_value = "")]
    prefix: String,
    /// What stands in the place of the prefix in the target; the same prefix unless given.
    #[arg(long)]
    dest_prefix: Option<String>,
    /// Copy once and end.
    #[arg(long)]
    once: bool,
    /// The key in the target that stores the mirror's position.
    #[arg(long, value_name = "KEY")]
    cursor_key: Option<String>,
    /// The user at the source, where users are asked for.
    #[arg(long, value_name = "NAME:PASSWORD", env = "ONEFOLD_ETCD_USER", hide_env_values = true)]
    user: Option<String>,
    #[command(flatten)]
    tls: TlsArgs,
}

/// Mirrors until Ctrl-C, or once.
pub async fn run(kv: &Arc<dyn Kv>, arguments: MirrorArgs) -> anyhow::Result<()> {
    let dest_prefix = arguments.dest_prefix.unwrap_or(arguments.prefix.clone());
    let cursor_key =
        arguments.cursor_key.unwrap_or_else(|| format!("onefold.mirror/{dest_prefix}"));
    let mirror = Mirror {
        addresses: &arguments.from,
        tls: arguments.tls.files(),
        user: arguments.user.as_deref(),
        prefix: arguments.prefix.into(),
        dest_prefix: dest_prefix.into(),
        cursor_key: cursor_key.into(),
        is_once: arguments.once,
        observer: &Terminal::default(),
        on_copied: &print_copy,
    };
    let outcome = tokio::select! {
        outcome = mirror.run(kv.clone()) => outcome,
        _ = tokio::signal::ctrl_c() => Ok(()),
    };
    match outcome {
        // The diagnosis of a missing majority looks for this type.
        Err(Error::Cluster(error)) => Err(error.into()),
        outcome => Ok(outcome?),
    }
}

fn print_copy(Copied { revision, keys, written, deleted }: &Copied) {
    println!("copied {keys} keys at revision {revision}: {written} written, {deleted} deleted");
}
