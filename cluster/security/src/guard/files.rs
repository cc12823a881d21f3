//! Calls on files, each judged as the actions of S3 that it amounts to.

use std::collections::BTreeMap;

use onefold_authz::Action;
use onefold_cipher::Key;
use onefold_files::methods::*;
use onefold_files::vouchers::Issuer;
use onefold_files::{FilePath, Request, Response, WriteTarget};
use onefold_kv::PutRequest;
use onefold_s3::Scope;
use onefold_transport::{HeldCall, Method, RemoteCode, RemoteError};

use super::{Outcome, Visit, to_remote};
use crate::permit::{Need, s3_action};
use crate::tokens::put_first;

const SECRET_KEY: &str = "security/voucher-secret";

const GET: &str = s3_action(Action::Read);
const PUT: &str = s3_action(Action::Write);
const DELETE: &str = s3_action(Action::Delete);
const LIST: &str = "ListBucket";

fn on<'a>(action: &'static str, path: &'a FilePath) -> Need<'a> {
    if path.is_bucket() || path.is_directory() {
        below(action, path)
    } else {
        (action, path.bucket(), Scope::Key(path.key()))
    }
}

pub(super) fn below<'a>(action: &'static str, path: &'a FilePath) -> Need<'a> {
    (action, path.bucket(), Scope::Below(path.key()))
}

/// Nothing for what no right on buckets allows.
fn needs(request: &Request) -> Option<Vec<Need<'_>>> {
    use Request::*;
    use Scope::{Below, Bucket, Key, Keys};
    Some(match request {
        Usage | SetQuota { .. } => return None,
        ListBuckets => Vec::new(),
        CreateBucket { bucket } => vec![("CreateBucket", bucket, Bucket(""))],
        DeleteBucket { bucket } => vec![("DeleteBucket", bucket, Bucket(""))],
        HeadBucket { bucket } => vec![(LIST, bucket, Bucket(""))],
        List(list) => vec![(LIST, &list.bucket, Bucket(&list.prefix))],
        Splits(list) => vec![(LIST, &list.bucket, Bucket(&list.prefix))],
        ListRemoved { bucket, prefix, .. } => vec![(LIST, bucket, Bucket(prefix))],
        Totals(path) => vec![(LIST, path.bucket(), Bucket(path.key()))],
        Open { bucket, key } | Stat { bucket, key } => vec![(GET, bucket, Key(key))],
        Records { file, .. } | WaitForChange { file, .. } => vec![on(GET, file)],
        Truncate { file, .. } => vec![on(PUT, file)],
        MakeDirectory { bucket, key }
        | CreateUpload { bucket, key, .. }
        | CompleteUpload { bucket, key, .. } => vec![(PUT, bucket, Key(key))],
        AbortUpload { bucket, key, .. } => vec![("AbortMultipartUpload", bucket, Key(key))],
        ListParts { bucket, key, .. } => vec![("ListMultipartUploadParts", bucket, Key(key))],
        ListUploads { bucket, prefix, .. } => {
            vec![("ListBucketMultipartUploads", bucket, Bucket(prefix))]
        }
        Remove { bucket, keys, .. } => vec![(DELETE, bucket, Keys(keys))],
        RemoveSome { bucket, prefix, .. } => vec![(DELETE, bucket, Below(prefix))],
        Copy { from, to, .. } => vec![on(GET, from), on(PUT, to)],
        Rename { from, to, .. } => vec![on(GET, from), on(DELETE, from), on(PUT, to)],
        Snapshot { from, to } => vec![below(GET, from), below(PUT, to)],
        // A file with the folder's name goes, too.
        Replace { from, to } => vec![
            below(GET, from),
            below(DELETE, from),
            below(PUT, to),
            (DELETE, to.bucket(), Below(to.key().trim_end_matches('/'))),
        ],
        Restore { path, to } => vec![
            below(GET, path),
            below(PUT, path),
            (PUT, path.bucket(), Below(to.as_deref().unwrap_or(path.key()))),
        ],
        Exchange(path) => vec![below(PUT, path), below(DELETE, path)],
    })
}

impl Visit<'_> {
    pub(super) async fn files(&self, call: HeldCall) -> Outcome {
        match call.method {
            Call::ID => return self.namespace(call).await,
            OpenWriter::ID => self.allow_writer(&call.request::<OpenWriter>()?.0).await?,
            ResumeWriter::ID => {
                let ResumeCall { target, checkpoint, .. } = call.request::<ResumeWriter>()?;
                self.allow_writer(&target).await?;
                if !self.issuer().await?.accepts(&checkpoint.content.extents, &call.body) {
                    return self.beyond_role("a file that is made of the bytes of others");
                }
            }
            StorePiece::ID => {
                let issuer = self.issuer().await?;
                let vouched = call.amending::<StorePiece>(|answer, body| {
                    if let Ok(Some(advance)) = answer {
                        *body = issuer.issue(&advance.rest.content);
                    }
                });
                return vouched.await;
            }
            // Writers and sessions have random numbers that only their clients know.
            WritePiece::ID | AbortWriter::ID | Settle::ID => {}
            FinishWriter::ID => self.check_headers(&call.request::<FinishWriter>()?.1.headers)?,
            Append::ID => {
                let request = call.request::<Append>()?.request;
                self.check_headers(&request.options.attributes.headers)?;
                self.allow((PUT, &request.bucket, Scope::Key(&request.key))).await?;
            }
            WriteAt::ID => self.allow(on(PUT, &call.request::<WriteAt>()?.file)).await?,
            ReadExtents::ID
                if self.issuer().await?.accepts(&call.request::<ReadExtents>()?, &call.body) => {}
            KeepExtents::ID
                if self.issuer().await?.accepts(&call.request::<KeepExtents>()?, &call.body) => {}
            _ => return self.beyond_role(call.name()),
        }
        call.run().await
    }

    async fn allow_writer(&self, target: &WriteTarget) -> Result<(), RemoteError> {
        let (bucket, key) = match target {
            WriteTarget::File { bucket, key, options }
            | WriteTarget::Record { bucket, key, options, .. } => {
                self.check_headers(&options.attributes.headers)?;
                (bucket, key)
            }
            WriteTarget::Part { bucket, key, .. } => (bucket, key),
        };
        self.allow((PUT, bucket, Scope::Key(key))).await
    }

    async fn namespace(&self, call: HeldCall) -> Outcome {
        let (request, _) = call.request::<Call>()?;
        match &request {
            Request::Usage if self.permit.oversees() => return call.run().await,
            Request::HeadBucket { bucket } if self.permit.files.sees(bucket) => {
                return call.run().await;
            }
            Request::CreateUpload { options, .. } => {
                self.check_headers(&options.attributes.headers)?
            }
            Request::CompleteUpload { options, .. } => self.check_headers(&options.headers)?,
            Request::Copy { options, .. } => {
                options.attributes.iter().try_for_each(|it| self.check_headers(&it.headers))?
            }
            _ => {}
        }
        let Some(needs) = needs(&request) else {
            return self.beyond_role("quotas, or a look at the disks");
        };
        for need in needs {
            self.allow(need).await?;
        }
        if !matches!(request, Request::Open { .. } | Request::ListBuckets) {
            return call.run().await;
        }
        let issuer = self.issuer().await?;
        call.amending::<Call>(|it, body| match &mut it.answer {
            Ok(Response::Opened(_, content)) => *body = issuer.issue(content),
            Ok(Response::Buckets(all)) => all.retain(|it| self.permit.files.sees(&it.name)),
            _ => {}
        })
        .await
    }

    pub(super) async fn allow(&self, need: Need<'_>) -> Result<(), RemoteError> {
        let files = self.node.files.clone();
        self.permit.require_files(&files, self.from, need).await.map_err(to_remote)
    }

    /// Owners, access lists, locks and keys stand in such headers; only the S3 gateway judges them.
    fn check_headers(&self, headers: &BTreeMap<String, String>) -> Result<(), RemoteError> {
        headers
            .keys()
            .find(|name| name.starts_with("x-"))
            .map_or(Ok(()), |name| self.beyond_role(&format!("setting {name:?}")))
    }

    async fn issuer(&self) -> Result<Issuer, RemoteError> {
        let agree = async || {
            let stored =
                put_first(self.node, PutRequest::new(SECRET_KEY, Key::random().reveal())).await?;
            stored.and_then(|it| Key::parse(&it.value)).ok_or_else(|| {
                RemoteError::new(RemoteCode::Internal, "the secret for vouchers is damaged")
            })
        };
        Ok(Issuer::new(self.secret.get_or_try_init(agree).await?, &self.permit.name))
    }
}
