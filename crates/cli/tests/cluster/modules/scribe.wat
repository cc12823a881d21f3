;; For each request, orders that the number of requests so far is written to the key "count" and the file
;; /data/count, as one character from "A" on. It answers with eight random letters.
(module
  (import "onefold" "put" (func $put (param i32 i32 i32 i32) (result i64)))
  (import "onefold" "write" (func $write (param i32 i32 i32 i32) (result i64)))
  (import "onefold" "random" (func $random (param i32 i32)))
  (import "onefold" "send" (func $send (param i64 i32 i32)))
  (memory (export "memory") 1)
  (data (i32.const 0) "/data/count@")
  (data (i32.const 100) "HTTP/1.1 200 OK\r\n\r\n")

  (func (export "handle") (param $event i32) (param $request i64) (param i32)
    (if (i32.ne (local.get $event) (i32.const 1)) (then (return)))
    (i32.store8 (i32.const 11) (i32.add (i32.load8_u (i32.const 11)) (i32.const 1)))
    (drop (call $write (i32.const 0) (i32.const 11) (i32.const 11) (i32.const 1)))
    (drop (call $put (i32.const 6) (i32.const 5) (i32.const 11) (i32.const 1)))

    (call $random (i32.const 119) (i32.const 8))
    (i64.store (i32.const 119)
      (i64.or (i64.and (i64.load (i32.const 119)) (i64.const 0x1f1f1f1f1f1f1f1f))
              (i64.const 0x4040404040404040)))
    (call $send (local.get $request) (i32.const 100) (i32.const 27))))
