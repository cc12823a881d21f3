;; A request orders 200 puts of the key "count", then 200 writes of the file /data/count. Each writes its number,
;; from 001 to 400. The hundredth put has no key, and is refused.
;; When the orders of two requests are reported, it puts their outcomes under the key "outcomes": + for done, - for refused.
(module
  (import "onefold" "put" (func $put (param i32 i32 i32 i32) (result i64)))
  (import "onefold" "write" (func $write (param i32 i32 i32 i32) (result i64)))
  (import "onefold" "send" (func $send (param i64 i32 i32)))
  (memory (export "memory") 1)
  (global $reported (mut i32) (i32.const 0))
  (data (i32.const 0) "/data/count")
  (data (i32.const 20) "outcomes")
  (data (i32.const 100) "HTTP/1.1 200 OK\r\n\r\n")

  (func $digit (param $place i32) (param $number i32)
    (i32.store8 (local.get $place) (i32.add (i32.const 48) (i32.rem_u (local.get $number) (i32.const 10)))))

  (func $order (param $number i32)
    (call $digit (i32.const 40) (i32.div_u (local.get $number) (i32.const 100)))
    (call $digit (i32.const 41) (i32.div_u (local.get $number) (i32.const 10)))
    (call $digit (i32.const 42) (local.get $number))
    (if (i32.gt_u (local.get $number) (i32.const 200))
      (then (drop (call $write (i32.const 0) (i32.const 11) (i32.const 40) (i32.const 3))))
      (else (drop (call $put
        (i32.const 6) (select (i32.const 0) (i32.const 5) (i32.eq (local.get $number) (i32.const 100)))
        (i32.const 40) (i32.const 3))))))

  (func $report (param $is_refused i32)
    (i32.store8 offset=1000 (global.get $reported) (select (i32.const 45) (i32.const 43) (local.get $is_refused)))
    (global.set $reported (i32.add (global.get $reported) (i32.const 1)))
    (if (i32.eq (global.get $reported) (i32.const 800))
      (then (drop (call $put (i32.const 20) (i32.const 8) (i32.const 1000) (i32.const 800))))))

  (func (export "handle") (param $event i32) (param $request i64) (param $length i32)
    (local $number i32)
    (if (i32.eq (local.get $event) (i32.const 6)) (then (call $report (local.get $length))))
    (if (i32.ne (local.get $event) (i32.const 1)) (then (return)))
    (loop $next
      (call $order (local.tee $number (i32.add (local.get $number) (i32.const 1))))
      (br_if $next (i32.lt_u (local.get $number) (i32.const 400))))
    (call $send (local.get $request) (i32.const 100) (i32.const 19))))
