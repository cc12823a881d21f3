//! Calls on files, each decided as the actions of S3 that it amounts to.

use std::collections::BTreeMap;

use onefold_authz::Action::{Delete, Read, Write};
use onefold_authz::{Action, Actor, Resource, s3};
use onefold_files::attributes::{CopySource, Field, Operation, Setter, Value};
use onefold_files::methods::*;
use onefold_files::vouchers::Issuer;
use onefold_files::{Attributes, FilePath, FileSystem, FilesError, Request, Response, WriteTarget};
use onefold_records::schema;
use onefold_transport::{EncodedAnswer, Method, PendingCall, RemoteCode, RemoteError};

use super::withheld::Withheld;
use super::{Answer, UserCall};
use crate::authorizer::BucketRules;
use crate::{secrets, to_remote};

/// One thing that a request has to be allowed.
#[derive(Clone, Copy)]
pub(super) enum Needed<'a> {
    /// An action on a file, or on all below a prefix.
    One(Action, Resource<'a>),
    /// An action on a bucket, with the prefix that a listing of it has.
    OnBucket(s3::Action, &'a str, &'a str),
    /// Deleting these keys of a bucket.
    DeleteEach(&'a str, &'a [String]),
}

impl<'a> Needed<'a> {
    fn bucket(self) -> Option<&'a str> {
        match self {
            Self::One(_, Resource::File { bucket, .. } | Resource::Files { bucket, .. })
            | Self::OnBucket(_, bucket, _)
            | Self::DeleteEach(bucket, _) => Some(bucket),
            Self::One(..) => None,
        }
    }
}

fn at(path: &FilePath) -> Resource<'_> {
    if path.is_bucket() || path.is_directory() {
        below(path)
    } else {
        file(path.bucket(), path.key())
    }
}

pub(super) fn below(path: &FilePath) -> Resource<'_> {
    files(path.bucket(), path.key())
}

fn file<'a>(bucket: &'a str, key: &'a str) -> Resource<'a> {
    Resource::File { bucket, key }
}

fn files<'a>(bucket: &'a str, prefix: &'a str) -> Resource<'a> {
    Resource::Files { bucket, prefix }
}

/// What a request on the namespace needs; none for what no right on buckets allows.
fn needs(request: &Request) -> Option<Vec<Needed<'_>>> {
    use Needed::{DeleteEach, OnBucket, One};
    use Request::*;
    const LIST: s3::Action = s3::Action::LIST_BUCKET;
    Some(match request {
        Usage | SetQuota { .. } => return None,
        ListBuckets => Vec::new(),
        CreateBucket { bucket } => vec![OnBucket(s3::Action::CREATE_BUCKET, bucket, "")],
        DeleteBucket { bucket } => vec![OnBucket(s3::Action::DELETE_BUCKET, bucket, "")],
        HeadBucket { bucket } => vec![OnBucket(LIST, bucket, "")],
        List(list) => vec![OnBucket(LIST, &list.bucket, &list.prefix)],
        Splits(list) => vec![OnBucket(LIST, &list.bucket, &list.prefix)],
        ListRemoved { bucket, prefix, .. } => vec![OnBucket(LIST, bucket, prefix)],
        Totals(path) => vec![OnBucket(LIST, path.bucket(), path.key())],
        Open { bucket, key } | Stat { bucket, key } => vec![One(Read, file(bucket, key))],
        Records { file, .. } | WaitForChange { file, .. } => vec![One(Read, at(file))],
        Truncate { file, .. } => vec![One(Write, at(file))],
        MakeDirectory { bucket, key }
        | CreateUpload { bucket, key, .. }
        | CompleteUpload { bucket, key, .. } => vec![One(Write, file(bucket, key))],
        AbortUpload { bucket, key, .. } => {
            vec![One(Action::S3(s3::Action::ABORT_UPLOAD), file(bucket, key))]
        }
        ListParts { bucket, key, .. } => {
            vec![One(Action::S3(s3::Action::LIST_PARTS), file(bucket, key))]
        }
        ListUploads { bucket, prefix, .. } => {
            vec![OnBucket(s3::Action::LIST_UPLOADS, bucket, prefix)]
        }
        Remove { bucket, keys, .. } => vec![DeleteEach(bucket, keys)],
        RemoveSome { bucket, prefix, .. } => vec![One(Delete, files(bucket, prefix))],
        Copy { from, to, .. } => vec![One(Read, at(from)), One(Write, at(to))],
        Rename { from, to, .. } => {
            vec![One(Read, at(from)), One(Delete, at(from)), One(Write, at(to))]
        }
        Snapshot { from, to } => vec![One(Read, below(from)), One(Write, below(to))],
        // A file with the folder's name goes, too.
        Replace { from, to } => vec![
            One(Read, below(from)),
            One(Delete, below(from)),
            One(Write, below(to)),
            One(Delete, files(to.bucket(), to.key().trim_end_matches('/'))),
        ],
        Restore { path, to } => vec![
            One(Read, below(path)),
            One(Write, below(path)),
            One(Write, files(path.bucket(), to.as_deref().unwrap_or(path.key()))),
        ],
        Exchange(path) => vec![One(Write, below(path)), One(Delete, below(path))],
    })
}

/// The source and the target of a request that takes the fields of files to another place.
fn ends_of(request: &Request) -> Option<(&FilePath, &FilePath)> {
    use Request::{Copy, Rename, Replace, Snapshot};
    if let Copy { from, to, .. }
    | Rename { from, to, .. }
    | Snapshot { from, to }
    | Replace { from, to } = request
    {
        return (from != to).then_some((from, to));
    }
    None
}

/// Whether a name from `ListUnavailable` has a version behind its path.
fn names_older_version(name: &str) -> bool {
    name.ends_with(')') && name.contains(" (version ")
}

impl UserCall<'_> {
    pub(super) async fn on_files(&self, mut call: PendingCall) -> Answer {
        match call.method {
            Call::ID => return self.on_namespace(call.request::<Call>()?.0, call).await,
            Share::ID => return self.on_namespace(call.request::<Share>()?.0, call).await,
            ReadChanges::ID => return self.on_changes(call).await,
            OpenWriter::ID => self.require_target(&call.request::<OpenWriter>()?.0).await?,
            ListUnavailable::ID => {
                let (bucket, _) = call.request::<ListUnavailable>()?;
                self.require_files(Needed::OnBucket(s3::Action::LIST_BUCKET, &bucket, "")).await?;
                if !self.may_list_versions(&bucket, "").await? {
                    let latest = call.run_and_amend::<ListUnavailable>(|answer, _| {
                        if let Ok(page) = answer {
                            page.paths.retain(|name| !names_older_version(name));
                        }
                    });
                    return latest.await;
                }
            }
            CheckFiles::ID => {
                let mut request = call.request::<CheckFiles>()?;
                let path = &request.path;
                let listing = Needed::OnBucket(s3::Action::LIST_BUCKET, path.bucket(), path.key());
                self.require_files(listing).await?;
                if request.reads_bytes {
                    self.require_files(Needed::One(Read, at(path))).await?;
                }
                request.is_latest_only |=
                    !self.may_list_versions(path.bucket(), path.key()).await?;
                call.replace::<CheckFiles>(&request);
            }
            GetStorage::ID => {
                let bucket = call.request::<GetStorage>()?;
                self.require_files(Needed::OnBucket(s3::Action::LIST_BUCKET, &bucket, "")).await?;
            }
            ListFolderQuotas::ID => {
                let folder = call.request::<ListFolderQuotas>()?;
                let listing =
                    Needed::OnBucket(s3::Action::LIST_BUCKET, folder.bucket(), folder.key());
                self.require_files(listing).await?;
            }
            ListRemovedBuckets::ID => {
                let visible = call.run_and_amend::<ListRemovedBuckets>(|answer, _| {
                    if let Ok(buckets) = answer {
                        buckets.retain(|bucket| self.sees(Resource::Bucket(&bucket.name)));
                    }
                });
                return visible.await;
            }
            UndeleteBucket::ID => {
                let bucket = call.request::<UndeleteBucket>()?;
                for action in [s3::Action::CREATE_BUCKET, s3::Action::DELETE_BUCKET] {
                    self.require_files(Needed::OnBucket(action, &bucket, "")).await?;
                }
            }
            PurgeBucket::ID => {
                let bucket = call.request::<PurgeBucket>()?;
                self.require_files(Needed::OnBucket(s3::Action::DELETE_BUCKET, &bucket, ""))
                    .await?;
            }
            RemoveUnchanged::ID => {
                let (path, _) = call.request::<RemoveUnchanged>()?;
                self.require_files(Needed::One(Delete, file(path.bucket(), path.key()))).await?;
            }
            CanShare::ID => {
                let (from, to) = call.request::<CanShare>()?;
                self.require_files(Needed::One(Read, below(&from))).await?;
                self.require_files(Needed::One(Write, below(&to))).await?;
            }
            ResumeWriter::ID => {
                let ResumeCall { target, checkpoint, .. } = call.request::<ResumeWriter>()?;
                self.require_target(&target).await?;
                if !self.issuer().await?.accepts(&checkpoint.content.extents, &call.body) {
                    self.require_admin("a file that is made of the bytes of others")?;
                }
            }
            StorePiece::ID => {
                let issuer = self.issuer().await?;
                let with_tokens = call.run_and_amend::<StorePiece>(|answer, body| {
                    if let Ok(Some(advance)) = answer {
                        *body = issuer.issue(&advance.rest.content);
                    }
                });
                return with_tokens.await;
            }
            // Writers and sessions have random numbers that only their clients know, and that they got by a decision.
            WritePiece::ID | AbortWriter::ID | Settle::ID => {}
            FinishWriter::ID => self.check_headers(&call.request::<FinishWriter>()?.1.headers)?,
            Append::ID => {
                let request = call.request::<Append>()?.request;
                self.check_headers(&request.options.attributes.headers)?;
                self.require_files(Needed::One(self.action, file(&request.bucket, &request.key)))
                    .await?;
            }
            WriteAt::ID => {
                self.require_files(Needed::One(self.action, at(&call.request::<WriteAt>()?.file)))
                    .await?
            }
            // Opening a file was decided, and gave the capability tokens for its extents.
            ReadExtents::ID
                if self.issuer().await?.accepts(&call.request::<ReadExtents>()?, &call.body) => {}
            KeepExtents::ID
                if self.issuer().await?.accepts(&call.request::<KeepExtents>()?, &call.body) => {}
            ReadAtHolder::ID
                if self.issuer().await?.accepts(&call.request::<ReadAtHolder>()?.1, &call.body) => {
            }
            LocateChunk::ID
                if self.issuer().await?.accepts(&[call.request::<LocateChunk>()?], &call.body) => {}
            _ => return self.on_everything(call).await,
        }
        call.run().await
    }

    async fn may_list_versions(&self, bucket: &str, prefix: &str) -> Result<bool, RemoteError> {
        let action = s3::Action::named("ListBucketVersions").expect("S3 has that action");
        self.may(action, bucket, prefix).await
    }

    async fn may(
        &self,
        action: s3::Action,
        bucket: &str,
        prefix: &str,
    ) -> Result<bool, RemoteError> {
        match self.require_files(Needed::OnBucket(action, bucket, prefix)).await {
            Err(error) if error.code == RemoteCode::Denied => Ok(false),
            decision => decision.map(|()| true),
        }
    }

    /// The call waits, so it is decided again before it tells what has happened meanwhile.
    async fn on_changes(&self, call: PendingCall) -> Answer {
        let request = call.request::<ReadChanges>()?;
        let listing = Needed::OnBucket(s3::Action::LIST_BUCKET, &request.bucket, &request.prefix);
        self.require_files(listing).await?;
        let answer = call.run().await?;
        let Some(user) = self.control.security.authorizer.permissions_of(self.context) else {
            return Err(RemoteError::new(
                RemoteCode::Denied,
                "the login was revoked; log in again",
            ));
        };
        let later = UserCall { user: &user, ..*self };
        later.require_files(listing).await?;
        let sees_versions = later.may_list_versions(&request.bucket, &request.prefix).await?;
        let sees_requesters =
            later.may(onefold_s3::action_to_see_requesters(), &request.bucket, "").await?;
        let mut response = answer.response::<ReadChanges>()?;
        if let Ok(page) = &mut response {
            if !sees_versions {
                onefold_s3::hide_versions(&mut page.changes);
            }
            if !sees_requesters {
                onefold_s3::hide_requesters(&mut page.changes);
            }
        }
        EncodedAnswer::new::<ReadChanges>(&response)
    }

    async fn require_target(&self, target: &WriteTarget) -> Result<(), RemoteError> {
        let (bucket, key) = match target {
            WriteTarget::File { bucket, key, options } => {
                self.check_put(&options.attributes).await?;
                (bucket, key)
            }
            WriteTarget::Record { bucket, key, options, .. } => {
                self.check_headers(&options.attributes.headers)?;
                (bucket, key)
            }
            WriteTarget::Part { bucket, key, .. } => (bucket, key),
        };
        self.require_files(Needed::One(self.action, file(bucket, key))).await
    }

    async fn on_namespace(&self, request: Request, call: PendingCall) -> Answer {
        match &request {
            Request::Usage if self.sees(Resource::Cluster) => return call.run().await,
            Request::HeadBucket { bucket } if self.sees(Resource::Bucket(bucket)) => {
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
        let needs = needs(&request);
        if needs.is_none() {
            self.require_admin("quotas, or a look at the disks")?;
        }
        let mut decided = Vec::new();
        for needed in needs.unwrap_or_default() {
            decided.extend(self.decide_on_files(needed).await?.map(|rules| (needed, rules)));
        }
        let actor = Actor::User(self.user);
        let denials = Vec::from_iter(decided.iter().filter_map(|(needed, rules)| {
            Some(Withheld { actor, rules, bucket: needed.bucket()? })
        }));
        // What a request needs begins with its source and ends with its target.
        if let (Some(source), Some(target)) = (denials.first(), denials.last()) {
            self.check_fields_may_go_along(&request, source, target).await?;
        }
        let withheld = denials.first().filter(|withheld| withheld.is_any());
        if withheld.is_none() && !matches!(request, Request::Open { .. } | Request::ListBuckets) {
            return call.run().await;
        }
        let key = match decided.first() {
            Some((Needed::One(_, Resource::File { key, .. }), _)) => *key,
            _ => "",
        };
        let issuer = self.issuer().await?;
        call.run_and_amend::<Call>(|reply, body| {
            let Ok(response) = &mut reply.answer else { return };
            if let Some(withheld) = &withheld {
                withheld.hide(key, response);
            }
            match response {
                Response::Opened(_, content) => *body = issuer.issue(content),
                Response::Buckets(all) => {
                    all.retain(|bucket| self.sees(Resource::Bucket(&bucket.name)))
                }
                _ => {}
            }
        })
        .await
    }

    /// A copy or a move reads the tags of its source and sets those of its target, and a snapshot also sets ACLs.
    async fn check_fields_may_go_along(
        &self,
        request: &Request,
        at_source: &Withheld<'_>,
        at_target: &Withheld<'_>,
    ) -> Result<(), RemoteError> {
        let Some((source, target)) = ends_of(request) else { return Ok(()) };
        let files = &self.control.files;
        let unavailable =
            |error: FilesError| RemoteError::new(RemoteCode::Unavailable, error.to_string());
        if matches!(request, Request::Snapshot { .. })
            && at_target.forbids(s3::Action::PUT_ACL, below(target))
            && files.brings_acls(source, target).await.map_err(unavailable)?
        {
            let reason = format!(
                "a policy denies s3:PutObjectAcl on {target}, and {source} has ACLs; copy it with `fs cp -r`"
            );
            return Err(RemoteError::new(RemoteCode::Denied, reason));
        }
        if !at_source.forbids(s3::Action::GET_TAGS, at(source))
            && !at_target.forbids(s3::Action::PUT_TAGS, at(target))
        {
            return Ok(());
        }
        match files.has_tags(source).await {
            Ok(true) => {}
            Err(error) if error.is_retryable() => return Err(unavailable(error)),
            // The command says what is missing.
            Ok(false) | Err(_) => return Ok(()),
        }
        let reason = format!(
            "a policy denies reading the tags of {source}, or setting those of {target}; fetch it, and store it anew"
        );
        Err(RemoteError::new(RemoteCode::Denied, reason))
    }

    pub(super) async fn require_files(&self, needed: Needed<'_>) -> Result<(), RemoteError> {
        self.decide_on_files(needed).await.map(drop)
    }

    /// Answers the rules of the bucket that have allowed it.
    async fn decide_on_files(
        &self,
        needed: Needed<'_>,
    ) -> Result<Option<BucketRules>, RemoteError> {
        let Some(bucket) = needed.bucket() else {
            return self.require_admin(self.operation).map(|()| None);
        };
        let (actor, address) = (Actor::User(self.user), self.context.origin.address().ip());
        let rules =
            BucketRules::load(&self.control.files, self.user, Resource::Bucket(bucket), address)
                .await;
        let mut rules = rules.map_err(to_remote)?;
        let decision = match needed {
            Needed::One(action, resource) => rules.decide(actor, action, resource).into_result(),
            Needed::OnBucket(action, _, prefix) => {
                rules = rules.with_prefix(prefix);
                rules.decide(actor, Action::S3(action), Resource::Bucket(bucket)).into_result()
            }
            Needed::DeleteEach(_, keys) => keys
                .iter()
                .try_for_each(|key| rules.decide(actor, Delete, file(bucket, key)).into_result()),
        };
        decision.map(|()| Some(rules)).map_err(to_remote)
    }

    /// A put that writes a file anew may have the fields that a copy of that file would keep.
    async fn check_put(&self, attributes: &Attributes) -> Result<(), RemoteError> {
        let Some(from) = CopySource::of(attributes) else {
            return self.check_headers(&attributes.headers);
        };
        self.require_files(Needed::One(Read, file(&from.bucket, &from.key))).await?;
        let found = self.control.files.stat(&from.bucket, &from.key).await.map_err(|error| {
            let code =
                if error.is_retryable() { RemoteCode::Unavailable } else { RemoteCode::Denied };
            RemoteError::new(code, error.to_string())
        })?;
        let mut inherited = found.attributes;
        inherited.keep_for(Operation::NativeCopy);
        inherited.keep_for(Operation::Reencrypt);

        let mut own = attributes.clone();
        own.remove(Field::CopySource);
        for field in inherited.fields() {
            if own.headers_of(field).eq(inherited.headers_of(field)) {
                own.remove(field);
            }
        }
        self.check_headers(&own.headers)
    }

    /// Owners, ACLs, locks and keys stand in such headers; only the S3 gateway knows which rights they take.
    fn check_headers(&self, headers: &BTreeMap<String, String>) -> Result<(), RemoteError> {
        let reserved =
            headers.keys().find(|name| Field::of(name).setter() == Setter::Administrator);
        reserved.map_or(Ok(()), |name| self.require_admin(&format!("setting {name:?}")))
    }

    /// Issues and checks this user's capability tokens.
    pub(super) async fn issuer(&self) -> Result<Issuer, RemoteError> {
        let record = schema::VOUCHER_SECRET.of();
        let agree = || secrets::obtain(&self.control.system, &record);
        Ok(Issuer::new(self.capability_secret.get_or_try_init(agree).await?, &self.user.name))
    }
}
