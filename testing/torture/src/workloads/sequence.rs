//! Writes that follow each other, in a bucket and a keyspace, by which a copy of the cluster is judged.
//!
//! Step `n` puts the object `n` and then the key `n`, each until it is acknowledged. So a copy of one
//! moment has the objects from 1 without a gap, and as many keys or one less.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use onefold_client::kv::{DeleteRangeRequest, PutRequest, RangeRequest};
use onefold_files::Removal;
use onefold_local::retry_for;
use tokio::time::timeout;

use super::s3_client::S3Client;
use super::{Caller, create_bucket, create_keyspace, create_s3_key, payload};
use crate::cluster::{Cluster, Node, TIMEOUT};

const REST_MAX: Duration = Duration::from_millis(500);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// In turn an object lies in the namespace's record and in a chunk.
const OBJECT_BYTES: [usize; 2] = [200, 20_000];

/// The steps of one round. Clones share their progress.
#[derive(Clone)]
pub struct Sequence {
    /// Of both the bucket and the keyspace.
    name: &'static str,
    /// Of both objects and keys.
    prefix: String,
    acknowledged: Arc<AtomicU64>,
}

/// The numbers of the steps that a copy has.
#[derive(Debug, Default)]
pub struct Held {
    pub objects: Vec<u64>,
    pub keys: Vec<u64>,
}

impl Sequence {
    /// Creates the bucket and the keyspace of this name.
    pub async fn prepare(cluster: &Cluster, name: &str) -> anyhow::Result<()> {
        create_s3_key(cluster).await?;
        create_bucket(cluster, name).await?;
        create_keyspace(cluster, name, None).await
    }

    pub fn new(name: &'static str, round: u64) -> Self {
        Self { name, prefix: format!("round-{round}/"), acknowledged: Arc::default() }
    }

    /// How many steps have ended.
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::SeqCst)
    }

    /// Goes on from a copy that lacks the last steps. No client may be writing.
    pub fn go_back_to(&self, held: &Held) {
        self.acknowledged.store(held.keys.len() as u64, Ordering::SeqCst);
    }

    /// Does steps until the round ends. The last one may be left half done.
    pub async fn write(self, mut caller: Caller) {
        let mut has_object = false;
        while caller.rest(REST_MAX).await {
            let node = caller.any_node();
            let node = &caller.nodes[node];
            let number = self.acknowledged() + 1;
            let key = format!("{}{number:08}", self.prefix);
            if !has_object {
                let content = payload::bytes(content_of(number));
                has_object = S3Client::new(node, self.name).put(&key, content).await.is_ok();
            }
            let put = async {
                let keyspace = node.client.keyspace(self.name).await?;
                anyhow::Ok(keyspace.put(PutRequest::new(key, "")).await?)
            };
            if has_object && matches!(timeout(ANSWER_TIMEOUT, put).await, Ok(Ok(_))) {
                self.acknowledged.store(number, Ordering::SeqCst);
                has_object = false;
            }
        }
    }

    /// Lists the steps in the bucket and the keyspace that are called `name` at this node.
    pub async fn list(&self, node: &Node, name: &str) -> anyhow::Result<Held> {
        let number = |key: &[u8]| {
            let text = String::from_utf8_lossy(key);
            let number = text.strip_prefix(&self.prefix).and_then(|rest| rest.parse().ok());
            number.with_context(|| format!("nobody wrote {text}"))
        };
        let objects = S3Client::new(node, name).list(&self.prefix).await?;
        let keyspace = node.client.keyspace(name).await?;
        let records = keyspace.range(RangeRequest::prefix(self.prefix.clone())).await?.kvs;
        Ok(Held {
            objects: objects.iter().map(|key| number(key.as_bytes())).collect::<Result<_, _>>()?,
            keys: records.iter().map(|record| number(&record.key)).collect::<Result<_, _>>()?,
        })
    }

    /// Fails unless each of these objects has its bytes in the bucket `name`.
    pub async fn compare(&self, node: &Node, name: &str, objects: &[u64]) -> anyhow::Result<()> {
        let mut s3 = S3Client::new(node, name);
        for &number in objects {
            let content = s3.get(&format!("{}{number:08}", self.prefix)).await?;
            let is_right = content == Some(payload::bytes(content_of(number)));
            ensure!(is_right, "object {number} does not have the bytes that were written");
        }
        Ok(())
    }

    /// Deletes the steps from the cluster.
    pub async fn remove(&self, cluster: &Cluster) -> anyhow::Result<()> {
        let remove = || async {
            cluster.client.files().remove_tree(self.name, &self.prefix, Removal::Final).await?;
            let keyspace = cluster.client.keyspace(self.name).await?;
            keyspace.delete_range(DeleteRangeRequest::prefix(self.prefix.clone())).await?;
            Ok(())
        };
        retry_for(TIMEOUT, remove).await
    }
}

fn content_of(number: u64) -> u64 {
    payload::numbered(number, OBJECT_BYTES[number as usize % OBJECT_BYTES.len()])
}

impl Held {
    /// Fails unless this is how the cluster was at one moment, after so many steps or more.
    pub fn check(&self, steps_min: u64) -> anyhow::Result<()> {
        for (kind, numbers) in [("object", &self.objects), ("key", &self.keys)] {
            let gap = (1..).zip(numbers).find(|(expected, number)| expected != *number);
            if let Some((missing, later)) = gap {
                anyhow::bail!("it has {kind} {later}, and lacks {kind} {missing}");
            }
        }
        let objects = self.objects.len() as u64;
        let keys = self.keys.len() as u64;
        ensure!(keys >= steps_min, "it has {keys} of {steps_min} keys that were acknowledged");
        ensure!(
            (keys..=keys + 1).contains(&objects),
            "the cluster never had {objects} objects together with {keys} keys"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_right(objects: &[u64], keys: &[u64], steps_min: u64) -> bool {
        Held { objects: objects.to_vec(), keys: keys.to_vec() }.check(steps_min).is_ok()
    }

    #[test]
    fn a_copy_is_of_one_moment_and_not_too_old() {
        assert!(is_right(&[], &[], 0));
        assert!(is_right(&[1, 2], &[1, 2], 2));
        assert!(is_right(&[1, 2, 3], &[1, 2], 1));
        assert!(!is_right(&[1, 2, 3], &[1, 2], 3), "too old");
        assert!(!is_right(&[1, 3], &[1, 2], 0), "a gap");
        assert!(!is_right(&[1], &[1, 2], 0), "files behind keys");
        assert!(!is_right(&[1, 2, 3], &[1], 0), "keys behind files");
    }
}
