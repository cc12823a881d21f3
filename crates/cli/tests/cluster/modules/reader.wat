;; Answers a request with the value of the key "colour" that the one before it read, five bytes.
;; A timer then writes what was read to the key "seen". Most of its memory never changes.
(module
  (import "onefold" "send" (func $send (param i64 i32 i32)))
  (import "onefold" "get" (func $get (param i32 i32) (result i64)))
  (import "onefold" "found" (func $found (param i32 i32 i32)))
  (import "onefold" "put" (func $put (param i32 i32 i32 i32) (result i64)))
  (import "onefold" "timer" (func $timer (param i64 i64)))
  (memory (export "memory") 4)
  (data (i32.const 0) "colourseen")
  (data (i32.const 100) "HTTP/1.1 200 OK\r\n\r\nblank")

  (func (export "init") (memory.fill (i32.const 65536) (i32.const 7) (i32.const 196608)))

  (func (export "handle") (param $event i32) (param $subject i64) (param $length i32)
    (if (i32.eq (local.get $event) (i32.const 1))
      (then
        (call $send (local.get $subject) (i32.const 100) (i32.const 24))
        (drop (call $get (i32.const 0) (i32.const 6)))
        (call $found (i32.const 0) (i32.const 119) (i32.const 5))
        (call $timer (i64.const 1) (i64.const 1))))
    (if (i32.eq (local.get $event) (i32.const 5))
      (then (drop (call $put (i32.const 6) (i32.const 4) (i32.const 119) (i32.const 5)))))))
