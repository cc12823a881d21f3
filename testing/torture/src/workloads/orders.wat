;; Counts its requests, and orders that each count is written to the cluster.
;;
;;   POST /   orders that the count is written to the file /orders/count
;;   PUT /    the same, and that it is put under the key `orders`
;;   GET /    orders nothing
;;
;; Each answer has four little-endian numbers of 8 bytes: the count, the orders that were given, those
;; that were carried out, and those that failed.
(module
  (import "onefold" "event" (func $event (param i32 i32 i32)))
  (import "onefold" "send" (func $send (param i64 i32 i32)))
  (import "onefold" "put" (func $put (param i32 i32 i32 i32) (result i64)))
  (import "onefold" "write" (func $write (param i32 i32 i32 i32) (result i64)))
  (memory (export "memory") 1)

  (global $method i32 (i32.const 0))
  (global $path i32 (i32.const 16))
  (global $key i32 (i32.const 17))
  (global $answer i32 (i32.const 45))
  (global $count i32 (i32.const 64))
  (global $given i32 (i32.const 72))
  (global $done i32 (i32.const 80))
  (global $failed i32 (i32.const 88))
  (data (i32.const 16) "/orders/count")
  (data (i32.const 45) "HTTP/1.1 200 OK\0d\0a\0d\0a")

  (func $increment (param $place i32)
    (i64.store (local.get $place) (i64.add (i64.load (local.get $place)) (i64.const 1))))

  (func $request (param $client i64)
    (local $letter i32)
    ;; The second letter tells the methods apart: E, O or U.
    (call $event (i32.const 1) (global.get $method) (i32.const 1))
    (local.set $letter (i32.load8_u (global.get $method)))
    (if (i32.ne (local.get $letter) (i32.const 69)) (then
      (call $increment (global.get $count))
      (call $increment (global.get $given))
      (drop (call $write (global.get $path) (i32.const 13) (global.get $count) (i32.const 8)))))
    (if (i32.eq (local.get $letter) (i32.const 85)) (then
      (call $increment (global.get $given))
      (drop (call $put (global.get $key) (i32.const 6) (global.get $count) (i32.const 8)))))
    (call $send (local.get $client) (global.get $answer) (i32.const 51)))

  (func (export "handle") (param $event i32) (param $subject i64) (param $length i32)
    (if (i32.eq (local.get $event) (i32.const 1)) (then (call $request (local.get $subject))))
    ;; An order has ended. If it failed, the payload is the reason.
    (if (i32.eq (local.get $event) (i32.const 6)) (then
      (call $increment (select (global.get $failed) (global.get $done) (local.get $length)))))))
