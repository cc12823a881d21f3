;; A ledger of 16 accounts, which lists every transfer.
;;
;;   POST /FROM/TO/AMOUNT/ID   moves what is there of an amount, and answers
;;                             "NUMBER SUM LEFT-AT-FROM NOW-AT-TO MOVED"
;;   GET /NUMBER/              how many transfers there were, the balances, and the transfers behind
;;                             that number, all as little-endian numbers of 8 bytes
;;
;; memory      0   the request               1024   how many transfers there were
;;           256   "HTTP/1.1 200 OK"         1032   the balances
;;           512   an answer in text         4096   an answer in numbers
;;        655360   the last 2^20 transfers: the id, then FROM + TO * 2^8 + MOVED * 2^16
(module
  (import "onefold" "event" (func $event (param i32 i32 i32)))
  (import "onefold" "send" (func $send (param i64 i32 i32)))
  (memory (export "memory") 266)
  ;; Where the request is read, and where the answer begins that is written from its end.
  (global $cursor (mut i32) (i32.const 0))
  (global $place (mut i32) (i32.const 0))

  ;; The next number of the path.
  (func $read (result i64)
    (local $value i64) (local $digit i32)
    (loop $digits
      (local.set $digit (i32.sub (i32.load8_u (global.get $cursor)) (i32.const 48)))
      (global.set $cursor (i32.add (global.get $cursor) (i32.const 1)))
      (if (i32.lt_u (local.get $digit) (i32.const 10)) (then
        (local.set $value
          (i64.add (i64.mul (local.get $value) (i64.const 10)) (i64.extend_i32_u (local.get $digit))))
        (br $digits))))
    (local.get $value))

  ;; A number with what follows it, in front of what is written.
  (func $write (param $value i64) (param $end i32)
    (global.set $place (i32.sub (global.get $place) (i32.const 1)))
    (i32.store8 (global.get $place) (local.get $end))
    (loop $digits
      (global.set $place (i32.sub (global.get $place) (i32.const 1)))
      (i32.store8 (global.get $place)
        (i32.add (i32.const 48) (i32.wrap_i64 (i64.rem_u (local.get $value) (i64.const 10)))))
      (local.set $value (i64.div_u (local.get $value) (i64.const 10)))
      (br_if $digits (i64.ne (local.get $value) (i64.const 0)))))

  ;; Where an account's balance is.
  (func $account (param $number i64) (result i32)
    (i32.add (i32.const 1032)
      (i32.shl (i32.and (i32.wrap_i64 (local.get $number)) (i32.const 15)) (i32.const 3))))

  ;; Where a transfer is listed.
  (func $listed (param $number i64) (result i32)
    (i32.add (i32.const 655360)
      (i32.shl (i32.and (i32.wrap_i64 (local.get $number)) (i32.const 0xfffff)) (i32.const 4))))

  (func $sum (result i64)
    (local $sum i64) (local $number i64)
    (loop $accounts
      (local.set $sum (i64.add (local.get $sum) (i64.load (call $account (local.get $number)))))
      (local.set $number (i64.add (local.get $number) (i64.const 1)))
      (br_if $accounts (i64.lt_u (local.get $number) (i64.const 16))))
    (local.get $sum))

  (func $transfer (param $client i64)
    (local $from i64) (local $to i64) (local $moved i64) (local $place i32)
    (local.set $from (i64.and (call $read) (i64.const 15)))
    (local.set $to (i64.and (call $read) (i64.const 15)))
    (local.set $moved (call $read))
    (local.set $place (call $account (local.get $from)))
    (if (i64.gt_u (local.get $moved) (i64.load (local.get $place)))
      (then (local.set $moved (i64.load (local.get $place)))))
    (i64.store (local.get $place) (i64.sub (i64.load (local.get $place)) (local.get $moved)))
    (local.set $place (call $account (local.get $to)))
    (i64.store (local.get $place) (i64.add (i64.load (local.get $place)) (local.get $moved)))
    (local.set $place (call $listed (i64.load (i32.const 1024))))
    (i64.store (local.get $place) (call $read))
    (i64.store offset=8 (local.get $place)
      (i64.or (local.get $from)
        (i64.or (i64.shl (local.get $to) (i64.const 8)) (i64.shl (local.get $moved) (i64.const 16)))))
    (i64.store (i32.const 1024) (i64.add (i64.load (i32.const 1024)) (i64.const 1)))
    (global.set $place (i32.const 1024))
    (call $write (local.get $moved) (i32.const 10))
    (call $write (i64.load (call $account (local.get $to))) (i32.const 32))
    (call $write (i64.load (call $account (local.get $from))) (i32.const 32))
    (call $write (call $sum) (i32.const 32))
    (call $write (i64.load (i32.const 1024)) (i32.const 32))
    (global.set $place (i32.sub (global.get $place) (i32.const 19)))
    (memory.copy (global.get $place) (i32.const 256) (i32.const 19))
    (call $send (local.get $client) (global.get $place)
      (i32.sub (i32.const 1024) (global.get $place))))

  (func $list (param $client i64)
    (local $number i64) (local $place i32)
    (local.set $number (call $read))
    (memory.copy (i32.const 4096) (i32.const 256) (i32.const 19))
    (memory.copy (i32.const 4115) (i32.const 1024) (i32.const 136))
    (local.set $place (i32.const 4251))
    (block $end (loop $transfers
      (br_if $end (i64.ge_u (local.get $number) (i64.load (i32.const 1024))))
      (br_if $end (i32.ge_u (local.get $place) (i32.const 655000)))
      (memory.copy (local.get $place) (call $listed (local.get $number)) (i32.const 16))
      (local.set $place (i32.add (local.get $place) (i32.const 16)))
      (local.set $number (i64.add (local.get $number) (i64.const 1)))
      (br $transfers)))
    (call $send (local.get $client) (i32.const 4096) (i32.sub (local.get $place) (i32.const 4096))))

  (func (export "handle") (param $event i32) (param $client i64) (param $length i32)
    (if (i32.ne (local.get $event) (i32.const 1)) (then (return)))
    (if (i32.gt_u (local.get $length) (i32.const 256))
      (then (local.set $length (i32.const 256))))
    (call $event (i32.const 0) (i32.const 0) (local.get $length))
    (if (i32.eq (i32.load8_u (i32.const 0)) (i32.const 80))
      (then (global.set $cursor (i32.const 6)) (call $transfer (local.get $client)))
      (else (global.set $cursor (i32.const 5)) (call $list (local.get $client)))))

  (data (i32.const 256) "HTTP/1.1 200 OK\0d\0a\0d\0a")
  ;; 1,000 in each account.
  (data (i32.const 1032)
    "\e8\03\00\00\00\00\00\00\e8\03\00\00\00\00\00\00\e8\03\00\00\00\00\00\00\e8\03\00\00\00\00\00\00"
    "\e8\03\00\00\00\00\00\00\e8\03\00\00\00\00\00\00\e8\03\00\00\00\00\00\00\e8\03\00\00\00\00\00\00"
    "\e8\03\00\00\00\00\00\00\e8\03\00\00\00\00\00\00\e8\03\00\00\00\00\00\00\e8\03\00\00\00\00\00\00"
    "\e8\03\00\00\00\00\00\00\e8\03\00\00\00\00\00\00\e8\03\00\00\00\00\00\00\e8\03\00\00\00\00\00\00"))
