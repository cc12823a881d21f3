//! The audit rules of access control's own calls, and of the systems below the parts of a node.

use std::sync::Arc;

use onefold_admin::doctor::GetSupportBundle;
use onefold_admin::*;
use onefold_files::Request;
use onefold_files::methods::{
    Call, EvictMount, MoveBucket, PurgeBucket, SetFolderQuota, SetStorage, Share, UndeleteBucket,
};
use onefold_import::methods::{BeginImport, ImportSetting, SettingOutcome};
use onefold_kv::methods::{ChangeAuth, Import, KeyspaceRequest};
use onefold_kv::{AuthChange, ImportStep};
use onefold_mapreduce::methods::{CancelMethod, SubmitJobMethod, SubmitMethod};
use onefold_part::{AuditRules, audit};
use onefold_transport::{Method, MethodId};
use onefold_types::GroupId;
use serde_json::{Value, json};

use super::Answer;
use crate::AccessControl;

pub(super) fn add_rules(control: &Arc<AccessControl>, rules: &mut AuditRules) {
    of_access(rules);
    of_nodes(rules);
    of_keyspaces(control, rules);
    of_files(rules);
    of_jobs_and_services(rules);
}

fn of_access(rules: &mut AuditRules) {
    audit! { rules,
        InviteNode(_) => (),
        OpenConsole(()) => (),
        Redeem(claim) => if matches!(claim.claimant, Claimant::Node(_)) { "node" } else { "login" },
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
        CreateS3Key(new) => new.access_key,
        CreateAccountKey(new) => (new.account, new.key.access_key),
        CreateUserKey((user, new)) => (user, new.access_key),
        NameS3Key(named) => named,
        RotateS3Key((access_key, overlap_s, _)) => (access_key, overlap_s),
        RemoveS3Key(access_key) => access_key,
        SetObjectOwnership(name) => name?,
    }
}

fn of_nodes(rules: &mut AuditRules) {
    audit! { rules,
        GetSupportBundle(node) => node,
        AddDisk(disk) => disk,
        TakeOverDisk((disk, _)) => disk,
        DrainDisk((disk, undo)) => json!({ "node": disk.node, "path": disk.path, "undo": undo }),
        RemoveDisk((disk, force)) => json!({ "node": disk.node, "path": disk.path, "force": force }),
        FinishUpgrade(()) => (),
        ScrubFiles(()) => (),
    }
}

fn of_keyspaces(control: &Arc<AccessControl>, rules: &mut AuditRules) {
    let for_changes = control.clone();
    let for_imports = control.clone();
    audit! { rules,
        ChangeAuth(once) => in_keyspace(&for_changes, once.keyspace(), without_password(&once.request)),
        Import(once) => matches!(once.request, ImportStep::Begin(_)).then(|| in_keyspace(&for_imports, once.keyspace(), Value::Null))?,
    }
}

fn of_files(rules: &mut AuditRules) {
    audit! { rules,
        MoveBucket((bucket, group)) => (bucket, group.to_string()),
        SetStorage((bucket, storage)) => (bucket, storage.to_string()),
        SetFolderQuota((folder, quota)) => (folder.to_string(), quota),
        UndeleteBucket(bucket) => bucket,
        PurgeBucket(bucket) => bucket,
        EvictMount((bucket, mount)) => (bucket, mount.to_string()),
        Call((request, _)) => is_about_bucket(&request).then_some(request)?,
        Share((request, _)) => is_about_bucket(&request).then_some(request)?,
        BeginImport(beginning) => (beginning.bucket, beginning.source),
    }
    // An imported setting may be left out without an error.
    rules.add::<ImportSetting>(
        |change| {
            let is_change = change.document.is_some() || change.replaces.is_some();
            is_change.then(|| json!((change.bucket, change.setting)))
        },
        |answer| why_not_imported(answer.response::<ImportSetting>().ok()?),
    );
}

fn of_jobs_and_services(rules: &mut AuditRules) {
    audit! { rules,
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
    }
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
    let mut details = with_options(&change.service, &change.options);
    if change.may_lose_log {
        details["lose_log"] = json!(true);
    }
    details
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
