//! Compiles the library with which tests simulate a suspend and a synchronized clock.

use std::env;
use std::error::Error;
use std::process::Command;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=kernel_clock.c");
    let library = format!("{}/kernel_clock.so", env::var("OUT_DIR")?);
    let status = Command::new("cc")
        .args(["-shared", "-fPIC", "-o", &library, "kernel_clock.c", "-ldl"])
        .status()?;
    if status.success() {
        Ok(())
    } else {
        Err("cannot compile kernel_clock.c".into())
    }
}
