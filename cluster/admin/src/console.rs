//! Getting from a command line into the console.

use onefold_transport::methods;
use serde::{Deserialize, Serialize};

methods! {
    /// Makes a link with which a browser signs in once, as the caller. It needs no majority.
    460 pub OpenConsole "console.link" () => ConsoleLink, Discover on Cluster;
}

/// A way into the console. It is a secret until it is used.
#[derive(Clone, Serialize, Deserialize)]
pub struct ConsoleLink {
    /// At the HTTP port of the node that made it. What follows its `#` works at every node.
    pub url: String,
    /// Whom it signs in.
    pub user: String,
    /// Seconds for which it is good.
    pub valid_s: u64,
}
