//! Provides the folder in which tests record their skips, with a list of none for a run of doctests alone.

fn main() -> std::io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    let folder = std::env::var_os("OUT_DIR").expect("cargo sets it for build scripts");
    std::fs::write(std::path::Path::new(&folder).join("skipped.rs"), "")
}
