//! MinIO's users, groups and access keys, as this cluster is to have them. A [`Plan`] is made from MinIO's export alone,
//! and [`apply`] carries it out.
//!
//! Nobody gets a right that it lacked there: whom a policy reaches that cannot be translated is left out.

mod apply;
mod export;
mod revoked;
mod target;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use onefold_authz::s3::minio::Translation;

pub use self::apply::{ApplyError, Report, apply};
pub use self::export::{EXPORT_BYTES_MAX, Export, NoExport};
use self::export::{Mapping, ServiceAccount};

/// What is to be created.
#[derive(Default)]
pub struct Plan {
    /// The policy of each user, if it has one of its own.
    pub users: BTreeMap<String, Option<String>>,
    /// By name.
    pub groups: BTreeMap<String, PlannedGroup>,
    /// By access key.
    pub keys: BTreeMap<String, PlannedKey>,
    /// The secrets of the access keys that no longer work there, by access key. An earlier import may have brought them.
    pub ended_keys: BTreeMap<String, String>,
    /// What is left out although it works there, each with the reason.
    pub failures: Vec<String>,
    /// What is left out because it does not work there either, or has no counterpart here.
    pub warnings: Vec<String>,
}

/// A group.
pub struct PlannedGroup {
    /// Names of users.
    pub members: Vec<String>,
    /// What they may do.
    pub policy: Option<String>,
}

/// An access key.
pub struct PlannedKey {
    /// Whose rights it has; none for one of MinIO's root user, which has all.
    pub user: Option<String>,
    /// Its secret.
    pub secret_key: String,
    /// What narrows those rights.
    pub policy: Option<String>,
}

struct Planner<'a> {
    export: &'a Export,
    plan: Plan,
    /// The members of groups that are left out, each with such a group.
    barred: BTreeMap<&'a str, &'a str>,
    /// Those that were translated so far, by name.
    translations: BTreeMap<&'a str, Result<Translation, String>>,
}

impl Plan {
    /// The plan for an export. That does not say who MinIO's root user is. `now_s` is in seconds since 1970.
    pub fn of(export: &Export, root_user: Option<&str>, now_s: i64) -> Self {
        let mut planner = Planner {
            export,
            plan: Self::default(),
            barred: BTreeMap::new(),
            translations: BTreeMap::new(),
        };
        planner.add_groups();
        planner.add_users();
        for (access_key, account) in &export.service_accounts {
            if let Err(why) = planner.add_service_account(access_key, account, root_user, now_s) {
                planner.plan.failures.push(format!("the access key {access_key:?}: {why}"));
            }
        }
        planner.warn_of_outsiders();
        let mut plan = planner.plan;
        for group in plan.groups.values_mut() {
            group.members.retain(|member| plan.users.contains_key(member));
        }
        plan
    }
}

impl<'a> Planner<'a> {
    fn add_groups(&mut self) {
        let export = self.export;
        for (name, group) in &export.groups {
            if group.status != "enabled" {
                self.plan.warnings.push(format!("the group {name:?} is disabled, and is left out"));
                continue;
            }
            let members = group.members.iter().flatten();
            match self.policy_of(export.group_mappings.get(name)) {
                Ok(policy) => {
                    let group = PlannedGroup { members: members.cloned().collect(), policy };
                    self.plan.groups.insert(name.clone(), group);
                }
                Err(why) => {
                    self.plan.failures.push(format!("the group {name:?}: {why}"));
                    self.barred.extend(members.map(|member| (member.as_str(), name.as_str())));
                }
            }
        }
    }

    fn add_users(&mut self) {
        let export = self.export;
        for (name, user) in &export.users {
            if user.status != "enabled" {
                let warning =
                    format!("the user {name:?} is disabled, and is left out with its keys");
                self.plan.warnings.push(warning);
                self.plan.ended_keys.insert(name.clone(), user.secret_key.clone());
                continue;
            }
            let policy = match self.barred.get(name.as_str()) {
                Some(group) => Err(format!("its group {group:?} may deny it something")),
                None => self.policy_of(export.user_mappings.get(name)),
            };
            match policy {
                Ok(policy) => {
                    self.plan.users.insert(name.clone(), policy);
                    let secret_key = user.secret_key.clone();
                    let key = PlannedKey { user: Some(name.clone()), secret_key, policy: None };
                    self.plan.keys.insert(name.clone(), key);
                }
                Err(why) => self.plan.failures.push(format!("the user {name:?}: {why}")),
            }
        }
    }

    fn add_service_account(
        &mut self,
        access_key: &str,
        account: &ServiceAccount,
        root_user: Option<&str>,
        now_s: i64,
    ) -> Result<(), String> {
        let parent = &account.parent;
        let expiry = account.expiration.as_deref().map(str::parse::<jiff::Timestamp>).transpose();
        let expiry = expiry.map_err(|_| "its expiration is no time")?;
        let expiry_s = expiry.map(jiff::Timestamp::as_second).filter(|seconds| *seconds > 0);
        let is_on = matches!(account.status.as_str(), "on" | "enabled");
        if !is_on || expiry_s.is_some_and(|expiry_s| expiry_s <= now_s) {
            let warning = format!(
                "the access key {access_key:?} is disabled or has expired, and is left out"
            );
            self.plan.warnings.push(warning);
            self.end_key(access_key, account);
            return Ok(());
        }
        let user = match self.export.users.get(parent) {
            Some(user) if user.status != "enabled" => {
                self.end_key(access_key, account);
                return Ok(());
            }
            Some(_) if self.plan.users.contains_key(parent) => Some(parent.clone()),
            Some(_) => return Err(format!("its user {parent:?} is not imported")),
            None if root_user == Some(parent) => None,
            None => {
                return Err(format!(
                    "the export has no user {parent:?}; if that is MinIO's root user, name it with --root-user"
                ));
            }
        };
        // MinIO takes one without statements for none.
        let own = account.session_policy.as_ref().filter(|policy| {
            let statements = &policy["Statement"];
            !statements.is_null() && statements.as_array().is_none_or(|list| !list.is_empty())
        });
        let own = own.map(|policy| Translation::of_user(&policy.to_string())).transpose();
        let mut own = own.map_err(|error| error.to_string())?;
        if let Some(expiry_s) = expiry_s {
            own.get_or_insert_with(Translation::everything).expire_at(expiry_s.unsigned_abs());
        }
        let policy = own.as_ref().map(Translation::for_user).transpose();
        let policy = match policy.map_err(|error| error.to_string())? {
            // Without a policy it could do all that its user may.
            Some(None) => {
                let warning =
                    format!("the access key {access_key:?} may do nothing in S3, and is left out");
                self.plan.warnings.push(warning);
                self.end_key(access_key, account);
                return Ok(());
            }
            policy => policy.flatten(),
        };
        let key = PlannedKey { user, secret_key: account.secret_key.clone(), policy };
        self.plan.keys.insert(access_key.to_owned(), key);
        Ok(())
    }

    fn end_key(&mut self, access_key: &str, account: &ServiceAccount) {
        self.plan.ended_keys.insert(access_key.to_owned(), account.secret_key.clone());
    }

    /// All policies that are attached to a user or a group, as one.
    fn policy_of(&mut self, mapping: Option<&'a Mapping>) -> Result<Option<String>, String> {
        let names = mapping.iter().flat_map(|mapping| mapping.policy.split(',')).map(str::trim);
        let names: BTreeSet<&str> = names.filter(|name| !name.is_empty()).collect();
        let mut merged = Translation::default();
        for name in names {
            if !self.translations.contains_key(name) {
                let translation = self.translate(name);
                self.translations.insert(name, translation);
            }
            merged.merge(self.translations[name].as_ref().map_err(Clone::clone)?);
        }
        merged.for_user().map_err(|error| format!("its policies together: {error}"))
    }

    fn translate(&mut self, name: &str) -> Result<Translation, String> {
        let Some(policy) = self.export.policies.get(name) else {
            self.plan.warnings.push(format!("the policy {name:?} is attached, but does not exist"));
            return Ok(Translation::default());
        };
        let translation = Translation::of_user(&policy.to_string())
            .map_err(|error| format!("its policy {name:?}: {error}"))?;
        if !translation.idle_actions.is_empty() {
            let actions = Vec::from_iter(translation.idle_actions.iter().cloned()).join(", ");
            self.plan.warnings.push(format!(
                "the policy {name:?} allows what has no effect here: {actions}; to make an administrator, run `onefold user set-role`"
            ));
        }
        Ok(translation)
    }

    fn warn_of_outsiders(&mut self) {
        let Export { users, groups, user_mappings, group_mappings, external_mappings, .. } =
            self.export;
        let users = user_mappings.keys().filter(|name| !users.contains_key(*name));
        let groups = group_mappings.keys().filter(|name| !groups.contains_key(*name));
        for name in users.chain(groups).chain(external_mappings.keys()) {
            self.plan.warnings.push(format!(
                "{name:?} is known only to a directory or an identity provider, and its policies are left out"
            ));
        }
    }
}
