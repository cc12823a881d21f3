//! The globals through which frames and results pass between the program and the host. Each holds a word of 64 bits.

use wasm_encoder::{HeapType, InstructionSink, ValType};

use super::flatten::Local;
use crate::check::ModuleError;

pub(super) struct Registers {
    /// The index of the global `state`. The registers follow it.
    pub(super) state: u32,
    /// How many are used.
    pub(super) count: u32,
}

/// How many registers values of these types take.
pub(super) fn words(types: impl IntoIterator<Item = ValType>) -> u32 {
    types.into_iter().map(|ty| if ty == ValType::V128 { 2 } else { 1 }).sum()
}

/// Pushes a value that nobody will look at.
pub(super) fn zero(code: &mut InstructionSink<'_>, ty: ValType) {
    match ty {
        ValType::I32 => code.i32_const(0),
        ValType::I64 => code.i64_const(0),
        ValType::F32 => code.f32_const(0.0.into()),
        ValType::F64 => code.f64_const(0.0.into()),
        ValType::V128 => code.v128_const(0),
        ValType::Ref(_) => code.ref_null(HeapType::FUNC),
    };
}

impl Registers {
    /// Those of a module with so many globals.
    pub(super) const fn behind(globals: u32) -> Self {
        Self { state: globals, count: 0 }
    }

    pub(super) const fn global(&self, word: u32) -> u32 {
        self.state + 1 + word
    }

    fn reserve(&mut self, ty: ValType, word: u32) -> u32 {
        self.count = self.count.max(word + words([ty]));
        self.global(word)
    }

    /// Pops a value into the registers from `word` on. A vector passes through the local.
    pub(super) fn store(
        &mut self,
        code: &mut InstructionSink<'_>,
        ty: ValType,
        word: u32,
        vector: Local,
    ) -> Result<(), ModuleError> {
        let global = self.reserve(ty, word);
        let code = match ty {
            ValType::I32 => code.i64_extend_i32_u(),
            ValType::I64 => code,
            ValType::F32 => code.i32_reinterpret_f32().i64_extend_i32_u(),
            ValType::F64 => code.i64_reinterpret_f64(),
            ValType::V128 => {
                code.local_tee(vector).i64x2_extract_lane(1).global_set(global + 1);
                code.local_get(vector).i64x2_extract_lane(0)
            }
            ValType::Ref(_) => return Err(reference()),
        };
        code.global_set(global);
        Ok(())
    }

    /// Pushes the value that [`Self::store`] has put there. A local without a register is live at no site.
    pub(super) fn load(
        &mut self,
        code: &mut InstructionSink<'_>,
        ty: ValType,
        word: Option<u32>,
    ) -> Result<(), ModuleError> {
        let Some(word) = word else {
            zero(code, ty);
            return Ok(());
        };
        let global = self.reserve(ty, word);
        code.global_get(global);
        match ty {
            ValType::I32 => code.i32_wrap_i64(),
            ValType::I64 => code,
            ValType::F32 => code.i32_wrap_i64().f32_reinterpret_i32(),
            ValType::F64 => code.f64_reinterpret_i64(),
            ValType::V128 => code.i64x2_splat().global_get(global + 1).i64x2_replace_lane(1),
            ValType::Ref(_) => return Err(reference()),
        };
        Ok(())
    }
}

fn reference() -> ModuleError {
    ModuleError::new(
        "it holds a `funcref` on its stack during a call that can block, where that cannot be saved; use the function's index in a table",
    )
}
