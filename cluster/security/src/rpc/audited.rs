//! Which calls the audit log records, and what it says of them. Never a secret.

use std::fmt::Display;

use onefold_admin::doctor::GetSupportBundle;
use onefold_admin::*;
use onefold_files::Request;
use onefold_files::methods::{
    Call, EvictMount, MoveBucket, PurgeBucket, SetFolderQuota, SetStorage, Share, UndeleteBucket,
};
use onefold_image::methods::{Claim as ClaimLoad, Take};
use onefold_import::methods::{BeginImport, ImportSetting, SettingOutcome};
use onefold_kv::methods::{ChangeAuth, Import, KeyspaceRequest};
use onefold_kv::{AuthChange, ImportStep};
use onefold_mapreduce::methods::{CancelMethod, SubmitJobMethod, SubmitMethod};
use onefold_standby::api::{Follow, Forget, GiveWay, Promote, Switch};
use onefold_transport::{EncodedAnswer, Method, MethodId, PendingCall};
use onefold_types::GroupId;
use serde_json::{Value, json};

use super::Answer;
use crate::AccessControl;

/// A call that is recorded even if it is allowed.
pub(super) struct Audited {
    /// What it is about.
    pub(super) target: Value,
    /// Why it failed, if its response says that it did.
    pub(super) failure_in: fn(&EncodedAnswer) -> Option<String>,
}

impl Audited {
    /// A call that is recorded only because it was refused.
    pub(super) const REFUSED: Self = Self { target: Value::Null, failure_in: |_| None };
}

/// Nothing for a call that is recorded only if it is refused.
pub(super) fn describe(control: &AccessControl, call: &PendingCall) -> Option<Audited> {
    if call.method == ImportSetting::ID {
        return describe_setting(call);
    }
    macro_rules! of {
        ($($method:ident($request:pat) => $target:expr,)*) => {
            match call.method {
                $($method::ID => {
                    let $request = call.request::<$method>().ok()?;
                    let failure_in =
                        |answer: &EncodedAnswer| Response(answer.response::<$method>().ok()?).failure();
                    Some(Audited { target: json!($target), failure_in })
                })*
                _ => None,
            }
        };
    }
    of! {
        InviteNode(_) => (),
        OpenConsole(()) => (),
        Redeem(claim) => if matches!(claim.claimant, Claimant::Node(_)) { "node" } else { "login" },
        AddNode(node) => node,
        GetSupportBundle(node) => node,
        DrainNode(drain) => drain,
        SetMaintenance(maintenance) => maintenance,
        PauseRebalancing(is_paused) => is_paused,
        PreferZones((subject, zones)) => (subject.to_string(), zones),
        SetTieBreaker(zone) => zone,
        RemoveNode(removal) => removal,
        Revive(lost) => lost,
        AcceptRollback(()) => (),
        AddDisk(disk) => disk,
        TakeOverDisk((disk, _)) => disk,
        DrainDisk((disk, undo)) => json!({ "node": disk.node, "path": disk.path, "undo": undo }),
        RemoveDisk((disk, force)) => json!({ "node": disk.node, "path": disk.path, "force": force }),
        FinishUpgrade(()) => (),
        ScrubFiles(()) => (),
        MoveBucket((bucket, group)) => (bucket, group.to_string()),
        SetStorage((bucket, storage)) => (bucket, storage.to_string()),
        SetFolderQuota((folder, quota)) => (folder.to_string(), quota),
        UndeleteBucket(bucket) => bucket,
        PurgeBucket(bucket) => bucket,
        EvictMount((bucket, mount)) => (bucket, mount.to_string()),
        DiscardGroup(name) => name,
        GiveUpNamespaceGroup(group) => group.to_string(),
        SetBackupSchedule(plan) => plan.target.to_string(),
        RemoveBackupSchedule(()) => (),
        AddUser((user, _)) => user,
        RemoveUser(name) => name,
        SetRole(user) => user,
        RevokeLogins(revoked) => revoked,
        RenewLogin(_) => (),
        RemoveGroup(name) => name,
        AddProvider((provider, _)) => provider.decode().map(|new| json!({ "name": new.name, "issuer": new.issuer, "roles": new.roles })).ok()?,
        RemoveProvider(name) => name,
        BindSubject(binding) => binding.decode().ok()?,
        ChangeRights(change) => change,
        GrantNetwork(change) => change,
        RevokeNetwork(change) => change,
        CreateKeyspace(new) => new.name,
        SetKeyspace(change) => change,
        SetKeyspaceReplicas(choice) => choice,
        DeleteKeyspace(name) => name,
        ChangeAuth(once) => in_keyspace(control, once.keyspace(), without_password(&once.request)),
        Import(once) => matches!(once.request, ImportStep::Begin(_)).then(|| in_keyspace(control, once.keyspace(), Value::Null))?,
        CreateS3Key(new) => new.access_key,
        CreateAccountKey(new) => (new.account, new.key.access_key),
        CreateUserKey((user, new)) => (user, new.access_key),
        NameS3Key(named) => named,
        RotateS3Key(rotation) => rotation,
        RemoveS3Key(access_key) => access_key,
        SetObjectOwnership(name) => name?,
        SetAccountLimits((account, changes)) => (!changes.is_empty()).then_some((account, changes))?,
        AddWebhook((webhook, _)) => webhook.decode().map(|new| json!({ "name": new.name, "host": new.host(), "buckets": new.buckets })).ok()?,
        RemoveWebhook(name) => name,
        CreateNamedKey(new) => new.decode().ok()?,
        RotateNamedKey(name) => name,
        DisableNamedKey(name) => name,
        EnableNamedKey(name) => name,
        RemoveNamedKey(name) => name,
        SkipEvents(skip) => skip.decode().ok()?,
        Call((request, _)) => is_about_bucket(&request).then_some(request)?,
        Share((request, _)) => is_about_bucket(&request).then_some(request)?,
        SubmitMethod(job) => (job.spec.name, job.spec.output),
        SubmitJobMethod(submission) => submission.decode().map(|sent| (sent.job.name, sent.job.output)).ok()?,
        CancelMethod(job) => job,
        DeployService(new) => new.name,
        UpgradeService(name) => name,
        DeployServiceWith(request) => request.decode().map(|sent| with_options(&sent.service.name, &sent.options)).ok()?,
        UpgradeServiceWith(change) => of_change(&change.decode().ok()?),
        RestartService(change) => of_change(&change.decode().ok()?),
        SetServiceOptions(change) => of_change(&change.decode().ok()?),
        ReadServiceFiles(request) => (request.page == 0).then(|| json!({ "service": request.service, "path": request.path }))?,
        TakeOverService(name) => name,
        MoveService(name) => name,
        RemoveService(name) => name,
        Take(is_routine) => (!is_routine).then_some(())?,
        ClaimLoad(()) => (),
        BeginImport(beginning) => (beginning.bucket, beginning.source),
        Follow(following) => following.primary.addresses,
        GiveWay(following) => following.primary.addresses,
        Switch(_) => (),
        Promote(is_forced) => is_forced,
        Forget(standby) => standby.to_string(),
    }
}

/// An imported setting may be left out without an error, which [`Response`] would take for a success.
fn describe_setting(call: &PendingCall) -> Option<Audited> {
    let change = call.request::<ImportSetting>().ok()?;
    if change.document.is_none() && change.replaces.is_none() {
        return None;
    }
    let failure_in =
        |answer: &EncodedAnswer| why_not_imported(answer.response::<ImportSetting>().ok()?);
    Some(Audited { target: json!((change.bucket, change.setting)), failure_in })
}

fn why_not_imported(response: Result<SettingOutcome, String>) -> Option<String> {
    match response {
        Ok(SettingOutcome::Imported(..)) => None,
        Ok(SettingOutcome::Kept) => Some("the bucket keeps the setting that it had".to_owned()),
        Ok(SettingOutcome::Withheld) => Some("the setting was only compared".to_owned()),
        Err(reason) => Some(reason),
    }
}

fn of_change(change: &ServiceChange) -> Value {
    with_options(&change.service, &change.options)
}

/// Plain variables are left out like secrets, since people put passwords into them.
fn with_options(service: &str, options: &[OptionChange]) -> Value {
    let options: Vec<String> = options.iter().map(OptionChange::redacted).collect();
    json!({ "service": service, "options": options })
}

fn in_keyspace(control: &AccessControl, group: GroupId, change: Value) -> Value {
    json!({ "keyspace": control.keyspace_of(group), "change": change })
}

fn is_about_bucket(request: &Request) -> bool {
    matches!(
        request,
        Request::CreateBucket { .. } | Request::DeleteBucket { .. } | Request::SetQuota { .. }
    )
}

/// The kind of change, and the names in it.
fn without_password(change: &AuthChange) -> Value {
    let mut value = json!(change);
    for fields in value
        .as_object_mut()
        .into_iter()
        .flat_map(|it| it.values_mut())
        .filter_map(Value::as_object_mut)
    {
        fields.retain(|field, _| ["name", "user", "role"].contains(&field.as_str()));
    }
    value
}

/// The name that a call gave to what it made.
pub(super) fn created(method: MethodId, answer: &Answer) -> Option<String> {
    let answer = answer.as_ref().ok()?;
    match method {
        CreateS3Key::ID | CreateAccountKey::ID | CreateUserKey::ID | RotateS3Key::ID => {
            Some(answer.response::<CreateS3Key>().ok()?.access_key)
        }
        SubmitMethod::ID | SubmitJobMethod::ID => {
            Some(answer.response::<SubmitMethod>().ok()?.to_string())
        }
        _ => None,
    }
}

/// The response to a call. Its type says whether it can hold a failure, so no new call is left out: the methods
/// below take precedence over that of [`Success`].
struct Response<T>(T);

impl<T, E: Display> Response<Result<T, E>> {
    fn failure(self) -> Option<String> {
        self.0.err().map(|error| error.to_string())
    }
}

impl Response<onefold_files::methods::Answer> {
    fn failure(self) -> Option<String> {
        Response(self.0.answer).failure()
    }
}

/// A removal says whether it has found anything.
impl Response<bool> {
    fn failure(self) -> Option<String> {
        (!self.0).then(|| "it does not exist".to_owned())
    }
}

/// Any other response.
trait Success: Sized {
    fn failure(self) -> Option<String> {
        None
    }
}

impl<T> Success for Response<T> {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_done_only_if_the_bucket_has_it() {
        assert_eq!(why_not_imported(Ok(SettingOutcome::Imported(None, None))), None);
        assert!(why_not_imported(Ok(SettingOutcome::Kept)).is_some());
        assert!(why_not_imported(Ok(SettingOutcome::Withheld)).is_some());
    }
}
