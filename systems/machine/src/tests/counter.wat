;; Counts the requests that it gets, and answers each with the count.
(module
  (import "onefold" "send" (func $send (param i64 i32 i32)))
  (memory (export "memory") 1)
  (data (i32.const 0) "HTTP/1.1 200 OK\0d\0a\0d\0a")
  ;; Not exported, and state all the same.
  (global $count (mut i64) (i64.const 0))

  (func (export "handle") (param $event i32) (param $subject i64) (param $length i32)
    (if (i32.ne (local.get $event) (i32.const 1)) (then (return)))
    (global.set $count (i64.add (global.get $count) (i64.const 1)))
    (call $send
      (local.get $subject)
      (i32.const 0)
      (i32.add (i32.const 19) (call $write (i32.const 19) (global.get $count)))))

  ;; Writes a number as digits, and says how many.
  (func $write (param $at i32) (param $number i64) (result i32)
    (local $digits i32)
    (if (i64.ge_u (local.get $number) (i64.const 10))
      (then
        (local.set $digits
          (call $write (local.get $at) (i64.div_u (local.get $number) (i64.const 10))))))
    (i32.store8
      (i32.add (local.get $at) (local.get $digits))
      (i32.add (i32.const 48) (i32.wrap_i64 (i64.rem_u (local.get $number) (i64.const 10)))))
    (i32.add (local.get $digits) (i32.const 1))))
