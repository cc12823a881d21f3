//! Compiles the small C programs that do what safe Rust cannot: preloading into a node, and mapping files.

use std::path::Path;

use anyhow::{Context, ensure};
use tokio::process::Command;

/// Whether there is a compiler.
pub fn can_compile() -> bool {
    let output = std::process::Command::new("cc").arg("--version").output();
    output.is_ok_and(|output| output.status.success())
}

/// Makes the file `target`, and leaves its source beside it.
pub async fn compile(text: &str, target: &Path, flags: &[&str]) -> anyhow::Result<()> {
    let source = target.with_extension("c");
    std::fs::write(&source, text).with_context(|| format!("cannot write {}", source.display()))?;
    let mut compiler = Command::new("cc");
    compiler.arg("-o").arg(target).arg(&source).args(flags);
    let output = compiler.output().await.context(
        "mounts and faults of clocks and syncs need the C compiler cc; install it, or leave them out",
    )?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "cc cannot compile {}: {}", source.display(), said.trim());
    Ok(())
}
