;; An ordinary server for WASI preview 1, with `main`, an event loop and a file.
;;
;; A request is an id of eight bytes. The server appends it to the file /journal, sleeps, counts it in its memory, and
;; answers with the count. The sleep lets faults find it within a request, where file and memory disagree.
;; The id 0 asks for the count, the file's size in bytes, and the file. Numbers are little-endian.
;;
;; Memory: 0 an iovec, 8 and 12 results, 16 a number, 32 the file's name, 64 the sleep's subscription, 128 its event;
;; from 4096 a flag for each descriptor that is polled; page 1 subscriptions, page 2 events, page 3 a piece of the file.
(module
  (import "wasi_snapshot_preview1" "path_open" (func $open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_pread" (func $pread (param i32 i32 i32 i64 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_seek" (func $seek (param i32 i64 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_close" (func $close (param i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_fdstat_set_flags" (func $set_flags (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "poll_oneoff" (func $poll (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "sock_accept" (func $accept (param i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "sock_recv" (func $receive (param i32 i32 i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 4)
  (data (i32.const 32) "journal")
  (global $listener i32 (i32.const 3))
  (global $root i32 (i32.const 4))
  (global $descriptors_max i32 (i32.const 1024))
  (global $file (mut i32) (i32.const 0))
  (global $count (mut i64) (i64.const 0))

  (func $must (param $errno i32)
    (if (local.get $errno) (then unreachable)))

  (func $iovec (param $address i32) (param $length i32) (result i32)
    (i32.store (i32.const 0) (local.get $address))
    (i32.store (i32.const 4) (local.get $length))
    (i32.const 0))

  (func $put (param $to i32) (param $address i32) (param $length i32) (result i32)
    (call $write (local.get $to) (call $iovec (local.get $address) (local.get $length)) (i32.const 1) (i32.const 8)))

  ;; A client that is gone shows at the next read.
  (func $send_count (param $client i32)
    (i64.store (i32.const 16) (global.get $count))
    (drop (call $put (local.get $client) (i32.const 16) (i32.const 8))))

  (func $send_file (param $client i32) (local $offset i64) (local $length i32)
    (call $must (call $seek (global.get $file) (i64.const 0) (i32.const 2) (i32.const 16)))
    (drop (call $put (local.get $client) (i32.const 16) (i32.const 8)))
    (loop $pieces
      (call $must (call $pread (global.get $file)
        (call $iovec (i32.const 0x30000) (i32.const 0x10000)) (i32.const 1) (local.get $offset) (i32.const 8)))
      (local.set $length (i32.load (i32.const 8)))
      (local.set $offset (i64.add (local.get $offset) (i64.extend_i32_u (local.get $length))))
      (drop (call $put (local.get $client) (i32.const 0x30000) (local.get $length)))
      (br_if $pieces (local.get $length))))

  (func $append
    (call $must (call $put (global.get $file) (i32.const 16) (i32.const 8)))
    (i64.store (i32.const 88) (i64.const 1_000_000))
    (call $must (call $poll (i32.const 64) (i32.const 128) (i32.const 1) (i32.const 8)))
    (global.set $count (i64.add (global.get $count) (i64.const 1))))

  (func $serve (param $client i32) (local $errno i32)
    ;; The flag 2 waits for all eight bytes.
    (local.set $errno (call $receive (local.get $client)
      (call $iovec (i32.const 16) (i32.const 8)) (i32.const 1) (i32.const 2) (i32.const 8) (i32.const 12)))
    (if (i32.or (local.get $errno) (i32.ne (i32.load (i32.const 8)) (i32.const 8)))
      (then
        (i32.store8 offset=4096 (local.get $client) (i32.const 0))
        (call $must (call $close (local.get $client)))
        (return)))
    (if (i64.eqz (i64.load (i32.const 16)))
      (then (call $send_count (local.get $client)) (call $send_file (local.get $client)))
      (else (call $append) (call $send_count (local.get $client)))))

  (func $admit (local $client i32)
    (if (call $accept (global.get $listener) (i32.const 0) (i32.const 8)) (then (return)))
    (local.set $client (i32.load (i32.const 8)))
    (if (i32.lt_u (local.get $client) (global.get $descriptors_max))
      (then (i32.store8 offset=4096 (local.get $client) (i32.const 1)))
      (else (call $must (call $close (local.get $client))))))

  ;; Waits until descriptors can be read, and returns the number of events.
  (func $wait (result i32) (local $descriptor i32) (local $polled i32) (local $subscription i32)
    (loop $descriptors
      (if (i32.load8_u offset=4096 (local.get $descriptor))
        (then
          (local.set $subscription (i32.add (i32.const 0x10000) (i32.mul (local.get $polled) (i32.const 48))))
          (i32.store (local.get $subscription) (local.get $descriptor))
          (i32.store8 offset=8 (local.get $subscription) (i32.const 1))
          (i32.store offset=16 (local.get $subscription) (local.get $descriptor))
          (local.set $polled (i32.add (local.get $polled) (i32.const 1)))))
      (local.set $descriptor (i32.add (local.get $descriptor) (i32.const 1)))
      (br_if $descriptors (i32.lt_u (local.get $descriptor) (global.get $descriptors_max))))
    (call $must (call $poll (i32.const 0x10000) (i32.const 0x20000) (local.get $polled) (i32.const 8)))
    (i32.load (i32.const 8)))

  (func (export "_start") (local $events i32) (local $ready i32)
    ;; The file is created, for reading, writing and seeking. The listener does not block.
    (call $must (call $open (global.get $root) (i32.const 0) (i32.const 32) (i32.const 7)
      (i32.const 1) (i64.const 0x46) (i64.const 0) (i32.const 0) (i32.const 8)))
    (global.set $file (i32.load (i32.const 8)))
    (call $must (call $set_flags (global.get $listener) (i32.const 4)))
    (i32.store8 offset=4096 (global.get $listener) (i32.const 1))
    (loop $forever
      (if (i32.eqz (local.get $events)) (then (local.set $events (call $wait))))
      (local.set $events (i32.sub (local.get $events) (i32.const 1)))
      (local.set $ready (i32.load offset=0x20000 (i32.mul (local.get $events) (i32.const 32))))
      (if (i32.eq (local.get $ready) (global.get $listener))
        (then (call $admit))
        (else (call $serve (local.get $ready))))
      (br $forever))))
