//! What mounts do to versions, images and other commands. The simulator's world `mounts` has the rest.

use onefold_files_api::image::LoadStep;
use onefold_files_api::lock::{HOLD_HEADER, ON};
use onefold_files_api::mount::*;
use onefold_types::{ClusterTime, Feature};

use super::*;

impl Store {
    pub(super) fn operate(&mut self, operation: Operation) -> Outcome {
        let command = MountCommand { bucket: BUCKET.into(), token: Token(1), now: 0, operation };
        let reply = self.run(Command::Mount(command.into()));
        self.check();
        let Ok(Reply::Mount(outcome)) = reply else { panic!("{reply:?}") };
        *outcome
    }

    pub(super) fn mount(&mut self) {
        self.operate(Operation::Begin { mounted: Mounted::default(), before: None });
    }

    pub(super) fn stat(&self, key: &str) -> Stat {
        let found = self.query().answer_mount(BUCKET, &Question::Folder(key.into()));
        let Ok(Outcome::Stats(stats)) = found else { panic!("{found:?}") };
        stats[0].unwrap()
    }

    pub(super) fn target(&self, key: &str) -> Target {
        Target { key: key.into(), ino: self.stat(key).ino }
    }

    pub(super) fn at(&self, directory: &str, name: &str) -> Place {
        Place { directory: self.target(directory), name: name.into() }
    }

    fn create(&mut self, directory: &str, name: &str) -> Outcome {
        let posix = Posix { mode: mode::FILE, ..Posix::default() };
        self.operate(Operation::Create {
            place: self.at(directory, name),
            posix,
            content: Bytes::new(),
        })
    }

    fn write(&mut self, key: &str, text: &'static str) {
        let pieces = vec![Piece { offset: Some(0), bytes: text.into(), ..Piece::default() }];
        let edit = Some(Edit { pieces, is_first: true, ..Edit::default() });
        self.operate(Operation::Write { file: self.target(key), update: Update::default(), edit });
    }

    fn rename(&mut self, from: &str, to: &str) {
        self.run(Command::Rename { from: path(from), to: path(to), condition: Condition::Always })
            .unwrap();
    }

    fn rows_of_mounts(&self) -> usize {
        b"hlmv".iter().map(|tag| self.keys_of(*tag).len()).sum()
    }
}

pub(super) fn mounted() -> Store {
    let mut store = with_bucket();
    store.put("d/f", Content::inline("old".into())).unwrap();
    store.mount();
    store
}

#[test]
fn a_bucket_without_mounts_gets_nothing_new() {
    let mut store = with_bucket();
    store.put("d/f", Content::default()).unwrap();
    store.rename("d/", "e/");
    store.rename("e/f", "e/g");
    store.run(Command::Truncate { file: path("e/g"), size: 9 }).unwrap();
    let files = store.query().files_under(BUCKET, "", None, 9).unwrap();
    assert_eq!(
        (files.len(), files[0].1.info.attributes.size_bytes(), store.rows_of_mounts()),
        (1, 0, 0)
    );
}

#[test]
fn an_image_has_numbers_and_links_and_no_leases() {
    let (mut source, mut copy) = (mounted(), Store::default());
    source.operate(Operation::Link { file: source.target("d/f"), to: source.at("", "g") });
    source.rename("d/", "e/");
    source.put("d/f", Content::default()).unwrap();
    assert_ne!(source.stat("d/").ino, source.stat("e/").ino);
    for step in
        source.steps("~new").into_iter().chain([LoadStep::Reveal("~new".into(), BUCKET.into())])
    {
        copy.load(0, step).unwrap();
    }
    for key in ["", "d/", "d/f", "e/", "e/f", "g"] {
        assert_eq!(copy.stat(key), source.stat(key), "{key}");
    }
    assert_eq!(copy.create("", "h"), Outcome::Refused(Refusal::LeaseEnded));
    copy.mount();
    copy.write("g", "new");
    assert_eq!(copy.query().file(BUCKET, "e/f").unwrap().content.inline, "new");
}

#[test]
fn versions_never_change_and_only_an_unlocked_empty_one_goes() {
    let mut store = mounted();
    store
        .run(Command::SetVersioning { bucket: BUCKET.into(), versioning: Versioning::Enabled })
        .unwrap();
    store.create("", "free");
    store.create("", "held");
    let (key, changes) = ("held".into(), vec![(HOLD_HEADER.into(), Some(ON.into()))]);
    store
        .run(Command::ChangeHeaders {
            bucket: BUCKET.into(),
            key,
            version: None,
            expected: vec![],
            changes,
        })
        .unwrap();
    for (key, is_kept) in [("d/f", true), ("held", true), ("free", false)] {
        let (before, ino) = (store.query().file(BUCKET, key).unwrap(), store.stat(key).ino);
        store.write(key, "new");
        let kept = store.query().version(BUCKET, key, Some(before.info.attributes.version()));
        assert_eq!((kept.ok(), store.stat(key).ino), (is_kept.then_some(before), ino));
    }
}

#[test]
fn a_name_reaches_no_further_than_its_directory() {
    let mut store = mounted();
    for (name, refusal) in
        [("d/g", Refusal::Invalid), ("", Refusal::Invalid), ("d", Refusal::Exists)]
    {
        assert_eq!(store.create("", name), Outcome::Refused(refusal));
    }
    assert_eq!(store.create("d/f", "g"), Outcome::Refused(Refusal::NotDirectory));
}

#[test]
fn a_folder_that_becomes_a_bucket_leaves_no_empty_key() {
    let (mut by_mount, mut by_s3) = (mounted(), with_bucket());
    by_mount.create("d/", "g");
    by_s3.run(crate::StorageCommand::Enable.into()).unwrap();
    for key in ["d/", "d/f", "d/g"] {
        by_s3.put(key, Content::default()).unwrap();
    }
    for mut store in [by_mount, by_s3] {
        store.run(Command::CreateBucket { bucket: "other".into() }).unwrap();
        store.run(Command::Snapshot { from: path("d/"), to: "/other".parse().unwrap() }).unwrap();
        let files = store.query().files_under("other", "", None, 9).unwrap();
        assert_eq!(Vec::from_iter(files.iter().map(|it| &it.0)), ["f", "g"]);
        store.check();
    }
}

#[test]
fn undelete_is_bounded_by_name_and_all_rows_go_with_their_bucket() {
    let mut store = mounted();
    for _ in 0..20 {
        store.create("", "journal");
        store.operate(Operation::Remove(store.at("", "journal")));
    }
    assert_eq!(store.keys_of(b'T').len(), 10);
    store.rename("d/", "e/");
    store
        .run(command(Request::RemoveSome {
            bucket: BUCKET.into(),
            prefix: String::new(),
            removal: Removal::Final,
        }))
        .unwrap();
    store.run(Command::DeleteBucket { bucket: BUCKET.into() }).unwrap();
    assert_eq!(store.rows_of_mounts(), 4);
    store.run(Command::Reclaim { limit: 1000 }).unwrap();
    assert_eq!(store.rows_of_mounts(), 0);
}

/// The byte of the chunk that each byte of a file is; nothing in a hole.
fn sources(content: &Content) -> Vec<Option<u32>> {
    let of_extent =
        |it: Extent| (0..it.length).map(move |at| (!it.is_zeros()).then_some(it.offset + at));
    content.extents.iter().copied().flat_map(of_extent).collect()
}

impl Store {
    fn content(&self, key: &str) -> Content {
        self.query().file(BUCKET, key).unwrap().content
    }

    /// Writes three bytes at each offset, and does the same to a model of [`sources`].
    fn scatter(
        &mut self,
        chunk: ChunkId,
        cut: Option<u64>,
        offsets: impl Iterator<Item = u32>,
        model: &mut Vec<Option<u32>>,
    ) {
        model.truncate(cut.map_or(usize::MAX, |it| it as usize));
        let piece = |at: u32| {
            let (from, range) = (self.time as u32 * 20_000 + 2 * at, at as usize..at as usize + 3);
            model.resize(model.len().max(range.end), None);
            model.splice(range, (from..from + 3).map(Some));
            Piece {
                offset: Some(at.into()),
                extents: vec![extent(chunk, from, 3)],
                ..Piece::default()
            }
        };
        let edit = Some(Edit { cut, pieces: offsets.map(piece).collect(), ..Edit::default() });
        self.operate(Operation::Write {
            file: self.target("d/g"),
            update: Update::default(),
            edit,
        });
    }
}

/// With a file `d/g` of about 2,000 extents.
fn with_pages() -> (Store, ChunkId, Vec<Option<u32>>) {
    let (mut store, mut model) = (mounted(), Vec::new());
    let chunk = store.allocate(&[1]);
    store.create("d/", "g");
    store.scatter(chunk, None, (0..5000).step_by(5), &mut model);
    (store, chunk, model)
}

#[test]
fn a_write_changes_only_its_page_and_pages_go_with_their_file() {
    let (mut store, chunk, mut model) = with_pages();
    let pages = |store: &Store| {
        Vec::from_iter(store.keys_of(b'e').iter().map(|it| store.table.get(it).unwrap()))
    };
    let before = pages(&store);
    store.scatter(chunk, None, [2000].into_iter(), &mut model);
    assert_eq!(
        (before.len(), pages(&store).iter().filter(|it| !before.contains(it)).count()),
        (16, 1)
    );
    let (bucket, prefix) = (BUCKET.into(), "d/".into());
    store.run(command(Request::RemoveSome { bucket, prefix, removal: Removal::Final })).unwrap();
    while store.run(Command::Reclaim { limit: 1000 }) == Ok(Reply::Progress { more: true }) {}
    assert_eq!((pages(&store).len(), store.chunk(chunk).unwrap().references), (0, 0));
}

#[test]
fn a_join_leaves_what_was_written_since_it_began() {
    let (mut store, chunk, mut model) = with_pages();
    store.operate(Operation::Link { file: store.target("d/g"), to: store.at("", "link") });
    let (row, file) = store.query().row(BUCKET, "d/g").unwrap().unwrap();
    let copy = |(range, it): (core::ops::Range<u64>, &Extent)| {
        (range.start, (*it, vec![extent(chunk, range.start as u32, it.length)]))
    };
    let joined = crate::pages::placed(&file.content).map(copy).collect();
    store.scatter(chunk, None, [2001].into_iter(), &mut model);
    store.run(Command::Join { row, joined }).unwrap();
    store.check();
    let expected = (0..model.len())
        .map(|at| if (2000..2005).contains(&at) { model[at] } else { Some(at as u32) });
    let content = store.content("d/g");
    assert_eq!((sources(&content), content.extents.len()), (expected.collect(), 5));
    store.scatter(chunk, None, [0].into_iter(), &mut model);
    assert_eq!(store.content("link"), store.content("d/g"), "other names follow");
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(24)
    })]

    #[test]
    fn other_commands_see_no_pages(steps in prop::collection::vec((0..9, 0..6000_u32, 3..900_usize), 20)) {
        play_with_pages(steps);
    }
}

fn play_with_pages(steps: Vec<(i32, u32, usize)>) {
    let ((mut store, chunk, mut model), mut frozen) = (with_pages(), Vec::new());
    for (number, (kind, at, stride)) in steps.into_iter().enumerate() {
        store.scatter(
            chunk,
            (kind == 0).then_some(at.into()),
            (at..6000).step_by(stride),
            &mut model,
        );
        let (folder, file) = (format!("s{number}/"), format!("s{number}/g"));
        let command = match kind {
            1 | 2 => Command::Snapshot { from: path("d/"), to: path(&folder) },
            3 => Command::Copy {
                from: path("d/g"),
                to: path(&file),
                options: CopyOptions::default(),
            },
            4 => Command::Merge { limit: 1000 },
            5 => {
                model.resize(at as usize + 1, None);
                Command::Truncate { file: path("d/g"), size: u64::from(at) + 1 }
            }
            6 => {
                store.rename("d/g", "h");
                store.rename("h", "d/g");
                Command::Reclaim { limit: 1000 }
            }
            7 => {
                store.operate(Operation::Link {
                    file: store.target("d/g"),
                    to: store.at("", &number.to_string()),
                });
                continue;
            }
            0 => continue,
            _ => {
                let (row, file) = store.query().row(BUCKET, "d/g").unwrap().unwrap();
                let Some(from) = file.content.extents.into_iter().rfind(|it| !it.is_zeros()) else {
                    continue;
                };
                let to = Extent { chunk: store.allocate(&[1]), ..from };
                Command::Relocate { row, moves: vec![(from, vec![to])] }
            }
        };
        store.run(command).unwrap();
        store.check();
        frozen.extend((kind <= 3).then(|| (file, model.clone())));
    }
    for (key, model) in frozen.into_iter().chain([("d/g".into(), model)]) {
        let listed = store.query().files_under(BUCKET, &key, None, 1).unwrap();
        assert!(
            sources(&store.content(&key)) == model && sources(&listed[0].1.content) == model,
            "{key}"
        );
    }
}

#[test]
fn a_marker_keeps_its_bytes_when_its_folder_becomes_a_bucket() {
    let mut store = with_bucket();
    store.run(crate::StorageCommand::Enable.into()).unwrap();
    store.put("d/", Content::inline("bytes".into())).unwrap();
    store.run(Command::CreateBucket { bucket: "other".into() }).unwrap();
    store.run(Command::Snapshot { from: path("d/"), to: "/other".parse().unwrap() }).unwrap();
    assert_eq!(store.query().bucket("other").unwrap().used.bytes, 5);
}

#[test]
fn a_copy_onto_itself_is_the_same_inode_with_other_metadata() {
    use onefold_files_api::{Attributes, CopyOptions};

    for versioning in [Versioning::Never, Versioning::Enabled] {
        let mut store = mounted();
        store.run(Command::SetVersioning { bucket: BUCKET.into(), versioning }).unwrap();
        store.create("", "made");
        store.operate(Operation::Link { file: store.target("made"), to: store.at("", "twin") });
        store.operate(Operation::SetXattr {
            file: store.target("made"),
            name: "user.a".into(),
            value: Some("b".into()),
            exists: None,
        });
        for key in ["d/f", "made"] {
            let before = store.stat(key);
            let mut attributes = Attributes::default();
            attributes.metadata.insert("color".into(), "red".into());
            let options = CopyOptions { attributes: Some(attributes), ..CopyOptions::default() };
            let copy = Command::Copy { from: path(key), to: path(key), options }.keeping();
            store.run(copy.as_copy_onto_itself().unwrap()).unwrap();
            store.check();

            assert_eq!(store.stat(key), before, "{key}");
            let after = store.query().file(BUCKET, key).unwrap().info.attributes;
            assert_eq!(after.metadata["color"], "red");
        }
    }
}

#[test]
fn from_level_4_the_target_of_a_symbolic_link_is_not_changed_in_place() {
    let mut store = mounted();
    let posix = Posix { mode: mode::SYMLINK | 0o777, ..Posix::default() };
    store.operate(Operation::Create { place: store.at("", "link"), posix, content: "d/f".into() });
    let truncate = Command::Truncate { file: path("link"), size: 0 };
    let refused = store.run_at_level_4(truncate.clone());
    assert!(matches!(refused, Err(FilesError::Invalid { .. })), "{refused:?}");
    assert_eq!(store.stat("link").size, 3);
    store.run(truncate).unwrap();
}

#[test]
fn a_separated_name_keeps_its_bytes_and_leads_to_no_other() {
    let mut store = mounted();
    for name in ["kept", "apart"] {
        store.operate(Operation::Link { file: store.target("d/f"), to: store.at("", name) });
    }
    let file = store.target("d/f");
    let separate = Command::SeparateNames {
        bucket: BUCKET.into(),
        file: file.clone(),
        kept: vec!["kept".into()],
    };
    assert_eq!(store.run(separate), Ok(Reply::Done));
    store.write("d/f", "new");

    let read = |key| store.query().file(BUCKET, key).unwrap().content.inline;
    assert_eq!(["d/f", "kept", "apart"].map(read), ["new", "new", "old"]);
    assert_eq!(["d/f", "kept", "apart"].map(|key| store.stat(key).links), [2, 2, 1]);
    let path = vec![("apart".into(), file.ino)];
    let locate = Question::Locate { folder: "".into(), path, salt: 0 };
    assert_eq!(store.query().answer_mount(BUCKET, &locate), Ok(Outcome::Refused(Refusal::Stale)));
}

#[test]
fn a_name_with_an_acl_of_its_own_is_told_apart() {
    let mut store = mounted();
    for name in ["plain", "public"] {
        store.operate(Operation::Link { file: store.target("d/f"), to: store.at("", name) });
    }
    let change = Command::ChangeHeaders {
        bucket: BUCKET.into(),
        key: "public".into(),
        version: None,
        expected: vec![],
        changes: vec![("x-onefold-acl".into(), Some("everybody".into()))],
    };
    store.run(change).unwrap();
    let names = store.query().other_names(BUCKET, &store.target("d/f")).unwrap().unwrap();
    let names = Vec::from_iter(names.iter().map(|name| (&name.key[..], name.has_same_access)));
    assert_eq!(names, [("plain", true), ("public", false)]);
}

const TODAY_MS: u64 = 1 << 40;

/// Mounts with leases of 30 seconds that want the same lock.
struct Rivals(Store);

impl Rivals {
    fn new() -> Self {
        let mut store = with_bucket();
        store.put("f", Content::default()).unwrap();
        Self(store)
    }

    fn operate(&mut self, token: Token, time_ms: u64, operation: Operation) -> Outcome {
        let command = MountCommand { bucket: BUCKET.into(), token, now: 0, operation };
        let command = Command::Mount(command.into()).encode_at(Feature::ResumedLeases.level());
        let time = ClusterTime::new(Timestamp(time_ms), Timestamp(time_ms), true);
        let mut overlay = Overlay::new(&self.0.table);
        let reply = state::apply_in(crate::ROOT, (TERM, time), &mut overlay, &command);
        self.0.table.write(overlay.into_batch(b"")).unwrap();
        let Ok(Ok(Reply::Mount(outcome))) = reply else { panic!("{reply:?}") };
        *outcome
    }

    fn begin(&mut self, token: Token, time_ms: u64) {
        let mounted = Mounted { lease_ms: 30_000, ..Mounted::default() };
        self.operate(token, time_ms, Operation::Begin { mounted, before: None });
    }

    fn gets_lock(&mut self, token: Token, time_ms: u64) -> bool {
        let whole = Lock { is_flock: true, is_exclusive: true, start: 0, last: u64::MAX };
        let file = self.0.target("f");
        let lock =
            Operation::Lock { file, held: vec![whole], probe: None, wants_delegation: false };
        matches!(self.operate(token, time_ms, lock), Outcome::Locked { .. })
    }

    /// From this time on, a mount that renews its lease waits for the lock just as long as a lease lasts.
    fn assert_waits_one_lease(&mut self, token: Token, start_ms: u64) {
        for waited_ms in [0, 10_000, 20_000, 29_000] {
            assert!(!self.gets_lock(token, start_ms + waited_ms), "{waited_ms}");
            self.operate(token, start_ms + waited_ms, Operation::Renew(String::new()));
        }
        assert!(self.gets_lock(token, start_ms + 31_000));
    }
}

#[test]
fn the_lock_of_a_mount_that_died_under_wrong_clocks_ends_one_lease_after_their_correction() {
    const LATER_YEAR_MS: u64 = TODAY_MS + (1 << 35);
    let mut rivals = Rivals::new();
    rivals.begin(Token(1), LATER_YEAR_MS);
    assert!(rivals.gets_lock(Token(1), LATER_YEAR_MS));
    rivals.begin(Token(2), TODAY_MS);
    rivals.assert_waits_one_lease(Token(2), TODAY_MS);
}

#[test]
fn an_outage_does_not_count_against_the_holder_of_a_lock() {
    let mut rivals = Rivals::new();
    rivals.begin(Token(1), TODAY_MS);
    rivals.begin(Token(2), TODAY_MS);
    assert!(rivals.gets_lock(Token(1), TODAY_MS));
    rivals.assert_waits_one_lease(Token(2), TODAY_MS + 100_000);
}

#[test]
fn a_lease_is_resumed_only_with_locks_that_it_still_has() {
    let mut store = with_bucket();
    store.mount();
    store.put("f", Content::default()).unwrap();
    let file = store.target("f");
    let shared = Lock { is_flock: false, is_exclusive: false, start: 0, last: 9 };
    let exclusive = Lock { is_exclusive: true, ..shared };
    let mut operate = |token, operation| {
        let command = MountCommand { bucket: BUCKET.into(), token, now: 0, operation };
        let Ok(Reply::Mount(outcome)) = store.run(Command::Mount(command.into())) else { panic!() };
        *outcome
    };
    let lock = |lock| Operation::Lock {
        file: file.clone(),
        held: vec![lock],
        probe: None,
        wants_delegation: false,
    };
    let resume = |before, locks| Operation::Resume { folder: String::new(), before, locks };
    let ended = Outcome::Refused(Refusal::LeaseEnded);
    let [first, second, third, other] = [11, 12, 13, 14].map(Token);
    for token in [first, other] {
        operate(
            token,
            Operation::Begin {
                mounted: Mounted { lease_ms: 60_000, ..Mounted::default() },
                before: None,
            },
        );
    }
    operate(first, lock(shared));

    assert_eq!(operate(second, resume(first, vec![(file.ino, vec![exclusive])])), ended);
    assert_eq!(operate(second, resume(first, vec![(file.ino, vec![shared])])), Outcome::Done);
    assert_eq!(operate(first, lock(shared)), ended);
    assert_eq!(operate(other, lock(exclusive)), Outcome::Conflict(Some(shared)));

    assert_eq!(operate(third, resume(first, Vec::new())), ended);
    assert_eq!(operate(third, resume(second, Vec::new())), Outcome::Done);
    assert!(matches!(operate(other, lock(exclusive)), Outcome::Locked { .. }));
    store.check();
}
