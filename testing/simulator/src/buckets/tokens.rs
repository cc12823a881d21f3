//! Clients that put, read, remove and rename the same few keys of three buckets at once. The history of each key
//! has to be linearizable.

use onefold_checker::linearizability::{Model, Operation, check};
use onefold_files_api::{
    Condition, CreateOptions, FilePath, FilesError, Removal, content::Content,
};
use onefold_files_namespace::{Command, FileRecord, Lookup};

use super::client::Client;
use super::world::{MILLISECOND, Micros, idle};
use crate::violation::{Checked, Violation};

pub(super) const BUCKETS: [&str; 3] = ["tokens-0", "tokens-1", "tokens-2"];

/// The key that is put once, and then only renamed.
pub(super) const KEPT: &str = "kept";

/// Each key, and what is renamed to move it: itself, or its folder.
const KEYS: [(&str, &str); 3] = [(KEPT, KEPT), ("file", "file"), ("folder/file", "folder/")];

const CONFIGURATIONS_MAX: usize = 5_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Input {
    Put(usize, u64),
    Get(usize),
    Remove(usize),
    /// Unless the target exists.
    Rename(usize, usize),
}

/// The key, and an operation on it. A get answers the value, a rename `Some(0)` if it succeeds.
pub(super) type Recorded = (usize, Operation<Input, Option<u64>>);

/// One key in each of the buckets.
struct Token;

impl Model for Token {
    type State = [Option<u64>; BUCKETS.len()];
    type Input = Input;
    type Output = Option<u64>;

    fn initial(&self) -> Self::State {
        Self::State::default()
    }

    fn apply(&self, state: &Self::State, input: &Input) -> (Self::State, Option<u64>) {
        let mut next = *state;
        match *input {
            Input::Put(bucket, value) => next[bucket] = Some(value),
            Input::Get(bucket) => return (next, state[bucket]),
            Input::Remove(bucket) => next[bucket] = None,
            Input::Rename(from, to) if state[from].is_some() && state[to].is_none() => {
                next.swap(from, to);
                return (next, Some(0));
            }
            Input::Rename(..) => {}
        }
        (next, None)
    }

    fn overwrites(&self, _: &Input) -> bool {
        false
    }

    fn observes(&self, input: &Input) -> bool {
        matches!(input, Input::Get(_) | Input::Rename(..))
    }
}

pub(super) async fn perform(client: &Client, place: usize, input: Input) -> Recorded {
    let ((key, renamed), called) = (KEYS[place], client.shared.lock().now);
    let path = |bucket: usize| FilePath::new(BUCKETS[bucket], renamed).expect("a valid path");
    let output = match input {
        Input::Put(bucket, value) => {
            let put = |extents| Command::PutFile {
                bucket: BUCKETS[bucket].to_owned(),
                key: key.to_owned(),
                content: Content::in_chunks(extents),
                etag: value.to_string(),
                options: CreateOptions::default(),
            };
            client.write(10, put).await.map(|_| None)
        }
        Input::Get(bucket) => {
            let found =
                client.read(|| Lookup::File(BUCKETS[bucket].to_owned(), key.to_owned())).await;
            found.and_then(FileRecord::try_from).map(|file| file.info.etag.parse().ok())
        }
        Input::Remove(bucket) => {
            let (bucket, keys) = (BUCKETS[bucket].to_owned(), vec![key.to_owned()]);
            client
                .run(Command::Remove { bucket, keys, removal: Removal::Final })
                .await
                .map(|_| None)
        }
        Input::Rename(from, to) => {
            let rename =
                Command::Rename { from: path(from), to: path(to), condition: Condition::IfAbsent };
            client.run(rename).await.map(|_| Some(0))
        }
    };
    let output = match output {
        Err(FilesError::NoSuchKey { .. } | FilesError::PreconditionFailed { .. }) => None,
        output => output.unwrap_or_else(|error| panic!("{input:?} of {key} fails: {error}")),
    };
    (place, Operation { input, output: Some(output), called, returned: client.shared.lock().now })
}

/// One client, until a time.
pub(super) async fn play(client: Client, until: Micros) -> Vec<Recorded> {
    let mut history = Vec::new();
    while client.shared.lock().now < until {
        let (place, bucket) = (client.below(3) as usize, client.below(3) as usize);
        let inputs = match client.below(10) {
            0..2 if place > 0 => vec![Input::Put(bucket, client.shared.lock().random.any())],
            2 if place > 0 => vec![Input::Remove(bucket)],
            0..6 => vec![Input::Rename(bucket, (bucket + 1 + client.below(2) as usize) % 3)],
            _ => (0..3).map(|step| Input::Get((bucket + step) % 3)).collect(),
        };
        for input in inputs {
            history.push(perform(&client, place, input).await);
        }
        idle(&client.shared, 30 * MILLISECOND).await;
    }
    history
}

pub(super) fn judge(history: &[Recorded]) -> Checked {
    for (place, (key, _)) in KEYS.iter().enumerate() {
        let of_key =
            Vec::from_iter(history.iter().filter(|it| it.0 == place).map(|it| it.1.clone()));
        check(&Token, &of_key, CONFIGURATIONS_MAX).map_err(|unproven| Violation {
            invariant: "operations across groups are linearizable",
            detail: format!("{key}: {unproven}"),
        })?;
    }
    Ok(())
}
