//! Users, a group and keys are imported, narrowed, removed and made again under the same names. After each command
//! every key that ever existed tries every node, and a model says which of them may read.

use std::collections::BTreeMap;
use std::fs::File;

use anyhow::ensure;
use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};
use zip::write::{SimpleFileOptions, ZipWriter};

use crate::access::SECRET_KEY;
use crate::judges::patiently;
use crate::load::BUCKETS;
use crate::run::{Revoked, Run};

const STEPS: usize = 12;

/// The ways in which a user can have the right to read.
#[derive(Clone, Copy, Default)]
struct User {
    has_policy: bool,
    has_grant: bool,
    is_member: bool,
}

struct Model {
    /// The file that is imported again and again. Only its first import may change anything.
    export: String,
    names: [String; 2],
    /// Its policy allows everything.
    group: String,
    has_group: bool,
    users: BTreeMap<String, User>,
    /// Every access key so far, with its user for as long as it has not ended.
    keys: BTreeMap<String, Option<String>>,
}

#[derive(Clone, Copy)]
enum Step {
    Import,
    RemoveOrAddUser,
    CreateKey,
    RemoveKey,
    ToggleGrant,
    RemovePolicy,
    LeaveGroup,
    RemoveGroup,
}

impl Step {
    const DRAWN: [Self; 10] = [
        Self::Import,
        Self::Import,
        Self::RemoveOrAddUser,
        Self::RemoveOrAddUser,
        Self::CreateKey,
        Self::RemoveKey,
        Self::ToggleGrant,
        Self::RemovePolicy,
        Self::LeaveGroup,
        Self::RemoveGroup,
    ];
}

pub(super) async fn change(run: &mut Run) -> anyhow::Result<()> {
    let mut model = Model::import(run).await?;
    for _ in 0..STEPS {
        model.check(run).await?;
        let step = *Step::DRAWN.choose(&mut run.random).expect("there are some");
        let name = model.names[run.random.random_range(..model.names.len())].clone();
        model.take(step, &name, run).await?;
    }
    model.check(run).await?;
    let refused = model.keys.keys().filter(|key| !model.may_read(key));
    run.revoked.extend(refused.cloned().map(Revoked::AccessKey));
    Ok(())
}

impl Model {
    /// Imports one user with a policy, and one who is in a group.
    async fn import(run: &mut Run) -> anyhow::Result<Self> {
        let names = [run.new_name("imported"), run.new_name("imported")];
        let group = run.new_name("team");
        let export = format!("{group}.zip");
        write_export(&export, &names, &group)?;
        run.must(&format!("user import {export}")).await?;
        let users = BTreeMap::from([
            (names[0].clone(), User { has_policy: true, ..User::default() }),
            (names[1].clone(), User { is_member: true, ..User::default() }),
        ]);
        let keys = names.iter().map(|name| (name.clone(), Some(name.clone()))).collect();
        Ok(Self { export, names, group, has_group: true, users, keys })
    }

    /// Gives a command, if it suits the state, and notes what it should do.
    async fn take(&mut self, step: Step, name: &str, run: &mut Run) -> anyhow::Result<()> {
        let group = &self.group;
        let line = match (step, self.users.get_mut(name)) {
            (Step::Import, _) => {
                // It reports a user who has other rights here as a failure.
                return run.ask(&format!("user import {}", self.export)).await.map(drop);
            }
            (Step::RemoveGroup, _) if self.has_group => {
                self.has_group = false;
                for user in self.users.values_mut() {
                    user.is_member = false;
                }
                format!("group remove {group}")
            }
            (_, None) => {
                self.users.insert(name.to_owned(), User::default());
                format!("user add {name}")
            }
            (Step::RemoveOrAddUser, Some(_)) => {
                self.users.remove(name);
                for (_, owner) in self.owners(name) {
                    *owner = None;
                }
                format!("user remove {name}")
            }
            (Step::CreateKey, Some(_)) => {
                let key = run.new_name("key-of-a-user");
                self.keys.insert(key.clone(), Some(name.to_owned()));
                format!("s3 key create --user {name} --access-key {key} --secret-key {SECRET_KEY}")
            }
            (Step::RemoveKey, Some(_)) => {
                let Some((key, owner)) = self.owners(name).next() else { return Ok(()) };
                *owner = None;
                format!("s3 key remove {key}")
            }
            (Step::ToggleGrant, Some(user)) => {
                user.has_grant = !user.has_grant;
                let verb = if user.has_grant { "grant" } else { "revoke" };
                format!("user {verb} {name} read:bucket/{}", BUCKETS[0])
            }
            (Step::RemovePolicy, Some(user)) if user.has_policy => {
                user.has_policy = false;
                format!("user policy {name} --none")
            }
            (Step::LeaveGroup, Some(user)) if user.is_member => {
                user.is_member = false;
                format!("group leave {group} {name}")
            }
            (Step::RemovePolicy | Step::LeaveGroup | Step::RemoveGroup, Some(_)) => return Ok(()),
        };
        run.must(&line).await.map(drop)
    }

    /// The keys that a user has now.
    fn owners(&mut self, name: &str) -> impl Iterator<Item = (&String, &mut Option<String>)> {
        self.keys.iter_mut().filter(move |(_, owner)| owner.as_deref() == Some(name))
    }

    fn may_read(&self, key: &str) -> bool {
        let user = self.keys[key].as_ref().map(|name| self.users[name]);
        user.is_some_and(|user| user.has_policy || user.has_grant || user.is_member)
    }

    async fn check(&self, run: &Run) -> anyhow::Result<()> {
        for node in run.site.accesses()? {
            for key in self.keys.keys() {
                let read = async || node.read_by_s3(key, BUCKETS[0], "probe").await;
                if self.may_read(key) {
                    patiently(read).await?;
                } else {
                    ensure!(read().await.is_err(), "the key {key} reads without a right to");
                }
            }
        }
        Ok(())
    }
}

/// Writes what `mc admin cluster iam export` would.
fn write_export(path: &str, [first, second]: &[String; 2], group: &str) -> anyhow::Result<()> {
    let everything =
        json!({ "Effect": "Allow", "Action": ["s3:*"], "Resource": ["arn:aws:s3:::*"] });
    let user = json!({ "secretKey": SECRET_KEY, "status": "enabled" });
    let mapping = json!({ "policy": "all" });
    let files: [(&str, Value); 6] = [
        ("policies", json!({ "all": { "Version": "2012-10-17", "Statement": [everything] } })),
        ("users", json!({ first: user, second: user })),
        ("groups", json!({ group: { "status": "enabled", "members": [second] } })),
        ("svcaccts", json!({})),
        ("user_mappings", json!({ first: mapping })),
        ("group_mappings", json!({ group: mapping })),
    ];
    let mut archive = ZipWriter::new(File::create(path)?);
    for (kind, content) in files {
        archive.start_file(format!("iam-assets/{kind}.json"), SimpleFileOptions::default())?;
        serde_json::to_writer(&mut archive, &content)?;
    }
    archive.finish()?;
    Ok(())
}
