//! Prints what the test programs before this one have skipped.

fn main() -> std::io::Result<()> {
    if !std::env::args().any(|argument| argument == "--list") {
        println!("\n{}", onefold_untested::finish_run()?);
    }
    Ok(())
}
