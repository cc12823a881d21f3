//! Every record of the system keyspace: its key, its encoding, and its fate in images.
//!
//! Keys and encodings are formats. The type of a value is its owner's: `schema::EVENTS.of::<Event>()`.

mod entry;
#[cfg(test)]
mod tests;

pub use self::entry::{Entry, Fate, Key, Prefix};
use crate::encoding::{Custom, Json, Tagged, Text};

macro_rules! schema {
    ($($(#[$doc:meta])* $name:ident: $kind:ident<$encoding:ty> = $key:literal, $fate:ident;)*) => {
        $($(#[$doc])* pub const $name: $kind<$encoding> = $kind::new($key);)*

        /// All entries. Some lie within others, and have their fate.
        pub const ALL: &[Entry] = &[$($name.entry(Fate::$fate)),*];
    };
}

schema! {
    // Nodes, keyspaces and their places

    /// Each node that ever was a member.
    NODES: Prefix<Json> = "nodes/member/", Stays;
    /// The number of the next node.
    NEXT_NODE: Key<Text> = "nodes/next", Stays;
    /// Where the etcd clients of each node connect.
    CLIENT_ADDRESSES: Prefix<Custom> = "nodes/etcd/", Stays;
    /// The catalog. An image lists its keyspaces by itself.
    KEYSPACES: Prefix<Json> = "keyspaces/entry/", Stays;
    /// The number of the next group.
    NEXT_KEYSPACE: Key<Text> = "keyspaces/next", Stays;
    /// The etcd users and roles that each keyspace has, or had last.
    ETCD_USERS: Prefix<Tagged> = "etcd-users/", Stays;
    /// The nodes of each group.
    ASSIGNMENTS: Prefix<Json> = "placement/group/", Stays;
    /// The counter of the assignments.
    NEXT_ASSIGNMENT: Key<Text> = "placement/next", Stays;
    /// The number of replicas that was chosen for a keyspace, by its name.
    REPLICA_COUNTS: Prefix<Text> = "replicas/", Carried;
    /// The most parity fragments of any bucket's code, as the controller has last found it.
    PARITY: Key<Text> = "parity", Stays;
    /// When the maintenance of a node ends, in milliseconds since 1970.
    MAINTENANCE: Prefix<Text> = "maintenance/", Stays;
    /// 1 while rebalancing is paused.
    REBALANCING_PAUSED: Key<Text> = "rebalancing/paused", Stays;
    /// The preferred zones of each subject, and the tie-breaker. Another cluster has other zones.
    ZONE_RULES: Prefix<Json> = "zones/", Stays;
    /// The log of events, as a ring.
    EVENTS: Prefix<Json> = "events/", Stays;
    /// The cluster's level.
    LEVEL: Key<Text> = "cluster/level", Stays;
    /// The version that etcd's `Downgrade` has noted.
    ETCD_DOWNGRADE: Key<Text> = "etcd/downgrade", Stays;

    // Users

    /// The common prefix of users, groups, providers, revocations and removed administrators.
    DIRECTORY: Prefix<Custom> = "security/user", Carried;
    /// Users, by name.
    USERS: Prefix<Json> = "security/users/", Carried;
    /// Groups of users, by name.
    USER_GROUPS: Prefix<Json> = "security/user-groups/", Carried;
    /// Identity providers, by name.
    PROVIDERS: Prefix<Json> = "security/user-providers/", Carried;
    /// Administrators who were removed or given another role, each with the number of that user's record.
    REMOVED_ADMINS: Prefix<Json> = "security/user-removed/", Carried;
    /// What was taken away. A load adds to these, and removes none.
    REVOCATIONS: Prefix<Json> = "security/user-revocations/", Carried;
    /// When each access key was last used, in seconds since 1970.
    KEY_USES: Prefix<Text> = "security/key-use/", Stays;
    /// When the latest token of each federated user was issued, by the user's number, if its record has an earlier one.
    LATEST_TOKENS: Prefix<Text> = "security/latest-token/", Stays;
    /// The logins that were issued.
    LOGINS: Prefix<Json> = "security/logins/", Stays;
    /// Tokens that let a node or a login in, and their claims.
    TOKENS: Prefix<Json> = "security/tokens/", Stays;
    /// Sessions of the console that were ended early.
    ENDED_SESSIONS: Prefix<Text> = "security/console-ended/", Stays;
    /// Signs the console's sessions.
    CONSOLE_SECRET: Key<Text> = "security/console-secret", Stays;
    /// Seals session tokens. With it, the reader of a backup could act as any user.
    SESSION_SECRET: Key<Text> = "security/session-secret", Stays;
    /// Signs capability tokens for chunks.
    VOUCHER_SECRET: Key<Text> = "security/voucher-secret", Stays;

    // S3

    /// The common prefix of access keys, limits, named keys and settings of S3.
    S3: Prefix<Custom> = "s3/", Carried;
    /// Access keys.
    ACCESS_KEYS: Prefix<Json> = "s3/keys/", Carried;
    /// Written together with the first key, so that there is only ever one first key.
    FIRST_ACCESS_KEY: Key<Text> = "s3/first-key", Carried;
    /// The object ownership of buckets that are created without one, by its name in S3.
    OBJECT_OWNERSHIP: Key<Text> = "s3/object-ownership", Carried;
    /// The limits of accounts.
    ACCOUNT_LIMITS: Prefix<Text> = "s3/limits/", Carried;
    /// The named keys of SSE-KMS, and their versions.
    NAMED_KEYS: Prefix<Tagged> = "s3/kms/", Carried;
    /// Webhooks, by cluster and name. A copy of the cluster calls nobody until its administrator says so.
    WEBHOOKS: Prefix<Tagged> = "webhooks/", Stays;

    // Jobs

    /// The elected node.
    JOB_COORDINATOR: Key<Custom> = "mapreduce/coordinator", Stays;
    /// The number of the next job.
    NEXT_JOB: Key<Custom> = "mapreduce/next", Carried;
    /// The job that a submission became.
    JOB_TOKENS: Prefix<Custom> = "mapreduce/token/", Carried;
    /// What was submitted.
    JOB_SPECS: Prefix<Custom> = "mapreduce/spec/", Carried;
    /// The status of each job.
    JOB_STATES: Prefix<Custom> = "mapreduce/state/", Carried;
    /// Jobs that have not ended.
    ACTIVE_JOBS: Prefix<Custom> = "mapreduce/active/", Live;
    /// Jobs whose splits are complete.
    JOB_PLANS: Prefix<Custom> = "mapreduce/plan/", Carried;
    /// What each map task reads.
    JOB_SPLITS: Prefix<Custom> = "mapreduce/split/", Carried;
    /// Which attempt is the result of each task.
    DONE_TASKS: Prefix<Custom> = "mapreduce/done/", Carried;
    /// Jobs whose plan, splits and results are to be deleted.
    JOB_GARBAGE: Prefix<Custom> = "mapreduce/garbage/", Live;

    // Services

    /// The common prefix of all records of services.
    SERVICES: Prefix<Custom> = "services/", Live;
    /// What is deployed.
    SERVICE_ENTRIES: Prefix<Json> = "services/entry/", Live;
    /// Who serves a service.
    SERVICE_VIEWS: Prefix<Json> = "services/view/", Live;
    /// How often a backup took over.
    SERVICE_FAIL_OVERS: Prefix<Json> = "services/fail-overs/", Live;
    /// The shard of a service's durable log. It stands beside the entry, which earlier releases send to each other.
    SERVICE_LOG_SHARDS: Prefix<Json> = "services/log/", Live;
    /// What every node needs to know of the options of a service.
    SERVICE_PROFILES: Prefix<Tagged> = "services/profile/", Live;
    /// The options of each deployment.
    SERVICE_OPTIONS: Prefix<Tagged> = "services/options/", Live;
    /// Who has deployed a service, or uploaded its module.
    SERVICE_OWNERS: Prefix<Json> = "services/owner/", Live;

    // Backups and images

    /// The common prefix of all records about backups.
    BACKUP: Prefix<Custom> = "backup/", Stays;
    /// The schedule, and how its last runs have ended.
    BACKUP_SCHEDULE: Key<Json> = "backup/schedule", Stays;
    /// Who set the schedule. It stands beside that record, which earlier releases rewrite and send to each other.
    BACKUP_OWNER: Key<Json> = "backup/owner", Stays;
    /// The number of the node that makes a backup, under a lease.
    BACKUP_RUNNING: Key<Text> = "backup/running", Stays;
    /// Exists while the newest backup in the target is damaged.
    BACKUP_DAMAGED: Key<Text> = "backup/damaged", Stays;
    /// The expired backup that waits for a person, if the schedule's last run has no other error. It counts only
    /// while it has the revision of the schedule.
    BACKUP_HELD: Key<Text> = "backup/held", Stays;
    /// What the last backup protects, whoever has made it.
    LAST_BACKUP: Key<Json> = "backup/last", Stays;
    /// In front of [live](Fate::Live) keys while the cluster is closed. It sorts before all that are carried.
    HELD: Prefix<Custom> = "image/held/", Stays;
    /// Exists while the cluster is being loaded.
    UNFINISHED_LOAD: Key<Json> = "image/unfinished", Stays;
    /// Its revisions are the epochs of loaders.
    LOAD_EPOCH: Key<Text> = "image/epoch", Stays;
    /// The image of another cluster that this one began with.
    ORIGIN: Key<Json> = "image/origin", Stays;
    /// The times of images that were backed up. A cluster that was set back to before one lacks its key.
    TAKEN_IMAGES: Prefix<Text> = "image/taken/", Stays;

    // Standbys

    /// The common prefix of all records about the other site.
    STANDBY: Prefix<Custom> = "standby/", Stays;
    /// In a standby: whom to follow, and what an operator wishes.
    STANDBY_ORDER: Key<Json> = "standby/order", Stays;
    /// In a standby: how far the follower is, written under its epoch.
    STANDBY_STATE: Key<Json> = "standby/state", Stays;
    /// In a primary: how far each standby is.
    STANDBYS: Prefix<Json> = "standby/by/", Stays;
    /// In a primary: written by each standby in each round.
    STANDBY_MARKS: Prefix<Json> = "standby/mark/", Stays;
    /// In a primary: exists from when a standby stops over lost data until its next report.
    STOPPED_STANDBYS: Prefix<Json> = "standby/stopped/", Stays;
    /// In a primary: when the login of each standby expires.
    STANDBY_LOGINS: Prefix<Json> = "standby/login/", Stays;
    /// In a primary: the link to the cluster whose place it has taken.
    FORMER_PRIMARY: Prefix<Json> = "standby/former/", Stays;
    /// In a primary: the standbys that have taken its place, and told it so.
    SUCCESSORS: Prefix<Json> = "standby/successor/", Stays;
    /// In a primary: exists while it may be closed for a standby's sake, and is true while all of it is.
    HALTED: Key<Json> = "standby/halted", Stays;

    // Disasters

    /// Says in words which lost group was last removed. To backups and standbys that would look like a deletion.
    LOSS: Key<Text> = "cluster/loss", Stays;
    /// The numbers of the lost nodes, written before groups are revived in place. What is lacking afterwards may not
    /// have been deleted.
    REVIVAL: Key<Text> = "cluster/revival", Stays;
    /// How the cluster was last forced.
    RECOVERY: Key<Json> = "cluster/recovery", Stays;
    /// The watermarks of groups and the rollbacks that were found, by cluster.
    ROLLBACKS: Prefix<Json> = "rollback/", Stays;
}

/// What the keys that an image has begin with, ascending.
pub fn carried() -> Vec<&'static str> {
    outermost(|fate| fate != Fate::Stays)
}

/// What the carried keys that nodes act on begin with, ascending.
pub fn live() -> Vec<&'static str> {
    outermost(|fate| fate == Fate::Live)
}

/// The fate of a key, if the schema has it.
pub fn fate_of(key: &[u8]) -> Option<Fate> {
    ALL.iter().find(|entry| entry.covers(key)).map(|entry| entry.fate)
}

fn outermost(is_wanted: fn(Fate) -> bool) -> Vec<&'static str> {
    let wanted = ALL.iter().filter(|entry| is_wanted(entry.fate));
    let outer = wanted.filter(|entry| !ALL.iter().any(|other| entry.lies_in(other)));
    let mut keys = Vec::from_iter(outer.map(|entry| entry.key));
    keys.sort_unstable();
    keys
}
