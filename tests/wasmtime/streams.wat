;; Hands two of Wasmtime's own streams to component.py, whose API cannot make any: `input` reads the file
;; /.request, and `output` is standard output.
(component
  (import "wasi:io/streams@0.2.0" (instance $streams
    (export "input-stream" (type (sub resource)))
    (export "output-stream" (type (sub resource)))))
  (alias export $streams "input-stream" (type $input))
  (alias export $streams "output-stream" (type $output))
  (import "wasi:cli/stdout@0.2.0" (instance $stdout (export "get-stdout" (func (result (own $output))))))
  (import "wasi:filesystem/types@0.2.0" (instance $files
    (export "descriptor" (type $file (sub resource)))
    (type $errors (enum
      "access" "would-block" "already" "bad-descriptor" "busy" "deadlock" "quota" "exist" "file-too-large"
      "illegal-byte-sequence" "in-progress" "interrupted" "invalid" "io" "is-directory" "loop" "too-many-links"
      "message-size" "name-too-long" "no-device" "no-entry" "no-lock" "insufficient-memory" "insufficient-space"
      "not-directory" "not-empty" "not-recoverable" "unsupported" "no-tty" "no-such-device" "overflow"
      "not-permitted" "pipe" "read-only" "invalid-seek" "text-file-busy" "cross-device"))
    (type $of-path (flags "symlink-follow"))
    (type $of-open (flags "create" "directory" "exclusive" "truncate"))
    (type $of-file (flags
      "read" "write" "file-integrity-sync" "data-integrity-sync" "requested-write-sync" "mutate-directory"))
    (export "error-code" (type $error (eq $errors)))
    (export "path-flags" (type $path-flags (eq $of-path)))
    (export "open-flags" (type $open-flags (eq $of-open)))
    (export "descriptor-flags" (type $flags (eq $of-file)))
    (export "[method]descriptor.open-at" (func
      (param "self" (borrow $file)) (param "path-flags" $path-flags) (param "path" string)
      (param "open-flags" $open-flags) (param "flags" $flags) (result (result (own $file) (error $error)))))
    (export "[method]descriptor.read-via-stream" (func
      (param "self" (borrow $file)) (param "offset" u64) (result (result (own $input) (error $error)))))))
  (alias export $files "descriptor" (type $directory))
  (import "wasi:filesystem/preopens@0.2.0" (instance $preopens
    (export "get-directories" (func (result (list (tuple (own $directory) string)))))))

  (core module $heap
    (memory (export "memory") 1)
    ;; One list and one string are allocated at a time, and their alignments differ.
    (func (export "realloc") (param i32 i32) (param $alignment i32) (param i32) (result i32)
      (i32.mul (local.get $alignment) (i32.const 1024))))
  (core instance $heap (instantiate $heap))
  (alias core export $heap "memory" (core memory $memory))
  (alias core export $heap "realloc" (core func $realloc))
  (core func $roots (canon lower (func $preopens "get-directories") (memory $memory) (realloc $realloc)))
  (core func $open (canon lower (func $files "[method]descriptor.open-at") (memory $memory)))
  (core func $read (canon lower (func $files "[method]descriptor.read-via-stream") (memory $memory)))
  (core func $stdout (canon lower (func $stdout "get-stdout")))

  (core module $main
    (import "" "memory" (memory 1))
    (import "" "roots" (func $roots (param i32)))
    (import "" "open" (func $open (param i32 i32 i32 i32 i32 i32 i32)))
    (import "" "read" (func $read (param i32 i64 i32)))
    (import "" "stdout" (func $stdout (result i32)))
    (data (i32.const 16) ".request")
    ;; Results go to address 0.
    (func $ok (result i32)
      (if (i32.load8_u (i32.const 0)) (then unreachable))
      (i32.load (i32.const 4)))
    (func (export "input") (result i32)
      (call $roots (i32.const 0))
      (call $open (i32.load (i32.load (i32.const 0)))
        (i32.const 0) (i32.const 16) (i32.const 8) (i32.const 0) (i32.const 1) (i32.const 0))
      (call $read (call $ok) (i64.const 0) (i32.const 0))
      (call $ok))
    (func (export "output") (result i32) (call $stdout)))
  (core instance $main (instantiate $main (with "" (instance
    (export "memory" (memory $memory)) (export "roots" (func $roots)) (export "open" (func $open))
    (export "read" (func $read)) (export "stdout" (func $stdout))))))
  (func (export "input") (result (own $input)) (canon lift (core func $main "input")))
  (func (export "output") (result (own $output)) (canon lift (core func $main "output"))))
