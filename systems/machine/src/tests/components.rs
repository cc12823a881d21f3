//! Linking WASI programs, refusing those that cannot be services, and the format of their images.

use onefold_fuzz::Target;
use onefold_pair::process::{Input, Launch, StepContext};
use onefold_pair::{Digest, Fault};
use sha2::{Digest as _, Sha256};

use super::engine;
use crate::link::link;
use crate::{Engine, Limits, Module, suspend};

const SLEEPER: &str = include_str!("sleeper.wat");

/// Wakes a program a few times, each time in a new instance. Returns the digest after each step, and how it ended.
fn run(module: &Module) -> Result<(Vec<Digest>, Option<Fault>), Fault> {
    let mut program = module.program()?;
    let mut digests = Vec::new();
    let Some(process) = program.process_mut() else { return Ok((digests, None)) };
    process.launch(&Launch::default(), None)?;
    let mut context = StepContext { time_ms: 1000, seed: [7; 32] };
    for _ in 0..8 {
        let process = program.process_mut().unwrap();
        context.time_ms = context.time_ms.max(process.wake_at_ms().unwrap_or_default());
        if let Err(fault) =
            process.step(&Input::Wake, context, &mut Default::default(), &mut Vec::new())
        {
            return Ok((digests, Some(fault)));
        }
        let image = program.image();
        digests.push(image.digest());
        program = module.program().unwrap();
        program.restore(&image).unwrap();
    }
    Ok((digests, None))
}

#[test]
fn modules_are_instantiated_in_their_order() {
    let (_, end) = run(&engine().compile(SLEEPER.as_bytes()).unwrap()).unwrap();
    assert_eq!(end.unwrap().0, "it exited with code 42");
}

/// If this fails, stored images and logs no longer fit: see `docs/formats/process.md`.
#[test]
fn version_1_of_the_image_stays_as_it_is() {
    let rewritten =
        suspend::rewrite(&link(&wat::parse_str(SLEEPER).unwrap()).unwrap().bytes).unwrap();
    let hash = onefold_pair::ModuleId(Sha256::digest(rewritten).into()).to_string();
    // Two of the steps end with their time slice, at a round that depends on the fuel.
    let (digests, _) = run(&engine().compile(SLEEPER.as_bytes()).unwrap()).unwrap();
    let digests: Vec<_> = digests.iter().map(|digest| format!("{:016x}", digest.0)).collect();
    assert_eq!(
        format!("{hash:.16} {}", digests.join(" ")),
        "ad052fd6222a277f 036070d00521e221 6eb396fc19173dc0 fdda342393caa5d0 7189131fbe61b617"
    );
}

#[test]
fn what_cannot_be_a_service_is_refused_by_name() {
    let command =
        |fields: &str| format!(r#"(module {fields} (memory 1) (func (export "_start")))"#);
    let with = |field: &str| SLEEPER.replace("(func $run ", &format!("{field} (func $run "));
    for (module, reason) in [
        (
            SLEEPER.replace("wasi:cli/run@0.2.0", "shop:cart/sum"),
            "it is a component of another world: it exports shop:cart/sum;",
        ),
        (
            SLEEPER.replace("wasi:cli/exit", "wasi:keyvalue/store"),
            "it imports wasi:keyvalue/store@0.2.6, which",
        ),
        (
            SLEEPER.replace("@0.2.3", "@0.3.0"),
            "it imports wasi:clocks/monotonic-clock@0.3.0, which",
        ),
        (
            with("(core func (canon waitable-set.new))"),
            "it uses the asynchronous calls of WASI 0.3",
        ),
        (with("(core module (memory 1 1 shared))"), "it uses threads"),
        (
            with("(core module $other (memory 1)) (core instance (instantiate $other))"),
            "it has more than one memory",
        ),
        (
            with("(type $own (resource (rep i32))) (core func (canon resource.new $own))"),
            "it defines resources",
        ),
        (
            SLEEPER.replace(
                "(component $interface",
                "(core func (canon lower (func $run))) (component $interface",
            ),
            "it is composed",
        ),
        (
            command(r#"(import "env" "fork" (func))"#),
            "it imports env.fork, which WASI preview 1 does not have",
        ),
        (
            command(r#"(import "wasi_snapshot_preview1" "fd_read" (func))"#),
            "it imports wasi_snapshot_preview1.fd_read with another type",
        ),
        (
            r#"(module (memory 1) (func (export "_start") (param i32)))"#.to_owned(),
            "its entry point has another type",
        ),
    ] {
        let refused = engine().compile(module.as_bytes()).err().expect(reason).to_string();
        assert!(refused.starts_with(reason), "{reason}: {refused}");
    }
}

#[test]
fn a_function_whose_frames_would_be_huge_is_refused() {
    let operands = "(call $yield)".repeat(4000);
    let module = format!(
        r#"(module (import "wasi_snapshot_preview1" "sched_yield" (func $yield (result i32))) (memory 1)
             (func (export "_start") {operands} (return)))"#
    );
    let refused = engine().compile(module.as_bytes()).err().unwrap().to_string();
    assert!(refused.starts_with("a function has too many locals and calls"), "{refused}");
}

#[test]
fn fuzz_component() {
    let engine = Engine::new(Limits { memory_bytes: 4 << 20, fuel_per_event: 1_000_000 });
    Target::new("component", [wat::parse_str(SLEEPER).unwrap()]).cases(300).run(|bytes| {
        let module = engine.compile(bytes).inspect_err(|refused| {
            assert!(!refused.to_string().contains("does not compile"), "{refused}");
        });
        module.map(|module| drop(run(&module)))
    });
}

#[test]
fn the_interface_of_the_node_links_by_its_version() {
    let importing = |version: &str| {
        let import = format!(
            r#"(import "onefold:service/host@{version}" (instance $host
                 (type $state (enum "open" "left" "stopped"))
                 (export "state" (type $exported (eq $state)))
                 (export "request-state" (func (result $exported)))))
               (core func (canon lower (func $host "request-state")))
               (func $run "#
        );
        engine().compile(SLEEPER.replace("(func $run ", &import).as_bytes())
    };
    let (_, end) = run(&importing("1.0.0").unwrap()).unwrap();
    assert!(end.unwrap().0.contains("needs format level 5"));
    assert!(importing("2.0.0").is_err());
}
