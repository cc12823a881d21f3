//! Repositories under crashes, damage and each other.

mod fakes;
mod layers;

use std::sync::Arc;

use futures::TryStreamExt;
use onefold_cipher::Key;
use onefold_image::{ImageError, Source};
use onefold_types::{ClusterId, Timestamp};

use crate::*;
use fakes::{Files, Memory, Nodes};

const MIB: u32 = 1 << 20;

async fn repository() -> (Arc<Memory>, Repository) {
    let memory = Arc::<Memory>::default();
    let repository = memory.open(None).await.expect("it is made");
    (memory, repository)
}

async fn create(repository: &Repository, files: &Files) -> Result<Backup, Error> {
    repository.create(files, CreateOptions::default(), &Meter::new(0)).await
}

/// Reads a backup as a restore does. Panics at a wrong byte.
async fn compare(repository: &Repository, choice: Choice, files: &Files) -> Result<(), Error> {
    let stored = repository.stored(choice, Meter::new(0).into()).await?;
    assert_eq!(stored.manifest(), files.manifest());
    for part in files.manifest.parts() {
        let pages: Vec<_> = stored.pages(&part).try_collect().await?;
        assert!(pages == files.pages(&part).try_collect::<Vec<_>>().await?, "{part}");
    }
    for blob in &files.blobs {
        assert!(stored.blob(*blob).await? == files.blob(*blob).await?, "{blob:?}");
    }
    drop(stored);
    repository.close().await;
    Ok(())
}

/// For each backup, whether it is whole.
async fn whole(repository: &Repository) -> Vec<bool> {
    let verdicts = repository.verify(None, Depth::Bytes, &Meter::new(0)).await.expect("verdicts");
    repository.close().await;
    verdicts.iter().map(|verdict| verdict.problem.is_none()).collect()
}

#[tokio::test]
async fn small_files_share_requests_and_are_read_from_the_cluster_once() {
    let (memory, repository) = repository().await;
    let (first, second) = (Files::new(0..20_000, 500), Files::new(0..20_010, 500));
    let made = create(&repository, &first).await.expect("a backup");
    assert_eq!(memory.objects().names("packs/").len(), 2);
    let again = create(&repository, &first).await.expect("a backup");
    assert_eq!((again.stored_bytes, made.read_bytes - again.read_bytes), (0, 20_000 * 500));
    let more = create(&repository, &second).await.expect("a backup");
    assert!(more.stored_bytes < made.stored_bytes / 100, "{}", more.stored_bytes);

    memory.objects().reads = 0;
    compare(&repository, Choice::Newest, &second).await.expect("it is whole");
    assert!(memory.objects().reads < 250, "200 pages, and {}", memory.objects().reads);
    compare(&repository, Choice::Named(made.name), &first).await.expect("it is whole");
}

#[tokio::test]
async fn packers_share_a_backup_store_no_content_twice_and_may_fail() {
    let (_, repository) = repository().await;
    // Six batches. The bytes of a blob follow from its chunk, so the last one repeats the first.
    let mut files = Files::new(0..5 << 14, 9);
    let again = files.blobs[..1 << 14].iter().map(|it| onefold_image::Blob { offset: 9, ..*it });
    files.blobs.extend(again.collect::<Vec<_>>());
    let (batches, stored) = Default::default();
    let nodes = Nodes { repository: &repository, files: &files, batches, stored };
    let (options, meter) = (CreateOptions::default(), Meter::new(0));
    let made =
        repository.create_with(&files, options, &meter, Some(&nodes)).await.expect("a backup");
    assert_eq!(*nodes.stored.lock().expect("no test panics with it"), [1, 0, 1, 2]);
    assert_eq!(made.read_bytes, made.bytes);
    assert_eq!(whole(&repository).await, [true]);
    compare(&repository, Choice::Newest, &files).await.expect("it is whole");
}

#[tokio::test]
async fn a_crash_at_any_write_or_removal_leaves_only_whole_backups() {
    let (before, repository) = repository().await;
    let (old, new) = (Files::new(0..2, MIB), Files::new(1..11, MIB));
    let first = create(&repository, &old).await.expect("a backup").name;
    for changes in 0.. {
        let memory = before.copy();
        let repository = memory.open(None).await.expect("it opens");
        memory.objects().changes_left = Some(changes);
        let made = create(&repository, &new).await;
        let pruned = match &made {
            Ok(_) => repository.prune(vec![first]).await.ok(),
            Err(_) => None,
        };
        memory.objects().changes_left = None;
        assert!(whole(&repository).await.iter().all(|is_whole| *is_whole), "after {changes}");
        let newest = if made.is_ok() { &new } else { &old };
        compare(&repository, Choice::Newest, newest).await.expect("it is whole");
        if pruned.is_some() {
            assert!(changes > 6, "{changes}");
            return;
        }
    }
}

#[tokio::test]
async fn an_interrupted_backup_is_none_and_the_next_goes_on_from_it() {
    let (memory, repository) = repository().await;
    // Small blobs are kept by whole pieces, here of 105.
    let mut files = Files { lost: Some(950), ..Files::new(0..1000, 5000) };
    let error = create(&repository, &files).await.expect_err("the image is lost");
    assert!(matches!(error, Error::Image(ImageError::Lost(_))), "{error}");
    assert!(repository.backups().await.expect("a listing").is_empty());
    files.lost = None;
    let made = create(&repository, &files).await.expect("a backup");
    assert!(made.read_bytes < 110 * 5000, "{}", made.read_bytes);
    assert!(memory.objects().names("unfinished/").is_empty());
    compare(&repository, Choice::Newest, &files).await.expect("it is whole");
}

#[tokio::test]
async fn damage_anywhere_is_found_and_the_next_backup_does_without_it() {
    for key in [None, Some(Key::random())] {
        let (before, files) = (Arc::<Memory>::default(), Files::new(0..150, 40));
        let repository = before.open(key.as_ref()).await.expect("it is made");
        create(&repository, &files).await.expect("a backup");
        let objects = before.objects().clone();
        for name in [objects.names("backups/"), objects.names("packs/")].concat() {
            let length = objects.all[&name].0.len();
            for (at, is_cut) in
                (0..length).step_by(length / 20).flat_map(|at| [(at, false), (at, true)])
            {
                let memory = before.copy();
                let repository = memory.open(key.as_ref()).await.expect("it opens");
                memory.objects().change(&name, |bytes| match is_cut {
                    true => bytes.truncate(at),
                    false => bytes[at] ^= 0xff,
                });
                let case = format!("{name} at {at}, cut: {is_cut}");
                let opened = repository.stored(Choice::Newest, Meter::new(0).into()).await;
                drop(opened.expect("the head and the index have spares"));
                let read = compare(&repository, Choice::Newest, &files).await;
                let is_left_out = matches!(read, Err(Error::Image(ImageError::Unreadable(_))));
                assert!(read.is_ok() || is_cut && is_left_out, "{case}");
                assert_eq!(whole(&repository).await, [false], "{case}");
                create(&repository, &files).await.expect("a backup");
                compare(&repository, Choice::Newest, &files).await.expect(&case);
            }
        }
    }
}

#[tokio::test]
async fn verifying_writes_a_damaged_spare_anew() {
    let (memory, repository) = repository().await;
    let files = Files::new(0..10, 40);
    create(&repository, &files).await.expect("a backup");
    let spares = memory.objects().names("spares/");
    assert!(spares.len() > 1, "{spares:?}");
    for name in &spares {
        memory.objects().change(name, |bytes| bytes.truncate(3));
    }
    assert_eq!(whole(&repository).await, [true]);

    let heads = memory.objects().names("backups/");
    memory.objects().change(&heads[0], |head| head.truncate(3));
    compare(&repository, Choice::Newest, &files).await.expect("the head's spare is whole");
    assert!(spares.iter().all(|name| memory.objects().all[name].0.len() > 3));
}

#[tokio::test]
async fn a_bad_sector_among_small_files_costs_none_of_them() {
    let (memory, repository) = repository().await;
    let files = Files::new(0..100, 5000);
    create(&repository, &files).await.unwrap();
    assert!(memory.objects().bytes() < 103 * 5000, "{}", memory.objects().bytes());
    let pack = memory.objects().names("packs/").remove(0);
    memory.objects().change(&pack, |bytes| bytes[40_960..45_056].fill(0));
    for bad_sector in [None, Some(40_960)] {
        memory.objects().bad_sector = bad_sector;
        compare(&repository, Choice::Newest, &files).await.unwrap();
        assert_eq!(whole(&repository).await, [false]);
    }
}

const KEEP_TWO: onefold_admin::Retention =
    onefold_admin::Retention { last: 2, daily: 0, weekly: 0, monthly: 0 };

#[tokio::test]
async fn a_retention_keeps_the_last_backup_before_the_cluster_lost_most_files() {
    let (_, repository) = repository().await;
    let mut names = Vec::new();
    let mut held = Vec::new();
    for count in [100, 100, 0, 0, 0, 60] {
        let mut files = Files::new(0..count, 9);
        files.manifest.buckets[0].files = count;
        let made = create(&repository, &files).await.expect("a backup").name;
        names.push(made);
        let by_hand = repository.expired(Some(KEEP_TWO), &[]).await.expect("it is sorted out");
        let staying = repository.prune_unattended(KEEP_TWO, made).await.expect("it is pruned");
        assert_eq!(by_hand.held, staying);
        held.push(Vec::from_iter(staying.iter().map(|held| held.name)));
        assert_eq!(whole(&repository).await.len(), names.len().min(2) + held[held.len() - 1].len());
    }
    assert_eq!(held, [vec![], vec![], vec![], vec![names[1]], vec![names[1]], vec![names[1]]]);
}

#[tokio::test]
async fn the_last_backup_before_a_loss_stays_until_it_is_named() {
    let (_, repository) = repository().await;
    let mut files = Files::new(0..3, 9);
    let before = create(&repository, &files).await.unwrap().name;
    files.loss = Some("a group was given up".to_owned());
    for _ in 0..5 {
        let made = create(&repository, &files).await.unwrap().name;
        repository.prune_unattended(KEEP_TWO, made).await.unwrap();
        files.loss = None;
    }
    let expired = repository.expired(Some(KEEP_TWO), &[]).await.unwrap();
    assert!(expired.removable.is_empty());
    let reason = "a group was given up".to_owned();
    assert_eq!(expired.held, [Held { name: before, reason, is_permanent: true }]);
    let named = repository.expired(Some(KEEP_TWO), &[before]).await.unwrap();
    assert_eq!(named.removable, [before]);
}

#[tokio::test]
async fn the_earlier_backups_stay_as_long_as_the_last_one_before_a_loss() {
    let (_, repository) = repository().await;
    let mut files = Files::new(0..3, 9);
    let mut names = Vec::new();
    for has_lost in [false, false, true, false, false] {
        files.loss = has_lost.then(|| "the cluster was set back".to_owned());
        names.push(create(&repository, &files).await.unwrap().name);
    }
    assert_eq!(repository.expired(Some(KEEP_TWO), &[]).await.unwrap().removable, [names[2]]);
    repository.prune(vec![names[1]]).await.unwrap();
    let expired = repository.expired(Some(KEEP_TWO), &[]).await.unwrap();
    assert_eq!(expired.removable, [names[0], names[2]]);
}

#[tokio::test]
async fn a_damaged_backup_pushes_out_no_other_one() {
    let (memory, repository) = repository().await;
    let oldest = create(&repository, &Files::new(0..3, 9)).await.unwrap().name;
    create(&repository, &Files::new(3..6, 9)).await.unwrap();
    let intact = memory.objects().names("packs/");
    create(&repository, &Files::new(6..9, 9)).await.unwrap();
    assert_eq!(repository.expired(Some(KEEP_TWO), &[]).await.unwrap().removable, [oldest]);

    memory.objects().all.retain(|name, _| !name.starts_with("packs/") || intact.contains(name));
    let expired = repository.expired(Some(KEEP_TWO), &[]).await.unwrap();
    assert!(expired.removable.is_empty());
    assert_eq!(expired.held[0].name, oldest);
}

#[tokio::test]
async fn the_loss_of_any_object_but_a_pack_costs_nothing() {
    let key = Key::random();
    let intact = Arc::<Memory>::default();
    let files = Files::new(0..3, 9);
    create(&intact.open(Some(&key)).await.unwrap(), &files).await.unwrap();
    let names = intact.objects().names("");
    for name in names.iter().filter(|name| !name.starts_with("packs/")) {
        let flipped = intact.copy();
        flipped.objects().change(name, |bytes| {
            let at = bytes.len() - 10;
            bytes[at] ^= 1;
        });
        let removed = intact.copy();
        removed.objects().all.remove(name);
        for memory in [flipped, removed] {
            let repository = memory.open(Some(&key)).await.expect(name);
            compare(&repository, Choice::Newest, &files).await.expect(name);
        }
    }
}

#[tokio::test]
async fn a_backup_whose_head_is_gone_is_reported_restored_and_kept() {
    let (memory, repository) = repository().await;
    let files = Files::new(3..6, 9);
    let oldest = create(&repository, &Files::new(0..3, 9)).await.unwrap().name;
    let oldest_pack = memory.objects().names("packs/").remove(0);
    let headless = create(&repository, &files).await.unwrap().name;
    memory.objects().all.remove(&format!("backups/{headless}"));
    repository.prune(Vec::new()).await.unwrap();
    compare(&repository, Choice::Newest, &files).await.unwrap();
    create(&repository, &Files::new(6..9, 9)).await.unwrap();
    assert_eq!(whole(&repository).await, [true, false, true]);

    // Release 0.4.0 prunes the oldest.
    memory.objects().all.remove(&format!("backups/{oldest}"));
    memory.objects().all.remove(&oldest_pack);
    assert_eq!(whole(&repository).await, [false, true]);
    repository.prune(vec![headless]).await.unwrap();
    assert_eq!(whole(&repository).await, [true]);
}

#[tokio::test]
async fn a_listing_that_lacks_the_backups_costs_no_data() {
    let (memory, repository) = repository().await;
    let made = create(&repository, &Files::new(0..10, 9)).await.expect("a backup").name;
    memory.objects().unlisted = Some("backups");
    let pruned = repository.prune_unattended(KEEP_TWO, made).await;
    assert!(matches!(pruned, Err(Error::Unlisted(_))), "{pruned:?}");
    memory.objects().unlisted = None;
    assert_eq!(whole(&repository).await, [true]);
}

#[tokio::test]
async fn no_older_backup_stands_in_for_a_damaged_one_of_the_wanted_time() {
    let (memory, repository) = repository().await;
    let older = create(&repository, &Files::new(0..1, 9)).await.expect("a backup").name;
    let newer = create(&repository, &Files::new(0..1, 9)).await.expect("a backup").name;
    memory.objects().change(&format!("backups/{newer}"), |head| head.truncate(3));
    assert_eq!(repository.choose(Choice::Before(newer.began())).await.unwrap().name, newer);
    memory.objects().all.remove(&format!("spares/{newer}"));
    let error = repository.choose(Choice::Before(newer.began())).await.expect_err("it is cut off");
    assert!(matches!(error, Error::Damaged { .. }), "{error}");
    let chosen = repository.choose(Choice::Before(older.began())).await.expect("it is whole");
    assert_eq!(chosen.name, older);
}

#[tokio::test]
async fn nothing_is_pruned_beside_a_backup_that_cannot_be_read() {
    let (memory, repository) = repository().await;
    let name = create(&repository, &Files::new(0..1, 9)).await.expect("a backup").name;
    memory
        .objects()
        .change(&format!("backups/{name}"), |head| head["onefold backup ".len()] = b'4');
    let error = create(&repository, &Files::new(0..1, 9)).await.expect_err("it is newer");
    assert!(matches!(error, Error::Newer(_)), "{error}");
    let error = repository.prune(Vec::new()).await.expect_err("its packs are unknown");
    assert!(matches!(error, Error::Unprunable(..)), "{error}");
    assert_eq!(memory.objects().names("packs/").len(), 1);
    repository.prune(vec![name]).await.expect("it is named");
    assert_eq!(memory.objects().names(""), [repository::MARKER]);
}

#[tokio::test]
async fn pruning_spares_what_a_running_backup_refers_to_until_that_is_dead() {
    let (memory, repository) = repository().await;
    let old = create(&repository, &Files::new(0..3, MIB)).await.expect("a backup").name;
    let files = Files::new(0..4, MIB);
    let gate = files.gate.write().await;
    let (made, pruned) = tokio::join!(create(&repository, &files), async {
        while memory.objects().names("locks/").is_empty() {
            tokio::task::yield_now().await;
        }
        let pruned = repository.prune(vec![old]).await;
        drop(gate);
        pruned.expect("it goes")
    });
    assert_eq!(pruned.freed_bytes, None);
    compare(&repository, Choice::Newest, &files).await.expect("it is whole");

    memory.objects().all.insert("locks/use-dead".into(), Default::default());
    let gone = vec![made.expect("a backup").name];
    assert_eq!(repository.prune(gone).await.expect("it goes").freed_bytes, None);
    memory.objects().now_ms = 301_000;
    assert!(repository.prune(Vec::new()).await.expect("it goes").freed_bytes > Some(4 << 20));
    assert_eq!(memory.objects().names(""), [repository::MARKER]);
}

#[tokio::test]
async fn the_room_of_deleted_files_comes_back_although_they_shared_a_pack() {
    let (memory, repository) = repository().await;
    let few = Files::new(0..100, 5000);
    let mut names = Vec::new();
    for files in [&Files::new(0..1000, 5000), &few, &few] {
        names.push(create(&repository, files).await.expect("a backup").name);
    }
    repository.prune(names[..2].to_vec()).await.expect("they go");
    assert!(memory.objects().bytes() < 110 * 5000, "{}", memory.objects().bytes());
    compare(&repository, Choice::Newest, &few).await.expect("it is whole");
}

#[tokio::test]
async fn a_full_target_keeps_its_backups_and_can_be_pruned() {
    let (memory, repository) = repository().await;
    let files = Files::new(0..1, MIB);
    create(&repository, &files).await.expect("a backup");
    let before = memory.objects().bytes();
    memory.objects().room_bytes = Some(10 << 20);
    let error = create(&repository, &Files::new(0..20, MIB)).await.expect_err("it is full");
    assert!(matches!(error, Error::Full(_)), "{error}");
    let used = memory.objects().bytes();
    memory.objects().room_bytes = Some(used);
    repository.prune(Vec::new()).await.expect("it needs no room");
    assert_eq!((memory.objects().bytes(), used > before), (before, true));
    compare(&repository, Choice::Newest, &files).await.expect("it is whole");
}

#[tokio::test]
async fn another_cluster_has_to_take_over_and_shares_no_blob_by_its_name() {
    let (_, repository) = repository().await;
    let (first, mut second) = (Files::new(0..9, 5000), Files::new(0..9, 5000));
    (second.manifest.cluster, second.manifest.taken) = (ClusterId(2), Timestamp(9));
    create(&repository, &first).await.expect("a backup");
    let error = create(&repository, &second).await.expect_err("it is another's");
    assert!(matches!(error, Error::OtherCluster(ClusterId(1))), "{error}");
    let options = CreateOptions { takes_over: true, ..CreateOptions::default() };
    repository.create(&second, options, &Meter::new(0)).await.expect("a backup");
    assert!(create(&repository, &first).await.is_err());
    compare(&repository, Choice::Before(Timestamp(8)), &first).await.expect("it is whole");
    compare(&repository, Choice::Including(Timestamp(8)), &second).await.expect("it is whole");
    assert!(compare(&repository, Choice::Before(Timestamp(0)), &first).await.is_err());
}

#[tokio::test]
async fn only_its_key_opens_a_repository_with_or_without_its_marker() {
    let (memory, key, files) = (Arc::<Memory>::default(), Key::random(), Files::new(0..1, 64));
    create(&memory.open(Some(&key)).await.expect("it is made"), &files).await.expect("a backup");
    let data = files.blob(files.blobs[0]).await.expect("it is there");
    let objects = memory.objects().all.clone();
    assert!(objects.values().all(|(content, _)| !content.windows(64).any(|it| it == data)));
    assert!(matches!(memory.open(None).await, Err(Error::Locked)));
    assert!(matches!(memory.open(Some(&Key::random())).await, Err(Error::WrongKey)));
    assert!(matches!(repository().await.0.open(Some(&key)).await, Err(Error::Plain)));

    memory.objects().all.remove(repository::MARKER);
    assert!(memory.open(None).await.is_err());
    let repository = memory.open(Some(&key)).await.expect("the key opens a backup");
    compare(&repository, Choice::Newest, &files).await.expect("it is whole");
}

#[test]
fn fuzz_packs_and_heads() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let (runtime, files) = (runtime.expect("a runtime"), Files::new(0..3, 20));
    let (good, repository) = runtime.block_on(repository());
    runtime.block_on(create(&repository, &files)).expect("a backup");
    let objects: Vec<_> = good.objects().all.clone().into_iter().collect();
    // The first byte says which object is replaced by the others.
    let seeds = (0..).zip(&objects).map(|(at, (_, (content, _)))| [&[at], &content[..]].concat());
    onefold_fuzz::Target::new("objects", seeds).cases(500).run(|input| {
        let (at, content) = input.split_first().unwrap_or((&0, &[]));
        let (name, memory) = (&objects[usize::from(*at) % objects.len()].0, good.copy());
        memory.objects().change(name, |old| *old = content.to_vec());
        runtime.block_on(async { compare(&memory.open(None).await?, Choice::Newest, &files).await })
    });
}
