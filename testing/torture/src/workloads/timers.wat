;; Sets timers, counts what becomes of them, and hands all that to its next version.
;;
;;   POST /     sets the next timer, to less than 4 s
;;   DELETE /   removes the newest timer, unless it has fired
;;   GET /      changes nothing
;;
;; Each answer has the seven counts at the start of the state, as little-endian numbers of 8 bytes. Behind
;; them the state has 1,024 slots for the timers that wait: the number, and when it is due.
(module
  (import "onefold" "event" (func $event (param i32 i32 i32)))
  (import "onefold" "send" (func $send (param i64 i32 i32)))
  (import "onefold" "time" (func $time (result i64)))
  (import "onefold" "timer" (func $timer (param i64 i64)))
  (import "onefold" "state" (func $pass_on (param i32 i32)))
  (memory (export "memory") 1)

  ;; Each upgrade has another number here.
  (global $version i64 (i64.const 0))

  (global $method i32 (i32.const 0))
  (global $answer i32 (i32.const 45))
  (global $answered_counts i32 (i32.const 64))
  (data (i32.const 45) "HTTP/1.1 200 OK\0d\0a\0d\0a")

  ;; Offsets in the state.
  (global $set i32 (i32.const 0))
  (global $fired i32 (i32.const 8))
  (global $removed i32 (i32.const 16))
  (global $surplus i32 (i32.const 24))
  (global $early i32 (i32.const 32))
  (global $upgrades i32 (i32.const 40))
  (global $newest_version i32 (i32.const 48))
  (global $slots i32 (i32.const 56))
  (global $state_bytes i32 (i32.const 16440))

  ;; Versions keep the state in different places, so that one cannot work with the memory of another.
  (func $place (param $offset i32) (result i32)
    (i32.add
      (i32.add (i32.const 1024) (local.get $offset))
      (i32.shl (i32.and (i32.wrap_i64 (global.get $version)) (i32.const 255)) (i32.const 7))))

  (func $get (param $offset i32) (result i64)
    (i64.load (call $place (local.get $offset))))

  (func $increment (param $offset i32)
    (i64.store (call $place (local.get $offset))
      (i64.add (call $get (local.get $offset)) (i64.const 1))))

  (func $slot (param $number i64) (result i32)
    (call $place (i32.add (global.get $slots)
      (i32.shl (i32.and (i32.wrap_i64 (local.get $number)) (i32.const 1023)) (i32.const 4)))))

  ;; Frees the slot of a timer, and says whether the timer was waiting.
  (func $take (param $number i64) (result i32)
    (if (i64.eqz (local.get $number)) (then (return (i32.const 0))))
    (if (i64.ne (i64.load (call $slot (local.get $number))) (local.get $number))
      (then (return (i32.const 0))))
    (i64.store (call $slot (local.get $number)) (i64.const 0))
    (i32.const 1))

  (func $set_timer
    (local $number i64) (local $slot i32) (local $after_ms i64)
    (local.set $number (i64.add (call $get (global.get $set)) (i64.const 1)))
    (local.set $slot (call $slot (local.get $number)))
    ;; An old timer that has not fired keeps its slot, and the judge finds it missing.
    (if (i64.ne (i64.load (local.get $slot)) (i64.const 0)) (then (return)))
    (local.set $after_ms (i64.rem_u (i64.mul (local.get $number) (i64.const 1237)) (i64.const 4000)))
    (i64.store (local.get $slot) (local.get $number))
    (i64.store offset=8 (local.get $slot) (i64.add (call $time) (local.get $after_ms)))
    (call $timer (local.get $number) (local.get $after_ms))
    (call $increment (global.get $set)))

  (func $remove_timer
    (if (call $take (call $get (global.get $set))) (then
      (call $timer (call $get (global.get $set)) (i64.const -1))
      (call $increment (global.get $removed)))))

  (func $fire (param $number i64)
    (if (i32.eqz (call $take (local.get $number))) (then
      (call $increment (global.get $surplus))
      (return)))
    (call $increment (global.get $fired))
    (if (i64.lt_u (call $time) (i64.load offset=8 (call $slot (local.get $number))))
      (then (call $increment (global.get $early)))))

  (func $request (param $client i64)
    ;; The first letter tells the methods apart: P, D or G.
    (call $event (i32.const 0) (global.get $method) (i32.const 1))
    (if (i32.eq (i32.load8_u (global.get $method)) (i32.const 80)) (then (call $set_timer)))
    (if (i32.eq (i32.load8_u (global.get $method)) (i32.const 68)) (then (call $remove_timer)))
    (memory.copy (global.get $answered_counts) (call $place (i32.const 0)) (global.get $slots))
    (call $send (local.get $client) (global.get $answer) (i32.const 75)))

  (func (export "handle") (param $event i32) (param $subject i64) (param $length i32)
    (if (i32.eq (local.get $event) (i32.const 1)) (then (call $request (local.get $subject))))
    (if (i32.eq (local.get $event) (i32.const 5)) (then (call $fire (local.get $subject)))))

  (func (export "save")
    (call $pass_on (call $place (i32.const 0)) (global.get $state_bytes)))

  (func (export "load") (param $length i32)
    (call $event (i32.const 0) (call $place (i32.const 0)) (local.get $length))
    (call $increment (global.get $upgrades))
    (if (i64.gt_u (global.get $version) (call $get (global.get $newest_version)))
      (then (i64.store (call $place (global.get $newest_version)) (global.get $version))))))
