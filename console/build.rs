//! Compresses the built pages in `dist/` and the manual, and lists them for `src/assets.rs` to embed.

use std::error::Error;
use std::path::PathBuf;
use std::{env, fs, io};

use flate2::Compression;
use flate2::write::GzEncoder;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=dist");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let mut folders = Vec::from(
        [("dist", ""), ("../docs", "assets/manual")].map(|(from, to)| (PathBuf::from(from), PathBuf::from(to))),
    );
    let mut rows = Vec::new();
    while let Some((folder, served)) = folders.pop() {
        fs::create_dir_all(out.join(&served))?;
        for entry in fs::read_dir(folder)? {
            let (path, name) = entry.map(|entry| (entry.path(), served.join(entry.file_name())))?;
            if path.is_dir() {
                folders.push((path, name));
                continue;
            }
            if !path.starts_with("dist") && path.extension().is_none_or(|extension| extension != "md") {
                continue;
            }
            println!("cargo::rerun-if-changed={}", path.display());
            let mut encoder = GzEncoder::new(fs::File::create(out.join(&name))?, Compression::best());
            io::copy(&mut fs::File::open(&path)?, &mut encoder)?;
            encoder.finish()?;
            let file = format!("/{}", name.display());
            rows.push(format!(
                "({name:?}, include_bytes!(concat!(env!(\"OUT_DIR\"), {file:?})))"
            ));
        }
    }
    rows.sort();
    Ok(fs::write(out.join("assets.rs"), format!("&[{}]", rows.join(",\n")))?)
}
