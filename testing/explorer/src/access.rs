//! The ways of a client into one node: the Rust client, S3 and the etcd API.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use hyper::{Request, Response, StatusCode};
use onefold_client::files::{CreateOptions, FilesError, FinishOptions};
use onefold_client::kv::{DeleteRangeRequest, PutRequest, RangeRequest};
use onefold_client::{Client, Login};
use onefold_etcd::proto::etcdserverpb as etcd;
use onefold_etcd::proto::etcdserverpb::kv_client::KvClient;
use onefold_tls::{Connector, Protocol};
use onefold_torture::http::{Connection, Endpoint};
use rusty_s3::actions::{CreateBucket, DeleteObject, GetObject, PutObject};
use rusty_s3::{Bucket, Credentials, S3Action, UrlStyle};
use tokio::time::timeout;

use crate::ledger::Name;
use crate::node::{Node, Port};

/// The keyspace that every cluster has.
pub(crate) const DEFAULT_KEYSPACE: &str = "default";

/// The access key of the load. Every access key of a run has the secret [`SECRET_KEY`].
pub(crate) const ACCESS_KEY: &str = "explorer";
pub(crate) const SECRET_KEY: &str = "explorer-secret";

pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
const SIGNATURE_LIFETIME: Duration = Duration::from_hours(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Api {
    Native,
    /// S3 for files, and etcd's API for the keys of the default keyspace.
    Gateway,
}

#[derive(Clone)]
pub(crate) struct Access {
    pub(crate) client: Client,
    s3: Endpoint,
    etcd: Endpoint,
}

impl Access {
    pub(crate) fn to(node: &Node, login: Option<&Login>) -> anyhow::Result<Self> {
        let mut client = Client::new(vec![node.address(Port::Peer)])?;
        let mut s3 = Endpoint::plain(node.address(Port::S3));
        let mut etcd = Endpoint::plain(node.address(Port::Etcd));
        if let Some(login) = login {
            client = client.with_login(login)?;
            s3.tls = Some(Connector::new(Protocol::Web, &login.keys)?);
            etcd.tls = Some(Connector::new(Protocol::Grpc, &login.keys)?);
        }
        Ok(Self { client, s3, etcd })
    }

    /// Puts the bytes, or without them deletes the name.
    pub(crate) async fn write(
        &self,
        api: Api,
        name: &Name,
        bytes: Option<Bytes>,
    ) -> anyhow::Result<()> {
        let writing = async {
            match (name, api) {
                (Name::Key { keyspace: DEFAULT_KEYSPACE, key }, Api::Gateway) => {
                    self.write_by_etcd(key, bytes).await
                }
                (Name::Key { keyspace, key }, _) => self.write_key(keyspace, key, bytes).await,
                (Name::File { bucket, key }, Api::Gateway) => {
                    self.write_by_s3(bucket, key, bytes).await
                }
                (Name::File { bucket, key }, Api::Native) => {
                    self.write_file(bucket, key, bytes).await
                }
            }
        };
        timeout(ANSWER_TIMEOUT, writing).await.context("no answer in time")?
    }

    pub(crate) async fn read(&self, api: Api, name: &Name) -> anyhow::Result<Option<Bytes>> {
        let reading = async {
            match (name, api) {
                (Name::Key { keyspace: DEFAULT_KEYSPACE, key }, Api::Gateway) => {
                    self.read_by_etcd(key).await
                }
                (Name::Key { keyspace, key }, _) => self.read_key(keyspace, key).await,
                (Name::File { bucket, key }, Api::Gateway) => {
                    self.read_by_s3(ACCESS_KEY, bucket, key).await
                }
                (Name::File { bucket, key }, Api::Native) => self.read_file(bucket, key).await,
            }
        };
        timeout(ANSWER_TIMEOUT, reading).await.context("no answer in time")?
    }

    async fn write_key(
        &self,
        keyspace: &str,
        key: &str,
        bytes: Option<Bytes>,
    ) -> anyhow::Result<()> {
        let kv = self.client.keyspace(keyspace).await?;
        match bytes {
            Some(bytes) => drop(kv.put(PutRequest::new(key.to_owned(), bytes)).await?),
            None => drop(kv.delete_range(DeleteRangeRequest::key(key.to_owned())).await?),
        }
        Ok(())
    }

    async fn read_key(&self, keyspace: &str, key: &str) -> anyhow::Result<Option<Bytes>> {
        let kv = self.client.keyspace(keyspace).await?;
        let found = kv.range(RangeRequest::key(key.to_owned())).await?;
        Ok(found.kvs.first().map(|record| record.value.clone()))
    }

    async fn write_by_etcd(&self, key: &str, bytes: Option<Bytes>) -> anyhow::Result<()> {
        let mut kv = KvClient::new(self.etcd.channel().await?);
        let key = key.to_owned().into();
        match bytes {
            Some(value) => {
                drop(kv.put(etcd::PutRequest { key, value, ..Default::default() }).await?)
            }
            None => {
                drop(kv.delete_range(etcd::DeleteRangeRequest { key, ..Default::default() }).await?)
            }
        }
        Ok(())
    }

    async fn read_by_etcd(&self, key: &str) -> anyhow::Result<Option<Bytes>> {
        let mut kv = KvClient::new(self.etcd.channel().await?);
        let request = etcd::RangeRequest { key: key.to_owned().into(), ..Default::default() };
        let found = kv.range(request).await?.into_inner();
        Ok(found.kvs.first().map(|record| record.value.clone()))
    }

    async fn write_file(
        &self,
        bucket: &str,
        key: &str,
        bytes: Option<Bytes>,
    ) -> anyhow::Result<()> {
        let files = self.client.files();
        let Some(bytes) = bytes else {
            files.remove(bucket, key).await?;
            return Ok(());
        };
        let mut file = files.create(bucket, key, CreateOptions::default()).await?;
        file.write(bytes).await?;
        file.finish(FinishOptions::default()).await?;
        Ok(())
    }

    pub(crate) async fn read_file(&self, bucket: &str, key: &str) -> anyhow::Result<Option<Bytes>> {
        match self.client.files().open(bucket, key).await {
            Ok(file) => Ok(Some(file.read_bytes(0..u64::MAX).await?)),
            Err(FilesError::NoSuchKey { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    async fn write_by_s3(
        &self,
        bucket: &str,
        key: &str,
        bytes: Option<Bytes>,
    ) -> anyhow::Result<()> {
        let bucket = self.bucket(bucket)?;
        let credentials = Credentials::new(ACCESS_KEY, SECRET_KEY);
        let answer = match bytes {
            Some(bytes) => {
                self.send(PutObject::new(&bucket, Some(&credentials), key), bytes).await?
            }
            None => {
                self.send(DeleteObject::new(&bucket, Some(&credentials), key), Bytes::new()).await?
            }
        };
        require_success(&answer)
    }

    pub(crate) async fn read_by_s3(
        &self,
        access_key: &str,
        bucket: &str,
        key: &str,
    ) -> anyhow::Result<Option<Bytes>> {
        let bucket = self.bucket(bucket)?;
        let credentials = Credentials::new(access_key, SECRET_KEY);
        let answer =
            self.send(GetObject::new(&bucket, Some(&credentials), key), Bytes::new()).await?;
        if answer.status() == StatusCode::OK {
            return Ok(Some(answer.into_body()));
        }
        let said = String::from_utf8_lossy(answer.body());
        if !said.contains("<Code>NoSuchKey<") {
            bail!("S3 answers {said}");
        }
        Ok(None)
    }

    pub(crate) async fn delete_version(
        &self,
        bucket: &str,
        key: &str,
        version: &str,
    ) -> anyhow::Result<()> {
        let bucket = self.bucket(bucket)?;
        let credentials = Credentials::new(ACCESS_KEY, SECRET_KEY);
        let mut action = DeleteObject::new(&bucket, Some(&credentials), key);
        action.query_mut().insert("versionId", version.to_owned());
        require_success(&self.send(action, Bytes::new()).await?)
    }

    /// Puts a setting of a bucket, such as `versioning`.
    pub(crate) async fn configure(
        &self,
        bucket: &str,
        setting: &str,
        xml: &str,
    ) -> anyhow::Result<()> {
        let bucket = self.bucket(bucket)?;
        let credentials = Credentials::new(ACCESS_KEY, SECRET_KEY);
        let mut action = CreateBucket::new(&bucket, &credentials);
        action.query_mut().insert(setting.to_owned(), "");
        let answer = self.send(action, xml.to_owned().into()).await?;
        require_success(&answer)
    }

    fn bucket(&self, name: &str) -> anyhow::Result<Bucket> {
        let url = format!("http://{}", self.s3.address).parse()?;
        Ok(Bucket::new(url, UrlStyle::Path, name.to_owned(), "us-east-1")?)
    }

    /// The page of metrics at the node's HTTP port.
    pub(crate) async fn read_metrics(&self, number: u16) -> anyhow::Result<String> {
        let port = self.web_port(number);
        let request = Request::get("/metrics");
        let answer =
            Connection::default().send(&port, request, Bytes::new(), ANSWER_TIMEOUT).await?;
        Ok(String::from_utf8(answer.into_body().into())?)
    }

    /// Another port of the node that is encrypted as the one for S3 is.
    pub(crate) fn web_port(&self, number: u16) -> Endpoint {
        let mut port = self.s3.clone();
        port.address = format!("127.0.0.1:{number}");
        port
    }

    async fn send<'a, A: S3Action<'a>>(
        &self,
        action: A,
        body: Bytes,
    ) -> anyhow::Result<Response<Bytes>> {
        let url = action.sign(SIGNATURE_LIFETIME);
        let target = format!("{}?{}", url.path(), url.query().unwrap_or_default());
        let request = Request::builder().method(A::METHOD.to_str()).uri(target);
        Connection::default().send(&self.s3, request, body, ANSWER_TIMEOUT).await
    }
}

fn require_success(answer: &Response<Bytes>) -> anyhow::Result<()> {
    ensure!(answer.status().is_success(), "S3 answers {}", String::from_utf8_lossy(answer.body()));
    Ok(())
}
