;; A command whose modules share a memory, a table and a global, as the libraries of Python do. Its start function
;; sleeps, and later segments overwrite what that wrote. It then computes, sleeps, and exits with what it finds.
(component
  (import "wasi:io/poll@0.2.0" (instance $poll
    (export "pollable" (type $pollable (sub resource)))
    (export "[method]pollable.block" (func (param "self" (borrow $pollable))))))
  (alias export $poll "pollable" (type $pollable))
  (import "wasi:clocks/monotonic-clock@0.2.3" (instance $clock
    (export "subscribe-duration" (func (param "when" u64) (result (own $pollable))))))
  (import "wasi:cli/exit@0.2.6" (instance $exit
    (export "exit-with-code" (func (param "status-code" u8)))))
  (core func $block (canon lower (func $poll "[method]pollable.block")))
  (core func $subscribe (canon lower (func $clock "subscribe-duration")))
  (core func $exit (canon lower (func $exit "exit-with-code")))
  (core instance $host
    (export "block" (func $block)) (export "subscribe" (func $subscribe)) (export "exit" (func $exit)))

  (core module $library
    (import "host" "block" (func $block (param i32)))
    (import "host" "subscribe" (func $subscribe (param i64) (result i32)))
    (memory (export "memory") 1)
    (table (export "table") 1 funcref)
    (global (export "base") i32 (i32.const 64))
    (func $sleep (export "sleep") (param i64)
      (return_call $block (call $subscribe (local.get 0))))
    (func $start
      (call $sleep (i64.const 1_000_000))
      (i32.store16 (i32.const 64) (i32.const 0x0101)))
    (start $start))
  (core instance $library (instantiate $library (with "host" (instance $host))))

  (core module $program
    (import "host" "exit" (func $exit (param i32)))
    (import "library" "memory" (memory 1))
    (import "library" "table" (table 1 funcref))
    (import "library" "base" (global $base i32))
    (import "library" "sleep" (func $sleep (param i64)))
    (elem (i32.const 0) $sleep)
    (data (global.get $base) "\29")
    (func (export "run") (result i32) (local $round i32)
      (loop $again
        (memory.fill (i32.const 1024) (local.get $round) (i32.const 100))
        (call_indirect (param i64) (i64.const 0) (i32.const 0))
        (br_if $again (i32.lt_u (local.tee $round (i32.add (local.get $round) (i32.const 1))) (i32.const 12_000))))
      (i32.load8_u (i32.const 64))
      (call_indirect (param i64) (i64.const 1_000_000_000) (i32.const 0))
      (call $exit (i32.add (i32.load8_u (i32.const 65))))
      (i32.const 0)))
  (core instance $program
    (instantiate $program (with "host" (instance $host)) (with "library" (instance $library))))

  (func $run (result (result)) (canon lift (core func $program "run")))
  (component $interface
    (import "function" (func $function (result (result))))
    (export "run" (func $function)))
  (instance $interface (instantiate $interface (with "function" (func $run))))
  (export "wasi:cli/run@0.2.0" (instance $interface)))
