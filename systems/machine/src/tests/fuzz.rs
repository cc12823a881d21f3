//! Modules with wrong bytes are refused, or fail like any program. Nothing else notices.

use onefold_fuzz::Target;
use onefold_pair::{Event, Number};

use super::{COUNTER, ROBOT, TestHost, ask, start};
use crate::{Engine, Limits};

#[test]
fn fuzz_module() {
    let engine = Engine::new(Limits { memory_bytes: 4 << 20, fuel_per_event: 1_000_000 });
    Target::new("module", [wat::parse_str(ROBOT).unwrap()]).cases(500).run(|bytes| {
        let module = engine.compile(bytes).inspect_err(|refused| {
            assert!(!refused.to_string().contains("does not compile"), "{refused}");
        });
        module.map(|module| {
            let Ok(mut program) = module.program() else { return };
            let mut host = TestHost::default();
            let image = program.image();
            let payload: Vec<u8> = bytes.iter().rev().take(64).map(|byte| byte % 12).collect();
            let _ = program.handle(Event::Start, &mut host);
            let _ = program.handle(Event::Request(Number(1), &payload), &mut host);
            let _ = program.image();
            program.restore(&image).unwrap();
            assert!(program.image() == image, "it is not as it was");
        })
    });
    let (mut counter, mut host) = start(&engine, COUNTER);
    assert!(ask(&mut counter, &mut host, "").is_ok());
}
