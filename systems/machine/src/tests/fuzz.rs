//! Modules with wrong bytes are refused, or fail like any program. Nothing else notices.

use onefold_pair::{Event, Number};
use proptest::prelude::*;

use super::{COUNTER, ROBOT, TestHost, ask, start};
use crate::{Engine, Limits};

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    #[test]
    fn nothing_that_is_deployed_breaks_the_machine(
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
        payload in prop::collection::vec(0u8..12, 0..64),
    ) {
        let engine = Engine::new(Limits { memory_bytes: 4 << 20, fuel_per_event: 1_000_000 });
        let mut bytes = wat::parse_str(ROBOT).unwrap();
        for (place, byte) in changes {
            *place.get_mut(&mut bytes) = byte;
        }
        let program = match engine.compile(&bytes) {
            Ok(module) => module.program(),
            Err(refused) => {
                prop_assert!(!refused.to_string().contains("does not compile"), "{refused}");
                return Ok(());
            }
        };
        if let Ok(mut program) = program {
            let mut host = TestHost::default();
            let image = program.image();
            let _ = program.handle(Event::Start, &mut host);
            let _ = program.handle(Event::Request(Number(1), &payload), &mut host);
            let _ = program.image();
            program.restore(&image).unwrap();
            prop_assert!(program.image() == image, "it is not as it was");
        }
        let (mut counter, mut host) = start(&engine, COUNTER);
        prop_assert!(ask(&mut counter, &mut host, "").is_ok());
    }
}
