//! The same events make the same state, whatever happened between them.

use onefold_pair::{Event, Number};

use super::{ask, engine, start, untracked_engine};

/// Computes with whatever comes, in all the ways that WebAssembly leaves open: NaNs and growth.
const OPEN: &str = r#"(module
  (import "onefold" "event" (func $event (param i32 i32 i32)))
  (import "onefold" "random" (func $random (param i32 i32)))
  (import "onefold" "time" (func $time (result i64)))
  (memory (export "memory") 1 20)
  (global $float (mut f64) (f64.const 1))
  (func (export "handle") (param $event i32) (param $subject i64) (param $length i32)
    (call $event (i32.const 0) (i32.const 0) (local.get $length))
    (f64.store (i32.const 100) (f64.div (f64.load (i32.const 0)) (f64.load (i32.const 8))))
    (f32.store (i32.const 108) (f32.sqrt (f32.load (i32.const 4))))
    (v128.store (i32.const 112) (f32x4.mul (v128.load (i32.const 0)) (v128.load (i32.const 1))))
    (global.set $float (f64.mul (global.get $float) (f64.load (i32.const 3))))
    (i32.store (i32.const 128) (memory.grow (i32.wrap_i64 (i64.and (local.get $subject) (i64.const 7)))))
    (call $random (i32.const 132) (i32.const 9))
    (i64.store (i32.const 144) (call $time))))"#;

#[test]
fn the_same_events_make_the_same_state() {
    let (mut one, mut host) = start(&engine(), OPEN);
    let (mut other, mut others_host) = start(&untracked_engine(), OPEN);
    let mut number: u64 = 1;
    for round in 0..200 {
        number =
            number.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        // Among others infinities, NaNs with any sign and payload, and zeros.
        let word = if round % 3 == 0 { number | 0x7FF0_0000_7F80_0000 } else { number };
        let payload = [word.to_le_bytes(), (word * (round % 2)).to_le_bytes()].concat();
        let event = Event::Data(Number(number), &payload);
        one.handle(event, &mut host).unwrap();
        if round % 10 == 0 {
            let image = other.image();
            other.handle(Event::Timer(number), &mut others_host.clone()).unwrap();
            other.restore(&image).unwrap();
        }
        other.handle(event, &mut others_host).unwrap();
        assert_eq!(one.image().digest(), other.image().digest(), "after event {round}");
    }
}

#[test]
fn nans_have_one_form() {
    let nans = r#"(module
      (import "onefold" "send" (func $send (param i64 i32 i32)))
      (memory (export "memory") 1)
      (func (export "handle") (param i32 i64 i32)
        (f64.store (i32.const 0) (f64.add (f64.const -nan:0x123) (f64.const 1)))
        (f64.store (i32.const 8) (f64.div (f64.const 0) (f64.const 0)))
        (v128.store (i32.const 16) (f64x2.sqrt (v128.const f64x2 -1 -nan)))
        (call $send (local.get 1) (i32.const 0) (i32.const 32))))"#;
    let (mut program, mut host) = start(&engine(), nans);
    ask(&mut program, &mut host, "").unwrap();
    let image = program.image();
    let bytes = image.chunks[0].as_ref().unwrap().bytes();
    let words = bytes[..32].as_chunks::<8>().0.iter().map(|it| u64::from_le_bytes(*it));
    assert_eq!(words.collect::<Vec<_>>(), [0x7FF8_0000_0000_0000; 4]);
}
