//! Imports of a bucket with versions from another store, which is written to meanwhile and has no faults.

use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use onefold_checker::Guarantee;
use onefold_checker::history::Nanos;
use onefold_local::{S3_ACCESS_KEY, S3_SECRET_KEY, retry_for};
use rand::RngExt;
use tokio::time::{Instant, timeout};

use super::s3_client::S3Client;
use super::site::{Purpose, Site};
use super::{
    Caller, Callers, System, Workload, change_bucket_soon, create_s3_key, payload, s3_key,
};
use crate::cluster::{Node, TIMEOUT};
use crate::findings::Findings;
use crate::program::Program;
use crate::run::{Round, Run};

/// Its name on both sides.
const BUCKET: &str = "imported";
const KEYS: u32 = 12;
/// Files that are stored in the table, and in chunks.
const SIZES_BYTES: [usize; 4] = [16, 2_000, 20_000, 300_000];
const REST_MAX: Duration = Duration::from_millis(400);
/// An import under faults is killed at some moment within this time.
const LIFETIME_MAX: Duration = Duration::from_secs(8);

/// What a client finds under a key. A number is that of the write whose bytes it got, if they are any write's.
#[derive(Debug, PartialEq, Eq)]
enum Seen {
    Version(Option<u64>),
    DeleteMarker,
    Latest(Option<u64>),
}

/// The source, its writer and the importer.
pub struct Imports {
    /// Its node ends when this is dropped.
    _site: Site,
    source: Node,
    /// One item for each import that was begun.
    callers: Callers<()>,
}

impl Imports {
    pub async fn prepare(run: &Run) -> anyhow::Result<Self> {
        create_s3_key(&run.cluster).await?;
        let (site, source) = Site::start(run, Purpose::ImportSource).await?;
        let create_key = || async {
            if source.client.s3_keys().await?.is_empty() {
                source.client.create_s3_key(s3_key(S3_ACCESS_KEY)).await?;
            }
            Ok(())
        };
        retry_for(TIMEOUT, create_key).await?;
        let create_bucket = || async {
            let mut client = S3Client::new(&source, BUCKET);
            client.create_bucket().await?;
            client.set_versioning(true).await
        };
        retry_for(TIMEOUT, create_bucket).await?;
        Ok(Self { _site: site, source, callers: Callers::new() })
    }
}

#[async_trait]
impl Workload for Imports {
    fn system(&self) -> System {
        System::Imports
    }

    fn start(&mut self, run: &Run, round: Round) {
        change_bucket_soon(run, BUCKET);
        let mut client = S3Client::new(&self.source, BUCKET);
        self.callers.spawn(run, round, |mut caller| async move {
            while caller.rest(REST_MAX).await {
                // The judge reads the source, so the outcome does not matter.
                let _ = change(&mut caller, &mut client).await;
            }
            Vec::new()
        });
        let program = run.cluster.program.clone();
        let source = self.source.clone();
        self.callers.spawn(run, round, |mut caller| async move {
            let mut begun = Vec::new();
            while caller.rest(REST_MAX).await {
                let lifetime = LIFETIME_MAX.mul_f64(caller.random.random());
                let _ = timeout(lifetime, import(&program, &source)).await;
                begun.push(());
            }
            begun
        });
    }

    /// An import takes as long as there is data, so it has no bound. The judge asks for one.
    async fn probe(&self, _: &[Node], _: Instant) -> anyhow::Result<()> {
        Ok(())
    }

    async fn judge(&mut self, run: &Run, _: Round, _: &Range<Nanos>) -> anyhow::Result<()> {
        let begun = self.callers.finish().await.len();
        run.report.lock().count(System::Imports, "begun under faults", begun);
        let mut found = Findings::default();
        if let Err(error) = retry_for(TIMEOUT, || import(&run.cluster.program, &self.source)).await
        {
            found.add(Guarantee::Live, || format!("after all faults: {error:#}"));
        } else {
            let target = &run.cluster.members()[0];
            for key in (0..KEYS).map(key_of) {
                let there = retry_for(TIMEOUT, || read(&self.source, &key)).await?;
                let here = retry_for(TIMEOUT, || read(target, &key)).await?;
                found.check(Guarantee::Copied, here == there, || {
                    format!("/{BUCKET}/{key} is {here:?}, and in the source {there:?}")
                });
                run.report.lock().count(System::Imports, "reads compared", there.len());
            }
        }
        run.report.lock().add(System::Imports, found.into_violations());
        // This bounds the data, and the imports of the next round have to remove it too.
        let empty_source = || async {
            let mut client = S3Client::new(&self.source, BUCKET);
            let listed = client.list_versions("").await?;
            client.delete_versions(&listed).await
        };
        retry_for(TIMEOUT, empty_source).await
    }
}

/// No key is the prefix of another.
fn key_of(number: u32) -> String {
    format!("{number}.bin")
}

async fn change(caller: &mut Caller, client: &mut S3Client) -> anyhow::Result<()> {
    let key = key_of(caller.random.random_range(0..KEYS));
    match caller.random.random_range(0..8_u8) {
        0 => client.delete(&key).await,
        1 => {
            let mut listed = client.list_versions(&key).await?;
            listed.retain(|_| caller.random.random_ratio(1, 3));
            client.delete_versions(&listed).await
        }
        _ => {
            let size = SIZES_BYTES[caller.random.random_range(0..SIZES_BYTES.len())];
            client.put(&key, payload::bytes(payload::fresh(size))).await
        }
    }
}

async fn import(program: &Program, source: &Node) -> anyhow::Result<()> {
    let from = format!("s3://{BUCKET}");
    let to = format!("/{BUCKET}");
    let endpoint = format!("--s3-endpoint=http://{}", source.s3.address);
    let words = ["fs", "import", &from, &to, &endpoint, "--force-delete"];
    let key = [("AWS_ACCESS_KEY_ID", S3_ACCESS_KEY), ("AWS_SECRET_ACCESS_KEY", S3_SECRET_KEY)];
    program.run_with(&key, &words).await.map(drop)
}

async fn read(node: &Node, key: &str) -> anyhow::Result<Vec<Seen>> {
    let mut client = S3Client::new(node, BUCKET);
    let mut seen = Vec::new();
    for listed in client.list_versions(key).await? {
        if listed.is_delete_marker {
            seen.push(Seen::DeleteMarker);
        } else {
            seen.push(Seen::Version(payload::of(&client.get_version(&listed).await?)));
        }
    }
    seen.extend(client.get(key).await?.map(|content| Seen::Latest(payload::of(&content))));
    Ok(seen)
}
