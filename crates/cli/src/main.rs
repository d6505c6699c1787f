//! The program `dynamo`. Its code is a library, because cargo starts on one before its dependencies are complete.

/// The nodes of `dynamo local` run in this binary, too, and most of the memory is theirs.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    dynamo_cli::main()
}
