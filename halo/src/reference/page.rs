//! All commands as one Markdown page: for each its usage, what it does, its arguments with their defaults and variables, and
//! what its help says at the end.

use clap::builder::StyledStr;
use clap::{Arg, Command, Id};

const HEAD: &str = "\
# Commands

Every command of `halo` and `ring-builder`, as `--help` tells them. A variable of the environment counts where its argument is not
given. This page is written by `cargo run --package halo -- reference --page docs/commands.md`.
";

/// The page.
pub(super) fn markdown(programs: impl IntoIterator<Item = Command>) -> String {
    let mut parts = vec![HEAD.to_owned()];
    for program in programs {
        let mut program = program.disable_help_subcommand(true);
        program.build();
        describe(&mut program, "##", &[], &mut parts);
    }
    parts.join("\n")
}

/// Appends a command and those below it. `known` are the arguments of the commands above that may stand behind this one too.
fn describe(command: &mut Command, heading: &str, known: &[Id], parts: &mut Vec<String>) {
    let name = command.get_bin_name().unwrap_or_else(|| command.get_name());
    parts.push(format!("{heading} {name}\n"));
    if let Some(about) = command.get_long_about().or_else(|| command.get_about()) {
        parts.push(format!("{}\n", sentence(about)));
    }
    let usage = command.render_usage().to_string();
    parts.push(format!("```text\n{}\n```\n", usage.trim_start_matches("Usage: ")));
    let is_new = |argument: &&Arg| !known.contains(argument.get_id());
    let rows: Vec<String> = command.get_arguments().filter(is_new).filter_map(row).collect();
    if !rows.is_empty() {
        let head = "| Argument | Default | Variable | Meaning |\n|---|---|---|---|";
        parts.push(format!("{head}\n{}\n", rows.join("\n")));
    }
    if let Some(notes) = command.get_after_help() {
        parts.push(format!("```text\n{notes}\n```\n"));
    }
    let global = command.get_arguments().filter(|argument| argument.is_global_set());
    let known: Vec<Id> = global.map(|argument| argument.get_id().clone()).collect();
    for below in command.get_subcommands_mut().filter(|below| !below.is_hide_set()) {
        describe(below, "###", &known, parts);
    }
}

/// The line of an argument; none for those that every command has.
fn row(argument: &Arg) -> Option<String> {
    let of_all = ["help", "version"].contains(&argument.get_id().as_str());
    if of_all || argument.is_hide_set() {
        return None;
    }
    let short = argument.get_short().filter(|_| argument.get_long().is_some());
    let short = short.map(|letter| format!("-{letter}, ")).unwrap_or_default();
    let variable = argument.get_env().map(|name| name.to_string_lossy());
    let help = argument.get_long_help().or_else(|| argument.get_help());
    let mut meaning = vec![help.map(sentence).unwrap_or_default()];
    let mut default = String::new();
    if argument.get_action().takes_values() {
        let values = argument
            .get_default_values()
            .iter()
            .map(|value| value.to_string_lossy());
        default = values.collect::<Vec<_>>().join(" ");
        let values = argument.get_possible_values();
        let values: Vec<String> = values.iter().map(|value| code(value.get_name())).collect();
        if !values.is_empty() {
            meaning.push(format!("One of {}.", values.join(", ")));
        }
    }
    if argument.is_global_set() {
        meaning.push("Also behind the commands below.".to_owned());
    }
    Some(format!(
        "| {} | {} | {} | {} |",
        code(&format!("{short}{argument}")),
        code(&default),
        code(&variable.unwrap_or_default()),
        meaning.join(" ")
    ))
}

/// Text as it is typed, for a cell of a table.
fn code(text: &str) -> String {
    match text {
        "" => String::new(),
        text => format!("`{}`", text.replace('|', "\\|")),
    }
}

/// Text of a help as one line that ends with a dot, and with no sign in it that Markdown would take for its own.
fn sentence(text: &StyledStr) -> String {
    let text = text.to_string();
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let end = if words.ends_with(['.', '?', '!']) { "" } else { "." };
    let pieces = words.split('`').enumerate().map(|(number, piece)| {
        let is_code = number % 2 == 1;
        let piece = piece.replace('|', "\\|");
        if is_code {
            piece
        } else {
            piece.replace('<', "\\<").replace('*', "\\*")
        }
    });
    pieces.collect::<Vec<_>>().join("`") + end
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::ArgAction;

    #[test]
    fn a_command_is_told_with_its_arguments_and_those_above_it_once() {
        let json = Arg::new("json").long("json").action(ArgAction::SetTrue).global(true);
        let size = Arg::new("size")
            .short('s')
            .long("size")
            .default_value("4KiB")
            .help("A size, <n>KiB or `a|b`");
        let below = Command::new("below").about("Does it").arg(size);
        let page = markdown([Command::new("program").arg(json.help("As JSON")).subcommand(below)]);
        assert_eq!(page.matches("--json").count(), 1, "{page}");
        for line in [
            "## program",
            "| `--json` |  |  | As JSON. Also behind the commands below. |",
            "### program below",
            "Does it.",
            "program below [OPTIONS]",
            r"| `-s, --size <size>` | `4KiB` |  | A size, \<n>KiB or `a\|b`. |",
        ] {
            assert!(
                page.lines().any(|printed| printed == line),
                "{line} is missing in {page}"
            );
        }
    }
}
