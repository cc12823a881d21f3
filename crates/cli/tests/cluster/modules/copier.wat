;; Ten times a second, copies the key "in" to the key "out" and the file /data/in to /data/out.
;; In place of what it cannot read, it writes the reason.
(module
  (import "onefold" "get" (func $get (param i32 i32) (result i64)))
  (import "onefold" "read" (func $read (param i32 i32 i64 i32) (result i64)))
  (import "onefold" "found" (func $found (param i32 i32 i32)))
  (import "onefold" "put" (func $put (param i32 i32 i32 i32) (result i64)))
  (import "onefold" "write" (func $write (param i32 i32 i32 i32) (result i64)))
  (import "onefold" "timer" (func $timer (param i64 i64)))
  (memory (export "memory") 1)
  (data (i32.const 0) "inout/data/in/data/out")

  ;; Copies what was found, or the reason, to address 100, and gives its length.
  (func $fetch (param $result i64) (result i32) (local $length i32)
    (if (i64.eq (local.get $result) (i64.const -1)) (then (return (i32.const 0))))
    (local.set $length (i32.wrap_i64 (local.get $result)))
    (if (i32.lt_s (local.get $length) (i32.const 0))
      (then (local.set $length (i32.sub (i32.const -2) (local.get $length)))))
    (call $found (i32.const 0) (i32.const 100) (local.get $length))
    (local.get $length))

  (func $copy
    (drop (call $put (i32.const 2) (i32.const 3) (i32.const 100)
      (call $fetch (call $get (i32.const 0) (i32.const 2)))))
    (drop (call $write (i32.const 13) (i32.const 9) (i32.const 100)
      (call $fetch (call $read (i32.const 5) (i32.const 8) (i64.const 0) (i32.const 1000))))))

  (func (export "init") (call $timer (i64.const 1) (i64.const 1)))
  (func (export "save"))
  (func (export "load") (param i32))

  ;; The next copy waits for the second order of this one, so that orders never pile up.
  (global $waiting (mut i32) (i32.const 0))
  (func (export "handle") (param $event i32) (param i64 i32)
    (if (i32.eq (local.get $event) (i32.const 5))
      (then (call $copy) (global.set $waiting (i32.const 2))))
    (if (i32.eq (local.get $event) (i32.const 6))
      (then
        (global.set $waiting (i32.sub (global.get $waiting) (i32.const 1)))
        (if (i32.le_s (global.get $waiting) (i32.const 0))
          (then (call $timer (i64.const 1) (i64.const 100))))))))
