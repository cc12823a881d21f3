//! Another cluster that has taken a port of this run while no node listened there. Its answers break every promise,
//! and say nothing about the cluster under torture.

use std::sync::OnceLock;

use tokio_util::sync::CancellationToken;

/// The first sign of another cluster, which ends the run without a verdict.
#[derive(Default)]
pub struct ForeignCluster {
    /// The id in its answer, and the one that was expected.
    ids: OnceLock<(u64, u64)>,
    seen: CancellationToken,
}

impl ForeignCluster {
    /// Compares the id of the cluster in an answer with the one that this run's nodes give.
    pub fn check(&self, found: u64, expected: u64) {
        if found != expected {
            self.ids.get_or_init(|| (found, expected));
            self.seen.cancel();
        }
    }

    /// Waits until another cluster has answered, and says so.
    pub async fn seen(&self) -> anyhow::Error {
        self.seen.cancelled().await;
        let (found, expected) = self.ids.get().expect("the ids are set first");
        anyhow::anyhow!(
            "another cluster has answered at a port of this run (id {found:x}, not {expected:x}), so \
             nothing can be judged; stop that cluster, or give another --base-port"
        )
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn only_another_id_ends_the_run() {
        let foreign = ForeignCluster::default();
        foreign.check(0xa, 0xa);
        assert!(foreign.seen().now_or_never().is_none());
        foreign.check(0xb, 0xa);
        foreign.check(0xc, 0xa);
        let said = foreign.seen().now_or_never().unwrap().to_string();
        assert!(said.contains("id b, not a"), "{said}");
    }
}
