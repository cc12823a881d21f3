//! Who may write beside an exclusive mount, and what its operations do.

use onefold_files_api::ErrorKind;
use onefold_files_api::image::{Load, LoadStep};
use onefold_files_api::mount::*;

use super::*;

const LEASE_MS: u32 = 1000;
const ENDED: Outcome = Outcome::Refused(Refusal::LeaseEnded);

fn mounted(at: &str) -> Mounted {
    Mounted { at: at.into(), lease_ms: LEASE_MS, ..Mounted::default() }
}

fn exclusive(at: &str) -> Operation {
    Operation::BeginExclusive { mounted: mounted(at), before: None }
}

fn operate_as(store: &mut Store, token: u128, operation: Operation) -> Result<Reply, ErrorKind> {
    let command = MountCommand { bucket: BUCKET.into(), token: Token(token), now: 0, operation };
    store.run(Command::Mount(command.into())).map_err(|error| error.kind())
}

fn mounted_exclusively() -> Store {
    let mut store = with_bucket();
    for key in ["d/f", "d/g"] {
        store.put(key, Content::inline("old".into())).unwrap();
    }
    store.operate(exclusive("here"));
    store
}

fn removal(store: &Store, names: &[&str]) -> Operation {
    let names = names.iter().map(|name| name.to_string()).collect();
    Operation::RemoveFiles { directory: store.target("d/"), names, time: 7 }
}

#[test]
fn others_write_only_after_the_lease_and_nothing_deferred_follows_them() {
    let mut store = mounted_exclusively();
    assert_eq!(store.put("d/f", Content::default()).unwrap_err().kind(), ErrorKind::Protected);
    let begin = |mounted| Operation::Begin { mounted, before: None };
    assert_eq!(operate_as(&mut store, 2, begin(mounted("there"))), Err(ErrorKind::Protected));
    assert_eq!(operate_as(&mut store, 2, exclusive("there")), Err(ErrorKind::Invalid));
    operate_as(&mut store, 2, begin(Mounted { is_read_only: true, ..mounted("there") })).unwrap();
    let remove = Operation::Remove(store.at("d/", "f"));
    assert_eq!(operate_as(&mut store, 2, remove), Err(ErrorKind::Protected));

    store.time += u64::from(LEASE_MS);
    store.put("d/f", Content::default()).unwrap();
    assert_eq!(store.operate(removal(&store, &["f"])), ENDED);
}

#[test]
fn the_next_mount_on_the_same_directory_waits_for_the_lease() {
    let mut store = mounted_exclusively();
    let early = operate_as(&mut store, 2, exclusive("here"));
    assert_eq!(early, Ok(Reply::Mount(Outcome::Refused(Refusal::Exists).into())));
    let renewed = store.operate(Operation::Renew(String::new()));
    assert_eq!(renewed, Outcome::Refused(Refusal::NotPermitted));
    store.time += u64::from(LEASE_MS);
    operate_as(&mut store, 2, exclusive("here")).unwrap();
    assert_eq!(store.operate(removal(&store, &["f"])), ENDED);
    let again = Operation::BeginExclusive { mounted: mounted("here"), before: Some(Token(1)) };
    assert_eq!(operate_as(&mut store, 3, again), Err(ErrorKind::Invalid));
}

#[test]
fn a_load_ends_the_lease() {
    let mut store = mounted_exclusively();
    let settings = LoadStep::Settings(BUCKET.into(), Vec::new());
    let steps = vec![LoadStep::Close("a standby".into()), settings, LoadStep::Open];
    store.run(Command::Load(Load { epoch: 1, steps })).unwrap();
    assert_eq!(store.operate(removal(&store, &["f"])), ENDED);
}

#[test]
fn a_batch_skips_what_is_gone_and_leaves_its_directory() {
    let mut store = mounted_exclusively();
    let directory = store.stat("d/").ino;
    let start = store.position();
    assert_eq!(store.operate(removal(&store, &["f", "gone", "g", "f"])), Outcome::Done);
    assert_eq!(store.told("", &start), ["deleted d/f", "deleted d/g", "created d/"]);
    assert_eq!(store.stat("d/").ino, directory);
    assert_eq!(store.stat("d/").posix.mtime, 7);
}

#[test]
fn a_file_that_comes_with_its_bytes_is_created_once_and_has_the_number_that_was_shown() {
    for versioning in [None, Some(Versioning::Enabled)] {
        let mut store = mounted_exclusively();
        if let Some(versioning) = versioning {
            store.run(Command::SetVersioning { bucket: BUCKET.into(), versioning }).unwrap();
        }
        let posix = Posix { mode: mode::FILE, ..Posix::default() };
        let file = NewFile { place: store.at("", "new"), posix, serial: 5, directory_time: 0 };
        let edit = Some(Edit { size_min: 9, is_first: true, ..Edit::default() });
        let update = Update::default();
        let create = Operation::CreateWritten { file, update, edit, stays_open: false };
        let start = store.position();
        store.operate(create.clone());
        assert_eq!(store.told("", &start), ["written new", "created new"]);
        assert_eq!(store.stat("new").ino, Token(1).ino(5));
        assert_eq!(store.stat("new").size, 9);
        assert_eq!(store.operate(create.clone()), Outcome::Refused(Refusal::Exists));

        store.mount();
        assert_eq!(store.operate(create), Outcome::Refused(Refusal::NotPermitted));
    }
}
