;; Does what the bytes of a request say, in steps of 16: what (i32), where (i32), value (i64).
(module
  (import "onefold" "event" (func $event (param i32 i32 i32)))
  (import "onefold" "send" (func $send (param i64 i32 i32)))
  (type $number (func (result i32)))
  (memory (export "memory") 1)
  (table $table 4 funcref)
  (elem (i32.const 1) $one $two)
  (global $integer (mut i64) (i64.const 7))
  (global $float (mut f64) (f64.const 0.5))
  (global $vector (mut v128) (v128.const i64x2 1 2))
  (global $function (mut funcref) (ref.func $two))
  (data $passive "abcdefgh")

  (func $one (type $number) (i32.const 1))
  (func $two (type $number) (i32.const 2))

  (func (export "handle") (param $event i32) (param $client i64) (param $length i32)
    (local $at i32)
    (if (i32.ne (local.get $event) (i32.const 1)) (then (return)))
    (block $done
      (loop $next
        (br_if $done (i32.ge_u (local.get $at) (local.get $length)))
        (call $event (local.get $at) (i32.const 0) (i32.const 16))
        (call $step (i32.load (i32.const 0)) (i32.load (i32.const 4)) (i64.load (i32.const 8)))
        (local.set $at (i32.add (local.get $at) (i32.const 16)))
        (br $next)))
    (i32.store (i32.const 0) (memory.size))
    (call $send (local.get $client) (i32.const 0) (i32.const 4)))

  (func $step (param $what i32) (param $where i32) (param $value i64)
    (block $unknown (block $drop (block $copy (block $point (block $enter (block $extend (block $float
    (block $integer (block $grow (block $fill (block $store
      (br_table $store $fill $grow $integer $float $extend $enter $point $copy $drop $unknown
        (local.get $what)))
      ;; 0: store
      (i64.store (local.get $where) (local.get $value))
      (return))
      ;; 1: fill
      (memory.fill (local.get $where) (i32.const 0) (i32.wrap_i64 (local.get $value)))
      (return))
      ;; 2: grow the memory
      (drop (memory.grow (local.get $where)))
      (return))
      ;; 3: an integer, and a vector
      (global.set $integer (local.get $value))
      (global.set $vector (i64x2.splat (local.get $value)))
      (return))
      ;; 4: a float from its bits
      (global.set $float (f64.reinterpret_i64 (local.get $value)))
      (return))
      ;; 5: lengthen the table
      (drop (table.grow $table (ref.null func) (i32.and (local.get $where) (i32.const 7))))
      (return))
      ;; 6: write the table
      (table.set $table
        (i32.rem_u (local.get $where) (table.size $table))
        (global.get $function))
      (return))
      ;; 7: choose the function that is written next
      (global.set $function
        (table.get $table (i32.rem_u (local.get $where) (table.size $table))))
      (return))
      ;; 8: passive data
      (memory.init $passive (local.get $where) (i32.const 0) (i32.const 8))
      (return))
      ;; 9: which stays, although it is dropped
      (data.drop $passive)
      (return))
    (unreachable)))
