//! Machine code that one engine made and another loads.

use crate::{Engine, Limits};

const IDLE: &str =
    r#"(module (memory (export "memory") 1) (func (export "handle") (param i32 i64 i32)))"#;

#[test]
fn code_is_loaded_only_whole_and_for_its_own_module() {
    let (maker, loader) = (Engine::new(Limits::default()), Engine::new(Limits::default()));
    assert_eq!(maker.target(), loader.target());
    let compiled = maker.compile(IDLE.as_bytes()).unwrap();
    let mut code = compiled.code().unwrap();
    let loaded = loader.load(IDLE.as_bytes(), &code).unwrap();
    assert_eq!(loaded.id(), compiled.id());
    assert_eq!(loaded.program().unwrap().image().chunks.len(), 4);

    let other = IDLE.replace("\") 1)", "\") 2)");
    assert!(loader.compile(other.as_bytes()).is_ok());
    assert!(loader.load(other.as_bytes(), &code).is_none());
    assert!(loader.load(IDLE.as_bytes(), &code[..code.len() - 1]).is_none());
    assert!(loader.load(IDLE.as_bytes(), &[]).is_none());
    code[100] ^= 1;
    assert!(loader.load(IDLE.as_bytes(), &code).is_none());
}
