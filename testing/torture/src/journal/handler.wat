;; A wasi:http handler with the requests and answers of `command.wat`, and the journal in its memory.
;;
;; The path is the id, in decimal. The handler appends it to the journal, sleeps, counts it, and answers with the count.
;; The id 0 asks for the count, the journal's size in bytes, and the journal. Of WASI's types it declares what it uses.
;;
;; Memory: 0 results, 64 the path, 1008 the count, 1016 the journal's size, from 1024 the journal.
(component
  (import "wasi:io/poll@0.2.0" (instance $poll
    (export "pollable" (type $pollable (sub resource)))
    (export "[method]pollable.block" (func (param "self" (borrow $pollable))))))
  (alias export $poll "pollable" (type $pollable))
  (import "wasi:clocks/monotonic-clock@0.2.0" (instance $clock
    (export "subscribe-duration" (func (param "when" u64) (result (own $pollable))))))
  (import "wasi:io/streams@0.2.0" (instance $streams
    (export "error" (type $error (sub resource)))
    (type $cases (variant (case "last-operation-failed" (own $error)) (case "closed")))
    (export "stream-error" (type $stream_error (eq $cases)))
    (export "output-stream" (type $stream (sub resource)))
    (export "[method]output-stream.blocking-write-and-flush"
      (func (param "self" (borrow $stream)) (param "contents" (list u8)) (result (result (error $stream_error)))))))
  (alias export $streams "output-stream" (type $stream))
  (import "wasi:http/types@0.2.0" (instance $http
    (export "fields" (type $fields (sub resource)))
    (export "incoming-request" (type $request (sub resource)))
    (export "outgoing-response" (type $response (sub resource)))
    (export "outgoing-body" (type $body (sub resource)))
    (export "response-outparam" (type $outparam (sub resource)))
    (export "[constructor]fields" (func (result (own $fields))))
    (export "[method]incoming-request.path-with-query" (func (param "self" (borrow $request)) (result (option string))))
    (export "[constructor]outgoing-response" (func (param "headers" (own $fields)) (result (own $response))))
    (export "[method]outgoing-response.body" (func (param "self" (borrow $response)) (result (result (own $body)))))
    (export "[method]outgoing-body.write" (func (param "self" (borrow $body)) (result (result (own $stream)))))
    (export "[static]outgoing-body.finish"
      (func (param "this" (own $body)) (param "trailers" (option (own $fields))) (result (result))))
    (export "[static]response-outparam.set"
      (func (param "param" (own $outparam)) (param "response" (result (own $response)))))))
  (alias export $http "incoming-request" (type $request))
  (alias export $http "response-outparam" (type $outparam))

  (core module $heap
    (memory (export "memory") 1)
    (func (export "realloc") (param i32 i32 i32 i32) (result i32) (i32.const 64)))
  (core instance $heap (instantiate $heap))
  (alias core export $heap "memory" (core memory $memory))
  (alias core export $heap "realloc" (core func $realloc))

  (core func $timer (canon lower (func $clock "subscribe-duration")))
  (core func $block (canon lower (func $poll "[method]pollable.block")))
  (core func $path (canon lower (func $http "[method]incoming-request.path-with-query") (memory $memory) (realloc $realloc)))
  (core func $new_fields (canon lower (func $http "[constructor]fields")))
  (core func $new_response (canon lower (func $http "[constructor]outgoing-response")))
  (core func $body_of (canon lower (func $http "[method]outgoing-response.body") (memory $memory)))
  (core func $stream_of (canon lower (func $http "[method]outgoing-body.write") (memory $memory)))
  (core func $write (canon lower (func $streams "[method]output-stream.blocking-write-and-flush") (memory $memory)))
  (core func $finish (canon lower (func $http "[static]outgoing-body.finish")))
  (core func $respond (canon lower (func $http "[static]response-outparam.set")))
  (core func $drop_timer (canon resource.drop $pollable))
  (core func $drop_stream (canon resource.drop $stream))
  (core func $drop_request (canon resource.drop $request))

  (core module $main
    (import "heap" "memory" (memory 1))
    (import "host" "timer" (func $timer (param i64) (result i32)))
    (import "host" "block" (func $block (param i32)))
    (import "host" "path" (func $path (param i32 i32)))
    (import "host" "new_fields" (func $new_fields (result i32)))
    (import "host" "new_response" (func $new_response (param i32) (result i32)))
    (import "host" "body_of" (func $body_of (param i32 i32)))
    (import "host" "stream_of" (func $stream_of (param i32 i32)))
    (import "host" "write" (func $write (param i32 i32 i32 i32)))
    (import "host" "finish" (func $finish (param i32 i32 i32) (result i32)))
    (import "host" "respond" (func $respond (param i32 i32 i32)))
    (import "host" "drop_timer" (func $drop_timer (param i32)))
    (import "host" "drop_stream" (func $drop_stream (param i32)))
    (import "host" "drop_request" (func $drop_request (param i32)))
    (global $count i32 (i32.const 1008))
    (global $size i32 (i32.const 1016))

    (func $id_of (param $request i32) (result i64) (local $place i32) (local $id i64)
      (call $path (local.get $request) (i32.const 0))
      (call $drop_request (local.get $request))
      (local.set $place (i32.const 1))
      (loop $digits
        (local.set $id (i64.add (i64.mul (local.get $id) (i64.const 10))
          (i64.sub (i64.load8_u offset=64 (local.get $place)) (i64.const 48))))
        (local.set $place (i32.add (local.get $place) (i32.const 1)))
        (br_if $digits (i32.lt_u (local.get $place) (i32.load (i32.const 8)))))
      (local.get $id))

    (func $journal_end (result i32)
      (i32.add (i32.const 1024) (i32.load (global.get $size))))

    (func $append (param $id i64) (local $sleep i32)
      (if (i32.eq (call $journal_end) (i32.mul (memory.size) (i32.const 0x10000)))
        (then (drop (memory.grow (i32.const 1)))))
      (i64.store (call $journal_end) (local.get $id))
      (i32.store (global.get $size) (i32.add (i32.load (global.get $size)) (i32.const 8)))
      (call $block (local.tee $sleep (call $timer (i64.const 1_000_000))))
      (call $drop_timer (local.get $sleep))
      (i64.store (global.get $count) (i64.add (i64.load (global.get $count)) (i64.const 1))))

    ;; Answers with the memory from the count up to `end`.
    (func $answer (param $outparam i32) (param $end i32)
      (local $response i32) (local $body i32) (local $stream i32) (local $address i32)
      (local.set $response (call $new_response (call $new_fields)))
      (call $body_of (local.get $response) (i32.const 0))
      (local.set $body (i32.load (i32.const 4)))
      (call $respond (local.get $outparam) (i32.const 0) (local.get $response))
      (call $stream_of (local.get $body) (i32.const 0))
      (local.set $stream (i32.load (i32.const 4)))
      (local.set $address (global.get $count))
      (loop $numbers
        (call $write (local.get $stream) (local.get $address) (i32.const 8) (i32.const 0))
        (local.set $address (i32.add (local.get $address) (i32.const 8)))
        (br_if $numbers (i32.lt_u (local.get $address) (local.get $end))))
      (call $drop_stream (local.get $stream))
      (drop (call $finish (local.get $body) (i32.const 0) (i32.const 0))))

    (func (export "handle") (param $request i32) (param $outparam i32) (local $id i64)
      (local.set $id (call $id_of (local.get $request)))
      (if (i64.eqz (local.get $id))
        (then (call $answer (local.get $outparam) (call $journal_end)))
        (else (call $append (local.get $id)) (call $answer (local.get $outparam) (global.get $size))))))

  (core instance $main (instantiate $main
    (with "heap" (instance $heap))
    (with "host" (instance
      (export "timer" (func $timer))
      (export "block" (func $block))
      (export "path" (func $path))
      (export "new_fields" (func $new_fields))
      (export "new_response" (func $new_response))
      (export "body_of" (func $body_of))
      (export "stream_of" (func $stream_of))
      (export "write" (func $write))
      (export "finish" (func $finish))
      (export "respond" (func $respond))
      (export "drop_timer" (func $drop_timer))
      (export "drop_stream" (func $drop_stream))
      (export "drop_request" (func $drop_request))))))
  (func $handle (param "request" (own $request)) (param "response-out" (own $outparam))
    (canon lift (core func $main "handle")))
  (instance $handler (export "handle" (func $handle)))
  (export "wasi:http/incoming-handler@0.2.0" (instance $handler)))
