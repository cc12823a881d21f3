//! States are taken as they are, and given back bit for bit.

use onefold_pair::limits::CHUNK_BYTES;
use onefold_pair::{Event, Image, Number};
use proptest::prelude::*;

use super::{ROBOT, Running, TestHost, engine, start, untracked_engine};

/// What the robot is told: what, where, value.
type Step = (u32, u32, u64);

const STORE: u32 = 0;
const FILL: u32 = 1;
const GROW: u32 = 2;
const INTEGER: u32 = 3;
const EXTEND: u32 = 5;
const ENTER: u32 = 6;
const COPY: u32 = 8;
const DROP: u32 = 9;

fn tell(robot: &mut Running, steps: &[Step]) {
    let bytes = steps.iter().flat_map(|(what, place, value)| {
        [&what.to_le_bytes()[..], &place.to_le_bytes(), &value.to_le_bytes()].concat()
    });
    let bytes: Vec<u8> = bytes.collect();
    let mut host = TestHost::default();
    robot.handle(Event::Request(Number(1), &bytes), &mut host).unwrap();
}

/// All of an image's memory.
fn memory(image: &Image) -> Vec<u8> {
    let zeros = || vec![0; CHUNK_BYTES];
    let chunks = image.chunks.iter();
    chunks.flat_map(|it| it.as_ref().map_or_else(zeros, |chunk| chunk.bytes().to_vec())).collect()
}

#[test]
#[ignore = "needs Linux 6.7 with userfaultfd"]
fn the_kernel_lists_the_pages_that_changed() {
    assert!(untracked_engine().untracked().is_some());
    assert_eq!(engine().untracked(), None);
}

#[test]
fn an_image_has_only_the_changed_chunks_anew() {
    let (mut robot, _) = start(&engine(), ROBOT);
    tell(&mut robot, &[(GROW, 999, 0), (STORE, 50_000_000, 1), (STORE, 60_000_000, 1)]);
    let before = robot.image();
    tell(&mut robot, &[(STORE, 60_000_000, 2), (STORE, 40_000_000, 0)]);
    let after = robot.image();
    let changed: Vec<_> = after.changed_since(&before).collect();
    assert_eq!(changed, [0, 60_000_000 / CHUNK_BYTES], "the first one has the robot's orders");
    let shared = before.chunks[50_000_000 / CHUNK_BYTES].as_ref().unwrap();
    assert!(std::sync::Arc::ptr_eq(
        shared,
        after.chunks[50_000_000 / CHUNK_BYTES].as_ref().unwrap()
    ));
}

#[test]
#[ignore = "slow"]
fn a_large_change_is_copied_as_a_whole() {
    let (mut robot, _) = start(&engine(), ROBOT);
    let (mut other, _) = start(&untracked_engine(), ROBOT);
    for (round, distance) in [(1, 4_096), (2, 40_000), (3, 16_384), (0, 50_000)] {
        let places = (8..1000 * 65_536).step_by(distance);
        let mut steps: Vec<Step> = vec![(GROW, if round == 1 { 999 } else { 0 }, 0)];
        steps.extend(places.map(|place| (STORE, place, round * u64::from(place))));
        tell(&mut robot, &steps);
        tell(&mut other, &steps);
        let image = robot.image();
        assert!(image == other.image(), "round {round}");
        assert_eq!(memory(&image)[51_200_008..51_200_016], (round * 51_200_008).to_le_bytes());
    }
}

#[test]
fn memory_that_is_zero_again_is_like_new() {
    for engine in [engine(), untracked_engine()] {
        let (mut robot, _) = start(&engine, ROBOT);
        tell(&mut robot, &[(GROW, 9, 0), (INTEGER, 0, 1)]);
        let new = robot.image();
        tell(&mut robot, &[(STORE, 200_000, 5)]);
        assert!(robot.image() != new);
        tell(&mut robot, &[(FILL, 200_000, 8), (GROW, 0, 0), (INTEGER, 0, 1)]);
        assert!(robot.image() == new);
        assert_eq!(robot.image().digest(), new.digest());
    }
}

#[test]
fn what_grew_shrinks_again() {
    for engine in [engine(), untracked_engine()] {
        let (mut robot, _) = start(&engine, ROBOT);
        let small = robot.image();
        tell(
            &mut robot,
            &[(GROW, 9, 0), (STORE, 600_000, u64::MAX), (EXTEND, 7, 0), (ENTER, 8, 0)],
        );
        let large = robot.image();
        robot.restore(&small).unwrap();
        assert!(robot.image() == small);
        // What is beyond the end traps, and what grows there is new.
        let mut host = TestHost::default();
        let beyond = [0, 0, 0, 0, 0xC0, 0x27, 9, 0, 1, 0, 0, 0, 0, 0, 0, 0];
        assert!(robot.handle(Event::Request(Number(1), &beyond), &mut host).is_err());
        robot.restore(&small).unwrap();
        tell(&mut robot, &[(GROW, 9, 0)]);
        assert_eq!(memory(&robot.image())[600_000..600_008], [0; 8]);
        robot.restore(&large).unwrap();
        assert!(robot.image() == large);
    }
}

#[test]
fn a_program_may_have_no_memory() {
    let empty = r#"(module (memory (export "memory") 0) (func (export "handle") (param i32 i64 i32)
        (drop (memory.grow (i32.const 1))) (i32.store (i32.const 9) (i32.const 9))))"#;
    let (mut program, mut host) = start(&engine(), empty);
    let image = program.image();
    assert_eq!(image.chunks.len(), 0);
    program.handle(Event::Timer(0), &mut host).unwrap();
    program.restore(&image).unwrap();
    assert_eq!(program.image(), image);
}

#[test]
fn passive_data_can_be_used_after_any_restore() {
    let (mut robot, _) = start(&engine(), ROBOT);
    let before = robot.image();
    tell(&mut robot, &[(DROP, 0, 0)]);
    robot.restore(&before).unwrap();
    tell(&mut robot, &[(COPY, 100, 0)]);
    assert_eq!(&memory(&robot.image())[100..108], b"abcdefgh");
}

#[test]
fn the_state_of_another_program_is_refused() {
    let (mut robot, _) = start(&engine(), ROBOT);
    let image = robot.image();
    let (mut counter, _) = start(&engine(), super::COUNTER);
    let refused = counter.restore(&image).unwrap_err();
    assert_eq!(refused.0, "the state is one of another program");
    for rest in [&image.rest[1..], &[&image.rest[..], &[0]].concat()] {
        let image = Image { rest: bytes::Bytes::copy_from_slice(rest), ..image.clone() };
        assert!(robot.restore(&image).is_err());
    }
    robot.restore(&image).unwrap();
}

/// Steps that never fail: their places are in the memory that the robot begins with, but for the table's.
fn steps() -> impl Strategy<Value = Vec<Step>> {
    let place = prop_oneof![0u32..65_528, Just(16_380), Just(4092)];
    let step = (0u32..10, place, any::<u64>()).prop_map(|(what, place, value)| match what {
        FILL => (what, place, value % u64::from(65_536 - place)),
        GROW => (what, place % 3, 0),
        _ => (what, place, value),
    });
    prop::collection::vec(step, 0..20)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// However a state came about, and wherever it is given back, it is the same.
    #[test]
    fn images_restore_bit_for_bit(rounds in prop::collection::vec((steps(), any::<prop::sample::Index>()), 1..8)) {
        let (tracked, untracked) = (engine(), untracked_engine());
        let (mut robot, _) = start(&tracked, ROBOT);
        let (mut other, _) = start(&untracked, ROBOT);
        let mut images = vec![robot.image()];
        for (steps, back) in &rounds {
            tell(&mut robot, steps);
            images.push(robot.image());
            tell(&mut other, steps);
            prop_assert!(other.image() == *images.last().unwrap(), "they came apart");

            let back = back.get(&images);
            robot.restore(back).unwrap();
            prop_assert!(robot.image() == *back, "it is not as it was");
            other.restore(back).unwrap();
            prop_assert!(other.image() == *back, "it is not as it was");
            prop_assert_eq!(other.image().digest(), back.digest());
        }
    }
}
