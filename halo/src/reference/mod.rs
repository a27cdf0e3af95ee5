//! `halo reference`: generates a Markdown page, manual pages and shell completions from the command-line help of `halo` and
//! `ring-builder`. The packages and `docs/commands.md` are built with it.
//!
//! Knows: the programs' clap definitions. Must not know: what a command does.

mod manuals;
mod page;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, Command, CommandFactory};
use clap_complete::Shell;
use halo_admin::ring_live;

use crate::Halo;

/// The shells whose completion is written.
const SHELLS: [Shell; 3] = [Shell::Bash, Shell::Zsh, Shell::Fish];

/// Generate the command reference, man pages and shell completions.
#[derive(Args, Debug)]
#[group(required = true, multiple = true)]
pub struct ReferenceArgs {
    /// Write all commands as a Markdown page to this file.
    #[arg(long, value_name = "FILE")]
    page: Option<PathBuf>,
    /// Write man pages to this folder.
    #[arg(long, value_name = "FOLDER")]
    manuals: Option<PathBuf>,
    /// Write completions for bash, zsh and fish to this folder.
    #[arg(long, value_name = "FOLDER")]
    completion: Option<PathBuf>,
}

/// Runs `halo reference`.
///
/// # Errors
/// When a file cannot be written.
pub fn run(args: &ReferenceArgs) -> anyhow::Result<()> {
    let cannot = |to: &Path| format!("cannot write {}", to.display());
    if let Some(file) = &args.page {
        fs::write(file, page::markdown(described())).with_context(|| cannot(file))?;
    }
    if let Some(folder) = &args.manuals {
        fs::create_dir_all(folder).with_context(|| cannot(folder))?;
        for program in described() {
            manuals::write(program, folder).with_context(|| cannot(folder))?;
        }
    }
    if let Some(folder) = &args.completion {
        fs::create_dir_all(folder).with_context(|| cannot(folder))?;
        complete(folder).with_context(|| cannot(folder))?;
    }
    Ok(())
}

/// Both programs. Below `halo ring` stand the commands for a running cluster: the others are those of `ring-builder`.
fn described() -> [Command; 2] {
    let halo = Halo::command().mut_subcommand("ring", |both| {
        let about = both.get_about().cloned().unwrap_or_default();
        ring_live::described().name("ring").about(about)
    });
    [halo, ring::command::described()]
}

fn complete(folder: &Path) -> std::io::Result<()> {
    for shell in SHELLS {
        for mut program in [typed(), ring::command::described()] {
            let name = program.get_name().to_owned();
            clap_complete::generate_to(shell, &mut program, name, folder)?;
        }
    }
    Ok(())
}

/// `halo` with all that can be typed behind `halo ring`, and without hidden commands, which the shells would offer.
fn typed() -> Command {
    let halo = Halo::command().mut_subcommand("ring", |builders| {
        let live = ring_live::described();
        let known: Vec<_> = builders.get_arguments().map(|known| known.get_id().clone()).collect();
        let new = live
            .get_arguments()
            .filter(|argument| !known.contains(argument.get_id()));
        builders.args(new.cloned()).subcommands(live.get_subcommands().cloned())
    });
    let shown = halo.get_subcommands().filter(|command| !command.is_hide_set());
    Command::new("halo")
        .version(env!("CARGO_PKG_VERSION"))
        .subcommands(shown.cloned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_of_commands_is_what_the_programs_say() {
        let here = std::env::var("CARGO_MANIFEST_DIR").expect("cargo tells it");
        let page = fs::read_to_string(here + "/../docs/commands.md").unwrap_or_default();
        assert!(
            page == page::markdown(described()),
            "docs/commands.md is not what the programs say. Renew it:\n\n    \
             cargo run --package halo -- reference --page docs/commands.md\n"
        );
    }

    #[test]
    fn each_command_has_a_manual_page_and_hidden_ones_have_none() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        for program in described() {
            manuals::write(program, folder.path()).expect("written");
        }
        for name in [
            "halo",
            "halo-admin-node-add",
            "halo-ring-apply",
            "ring-builder-set_weight",
        ] {
            assert!(folder.path().join(format!("{name}.1")).exists(), "{name}");
        }
        assert!(!folder.path().join("halo-reference.1").exists());
    }

    #[test]
    fn shells_complete_the_commands_for_builders_and_for_running_clusters() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        complete(folder.path()).expect("written");
        let script = |name: &str| fs::read_to_string(folder.path().join(name)).expect("written");
        for name in ["halo.bash", "_halo", "halo.fish"] {
            assert!(
                script(name).contains("rebalance") && script(name).contains("throttle"),
                "{name}"
            );
        }
        assert!(
            !script("halo.bash").contains("reference"),
            "a hidden command is offered"
        );
        assert!(script("ring-builder.bash").contains("rebalance"));
    }
}
