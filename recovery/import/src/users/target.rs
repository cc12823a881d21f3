//! The cluster that takes an import, and adding users, groups and keys to it.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use onefold_admin::{
    AddUser, ChangeRights, CreateS3Key, CreateUserKey, DescribeS3Keys, Holder, HolderInfo,
    ListRights, ListS3Keys, NewS3Key, RightsChange, S3KeyDetails, User,
};
use onefold_authz::Role;
use onefold_transport::{AnyNode, Attempts, CallError, Class, Method, Persistence, RemoteCode};

use super::{ApplyError, PlannedGroup, PlannedKey};

/// What one node refuses, another one would refuse too.
const ATTEMPTS: Attempts = Attempts {
    class: Class::Call,
    timeout: Duration::from_secs(10),
    persistence: Persistence::AtLeast { rounds: 2, time: Duration::ZERO },
    is_final: |_| true,
};

/// Adding a user makes a token for a login, which nobody is shown.
const TOKEN_LIFETIME: Duration = Duration::from_secs(1);

/// Why one user, group or key is not imported; or why nothing more can be.
pub(super) enum Stop {
    Refused(String),
    Cluster(CallError),
}

impl From<CallError> for Stop {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Remote(error) if error.code == RemoteCode::Invalid => {
                Self::Refused(error.message)
            }
            error => Self::Cluster(error),
        }
    }
}

/// The cluster, with what it had before.
pub(super) struct Target<'a> {
    nodes: &'a AnyNode,
    pub(super) holders: BTreeMap<Holder, HolderInfo>,
    /// Each with its policy.
    pub(super) access_keys: BTreeMap<String, Option<String>>,
    /// None from a node of release 0.4.0.
    pub(super) key_details: BTreeMap<String, S3KeyDetails>,
}

impl<'a> Target<'a> {
    pub(super) async fn read(nodes: &'a AnyNode) -> Result<Self, ApplyError> {
        let mut target = Self {
            nodes,
            holders: BTreeMap::new(),
            access_keys: BTreeMap::new(),
            key_details: BTreeMap::new(),
        };
        loop {
            let page =
                target.ask::<ListRights>(&target.holders.keys().next_back().cloned()).await?;
            if page.is_empty() {
                break;
            }
            target.holders.extend(page.into_iter().map(|info| (info.holder.clone(), info)));
        }
        let keys = target.ask::<ListS3Keys>(&()).await?;
        target.access_keys.extend(keys.into_iter().map(|key| (key.access_key, key.policy)));
        if let Some(details) = target.ask_if_supported::<DescribeS3Keys>(&()).await? {
            target.key_details =
                details.decode().map_err(|error| ApplyError::Refused(error.to_string()))?.keys;
        }
        Ok(target)
    }

    pub(super) async fn ask<M: Method>(
        &self,
        request: &M::Request,
    ) -> Result<M::Response, CallError> {
        Ok(self.nodes.call::<M>(request, Bytes::new(), ATTEMPTS).await?.response)
    }

    /// Nothing from a node of a release that lacks the call.
    pub(super) async fn ask_if_supported<M: Method>(
        &self,
        request: &M::Request,
    ) -> Result<Option<M::Response>, CallError> {
        match self.ask::<M>(request).await {
            Err(error) if error.remote_code() == Some(RemoteCode::Unsupported) => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// The key that a rotation has replaced by this one, at first.
    pub(super) fn predecessor_of(&self, access_key: &str) -> Option<&String> {
        self.key_details.get(access_key)?.acts_as.as_ref()
    }

    pub(super) fn is_rotated(&self, access_key: &str) -> bool {
        self.key_details.get(access_key).is_some_and(|key| key.expires_s.is_some())
    }

    pub(super) fn user(&self, name: &str) -> Option<&HolderInfo> {
        self.holders.get(&Holder::User(name.to_owned()))
    }

    pub(super) fn is_key_of(&self, user: &str, access_key: &str) -> bool {
        self.user(user).is_some_and(|info| info.access_keys.iter().any(|own| own == access_key))
    }

    /// A namesake with rights of its own may be somebody else. One without may be left of an interrupted run.
    fn check_namesake(&self, holder: &Holder, policy: Option<&str>) -> Result<(), Stop> {
        let Some(HolderInfo { role, rights, .. }) = self.holders.get(holder) else { return Ok(()) };
        let has_other_policy = rights.policy.as_deref().is_some_and(|own| Some(own) != policy);
        if has_other_policy
            || !rights.grants.is_empty()
            || role.is_some_and(|role| role != Role::Member)
        {
            let why = "one of that name has other rights here, and stays; remove it, and import again with --readmit";
            return Err(Stop::Refused(why.to_owned()));
        }
        Ok(())
    }

    pub(super) async fn add_user(
        &self,
        name: &str,
        policy: Option<String>,
        groups: &BTreeMap<String, PlannedGroup>,
    ) -> Result<(), Stop> {
        let holder = Holder::User(name.to_owned());
        self.check_namesake(&holder, policy.as_deref())?;
        let is_planned = |group: &String| {
            groups.get(group).is_some_and(|group| group.members.iter().any(|member| member == name))
        };
        let mut joined = self.holders.get(&holder).into_iter().flat_map(|info| &info.memberships);
        if let Some(other) = joined.find(|group| !is_planned(group)) {
            return Err(Stop::Refused(format!(
                "one of that name is in the further group {other:?} here; take it out, and import again"
            )));
        }
        if !self.holders.contains_key(&holder) {
            let user = User { name: name.to_owned(), role: Role::Member };
            self.ask::<AddUser>(&(user, TOKEN_LIFETIME)).await?;
        }
        if policy.is_some() {
            self.ask::<ChangeRights>(&(holder, RightsChange::Policy(policy))).await?;
        }
        Ok(())
    }

    pub(super) async fn add_group(
        &self,
        name: &str,
        group: &PlannedGroup,
        joining: Vec<String>,
    ) -> Result<(), Stop> {
        let holder = Holder::Group(name.to_owned());
        self.check_namesake(&holder, group.policy.as_deref())?;
        let mut present = self.holders.get(&holder).into_iter().flat_map(|info| &info.memberships);
        if let Some(other) = present.find(|member| !group.members.contains(member)) {
            return Err(Stop::Refused(format!(
                "one of that name has the further member {other:?} here; take that one out, and import again"
            )));
        }
        self.ask::<ChangeRights>(&(holder.clone(), RightsChange::Join(joining))).await?;
        Ok(self.ask::<ChangeRights>(&(holder, RightsChange::Policy(group.policy.clone()))).await?)
    }

    pub(super) async fn add_key(&self, access_key: &str, key: PlannedKey) -> Result<(), Stop> {
        // Nobody can tell here which of the two is the narrower one.
        if self.access_keys.get(access_key).is_some_and(|own| own.is_some() && *own != key.policy) {
            let why =
                "it has another policy here, and stays; remove it, and import again with --readmit";
            return Err(Stop::Refused(why.to_owned()));
        }
        let new = NewS3Key {
            access_key: Some(access_key.to_owned()),
            secret_key: Some(key.secret_key),
            loopback_only: false,
            policy: key.policy,
        };
        let Some(user) = key.user else {
            self.ask::<CreateS3Key>(&new).await?;
            return Ok(());
        };
        if self.access_keys.contains_key(access_key) && !self.is_key_of(&user, access_key) {
            let why = "it is somebody else's here, and stays; remove it, and import again";
            return Err(Stop::Refused(why.to_owned()));
        }
        self.ask::<CreateUserKey>(&(user, new)).await?;
        Ok(())
    }
}
