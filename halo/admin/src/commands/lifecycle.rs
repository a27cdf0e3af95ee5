//! `halo admin lifecycle`: what a bucket's rules would expire. Text and JSON are printed page by page.

use std::io::{ErrorKind, Write};

use clap::Subcommand;
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;

use super::Shown;
use super::repair::printable;
use crate::api::lifecycle::{DryRun, DryRunPage};

const NO_RULES: &str = "the bucket has no lifecycle rules";

#[derive(Subcommand, Debug)]
pub(super) enum LifecycleAction {
    /// List what a bucket's rules would expire or move, and by which rule. Changes nothing.
    #[command(after_help = "Example:\n  halo admin lifecycle dry-run backups --in-days 30")]
    DryRun {
        /// Bucket name.
        bucket: String,
        /// Project that owns the bucket, if the bucket's name is not global.
        #[arg(long)]
        project: Option<String>,
        /// Evaluate the rules this many days from now.
        #[arg(long, value_name = "N", default_value_t = 0)]
        in_days: u16,
    },
}

pub(super) async fn run(client: &AdminClient, action: LifecycleAction, shown: &Shown) -> anyhow::Result<()> {
    let LifecycleAction::DryRun {
        bucket,
        project,
        in_days,
    } = action;
    let mut call = DryRun {
        bucket,
        project,
        in_days,
        after: None,
    };
    let (mut listed, mut moves) = (0, 0);
    loop {
        let page: DryRunPage = client.post("/v1/lifecycle/dry-run", &call).await?;
        moves += page.expired.iter().filter(|line| line.moves_to.is_some()).count();
        let output = if shown.json {
            as_json(&page, listed)?
        } else {
            as_text(&page, listed, moves)
        };
        match std::io::stdout().write_all(output.as_bytes()) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
            written => written?,
        }
        if shown.json && !page.has_rules {
            terminal::note(NO_RULES);
        }
        listed += page.expired.len();
        call.after = page.next;
        if call.after.is_none() {
            return Ok(());
        }
    }
}

/// The page's part of the document, after `listed` entries of earlier pages.
fn as_json(page: &DryRunPage, listed: usize) -> serde_json::Result<String> {
    let mut output = String::new();
    for (index, line) in (listed..).zip(&page.expired) {
        output += if index == 0 { "{\"expired\":[" } else { "," };
        output += &serde_json::to_string(line)?;
    }
    if page.next.is_none() {
        output += if listed + page.expired.len() == 0 {
            "{\"expired\":[]}\n"
        } else {
            "]}\n"
        };
    }
    Ok(output)
}

/// `moves` includes those of this page.
fn as_text(page: &DryRunPage, listed: usize, moves: usize) -> String {
    let mut output = String::new();
    if listed == 0 && !page.expired.is_empty() {
        output += "key\tkind\tversion\tsize\trule\taction\n";
    }
    for line in &page.expired {
        let (key, rule) = (printable(line.key.as_bytes()), printable(line.rule.as_bytes()));
        let action = line
            .moves_to
            .as_ref()
            .map_or("expire".to_owned(), |class| format!("move to {class}"));
        output += &format!(
            "{key}\t{}\t{}\t{}\t{rule}\t{action}\n",
            line.kind, line.version, line.size
        );
    }
    if !page.has_rules {
        output += &format!("{NO_RULES}\n");
    } else if page.next.is_none() {
        output += &format!(
            "{} would expire, {moves} would move; nothing was changed\n",
            listed + page.expired.len() - moves
        );
    }
    output
}

#[cfg(test)]
mod tests {
    use metadata::lifecycle::Cursor;

    use super::*;
    use crate::api::lifecycle::ExpiredLine;

    fn page(count: usize, more: bool) -> DryRunPage {
        let line = ExpiredLine {
            key: "a\u{1b}[2J".into(),
            kind: "current".into(),
            version: "null".into(),
            size: 1,
            moves_to: None,
            rule: "b\u{1b}[2J".into(),
        };
        DryRunPage {
            has_rules: true,
            expired: vec![line; count],
            next: more.then(Cursor::default),
        }
    }

    #[test]
    fn pages_join_to_one_json_document() {
        for (first, last) in [(0, 0), (0, 2), (2, 0), (1, 1)] {
            let pages = [as_json(&page(first, true), 0), as_json(&page(last, false), first)];
            let document: serde_json::Value = serde_json::from_str(&pages.map(Result::unwrap).concat()).unwrap();
            assert_eq!(document["expired"].as_array().unwrap().len(), first + last);
        }
    }

    #[test]
    fn keys_and_rule_ids_cannot_control_the_terminal() {
        assert!(!as_text(&page(1, false), 0, 0).contains('\u{1b}'));
    }
}
