//! Calls of mounts, each decided as the actions of S3 on the keys that it names.

use bytes::Bytes;
use onefold_authz::Action::{Delete, Read, Write};
use onefold_authz::{Action, Resource, s3};
use onefold_files::methods::{AskMount, AskMountStale, ChangeMount, MountAnswer, StoreForMount};
use onefold_files::mount::{Operation, Question, REMOVALS_MAX};
use onefold_files::{FilesError, STALENESS_MAX, allowing_staleness};
use onefold_transport::{Method, MethodId, PendingCall};

use super::files::Needed;
use super::{Answer, UserCall};

pub(super) const METHODS: [MethodId; 4] =
    [AskMount::ID, AskMountStale::ID, ChangeMount::ID, StoreForMount::ID];

/// One thing that a call has to be allowed.
enum Right {
    /// Listing a folder, which shows the attributes of all below it.
    List(String),
    On(Action, String),
    /// On a file, or on all in a folder.
    Throughout(Action, String),
    DeleteEach(Vec<String>),
}

fn of_question(question: Question) -> Vec<Right> {
    match question {
        Question::Folder(folder)
        | Question::Space(folder)
        | Question::Check { folder, .. }
        | Question::Locate { folder, .. } => vec![Right::List(folder)],
        Question::ExclusiveMount => vec![Right::List(String::new())],
        Question::SealedSectors => Vec::new(),
        Question::Find(place) => vec![Right::List(place.directory.key)],
        Question::List { directory, .. } => vec![Right::List(directory.key)],
        Question::Open { file, is_for_writing: true } => {
            vec![Right::On(Read, file.key.clone()), Right::On(Write, file.key)]
        }
        Question::Open { file, .. } | Question::Xattrs(file) => vec![Right::On(Read, file.key)],
    }
}

fn of_operation(operation: Operation) -> Vec<Right> {
    use Right::{List, On, Throughout};
    match operation {
        Operation::Begin { mounted, .. } => vec![List(mounted.folder)],
        // It locks all other writers out, and tells its programs of changes before those are decided.
        Operation::BeginExclusive { .. } | Operation::RenewExclusive => vec![
            List(String::new()),
            Throughout(Read, String::new()),
            Throughout(Write, String::new()),
            Throughout(Delete, String::new()),
        ],
        Operation::Renew(folder) | Operation::Resume { folder, .. } => vec![List(folder)],
        // The token stands for the decision with which the lease began. An eviction is refused in this call.
        Operation::End | Operation::Evict(_) => Vec::new(),
        Operation::Lock { held, probe: None, .. } if held.is_empty() => Vec::new(),
        Operation::Lock { file, .. } => vec![On(Read, file.key)],
        Operation::Create { place, .. } | Operation::CreateOpen { place, .. } => {
            vec![On(Write, place.key())]
        }
        Operation::CreateWritten { file, .. } => vec![On(Write, file.place.key())],
        // A write under the new name may change the old one too.
        Operation::Link { file, to } => {
            vec![On(Read, file.key.clone()), On(Write, file.key), On(Write, to.key())]
        }
        Operation::Remove(place) => vec![On(Delete, place.key())],
        Operation::RemoveFiles { directory, names, .. } => {
            // The namespace refuses more.
            let names = names.iter().take(REMOVALS_MAX);
            vec![Right::DeleteEach(names.map(|name| format!("{}{name}", directory.key)).collect())]
        }
        Operation::Rename { from, to, .. } => vec![
            Throughout(Read, from.key()),
            Throughout(Delete, from.key()),
            Throughout(Write, to.key()),
        ],
        Operation::Write { file, .. }
        | Operation::WriteOpen { file, .. }
        | Operation::Close(file)
        | Operation::TakeTurn(file)
        | Operation::SetXattr { file, .. } => {
            vec![On(Write, file.key)]
        }
    }
}

impl UserCall<'_> {
    pub(super) async fn on_mount(&self, call: PendingCall) -> Answer {
        if call.method != AskMountStale::ID {
            return self.decide_for_mount(call).await;
        }
        // The bucket's policy and ACLs may be as old as the answer.
        let (.., age) = call.request::<AskMountStale>()?;
        Box::pin(allowing_staleness(age.min(STALENESS_MAX), self.decide_for_mount(call))).await
    }

    async fn decide_for_mount(&self, mut call: PendingCall) -> Answer {
        let mut extents = Vec::new();
        let (bucket, rights) = match call.method {
            AskMount::ID => {
                call.request::<AskMount>().map(|(bucket, it)| (bucket, of_question(it)))?
            }
            AskMountStale::ID => {
                let (bucket, question, _) = call.request::<AskMountStale>()?;
                (bucket, of_question(question))
            }
            StoreForMount::ID => call
                .request::<StoreForMount>()
                .map(|(bucket, key)| (bucket, vec![Right::On(Write, key)]))?,
            _ => {
                let mut request = call.request::<ChangeMount>()?;
                if let Operation::Begin { mounted, .. }
                | Operation::BeginExclusive { mounted, .. } = &mut request.0.operation
                {
                    mounted.user.clone_from(&self.user.name);
                    call.replace::<ChangeMount>(&request);
                }
                extents.extend(request.0.operation.pieces().iter().flat_map(|it| &it.extents));
                (request.0.bucket, of_operation(request.0.operation))
            }
        };
        if self.user.is_admin() {
            self.confine_to_rights(&mut call).await?;
            return self.on_everything(call).await;
        }
        let bucket = &bucket[..];
        for right in &rights {
            let needed = match right {
                Right::List(folder) => Needed::OnBucket(s3::Action::LIST_BUCKET, bucket, folder),
                Right::Throughout(action, prefix) if prefix.is_empty() || prefix.ends_with('/') => {
                    Needed::One(*action, Resource::Files { bucket, prefix })
                }
                Right::DeleteEach(keys) => Needed::DeleteEach(bucket, keys),
                Right::On(action, key) | Right::Throughout(action, key) => {
                    Needed::One(*action, Resource::File { bucket, key })
                }
            };
            self.require_files(needed).await?;
        }
        let issuer = self.issuer().await?;
        if !issuer.accepts(&extents, &call.body) {
            self.require_admin("a file that is made of the bytes of others")?;
        }
        self.confine_to_rights(&mut call).await?;
        let with_tokens = |answer: &mut Result<MountAnswer, FilesError>, body: &mut Bytes| {
            answer.iter().for_each(|it| *body = issuer.issue(it.content()));
        };
        // All three have this answer.
        call.run_and_amend::<AskMount>(with_tokens).await
    }
}
