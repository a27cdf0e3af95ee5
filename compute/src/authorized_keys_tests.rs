use std::process::Command;

use super::*;

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl";
const OTHER: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f";

#[test]
fn what_sshd_can_use_is_kept_as_given() {
    let fingerprint = read(KEY).expect("a key").fingerprint;
    for text in [
        format!("{KEY} me@home\n"),
        format!("\n  {KEY} m\u{e4}\u{a0}x \n\n"),
        format!("{KEY}\r\n{OTHER}\r\n"),
        format!("# the team's PRIVATE KEY is elsewhere\n\n{KEY}\n\t# more\n{OTHER} you"),
        format!("{}\tme", KEY.replace(' ', " \t")),
        format!("restrict,No-Pty,command=\"echo \\\"a, b\\\" ssh-rsa\",from=\"10.0.0.0/8\" {KEY}"),
        format!("cert-authority\t{KEY}"),
        format!("no-pty, {KEY}"),
        // Release 0.2 took this, and gave VMs the key alone.
        format!("\u{a0}{KEY}\u{a0}"),
    ] {
        let wanted = PublicKey {
            text: text.clone(),
            fingerprint: fingerprint.clone(),
        };
        assert_eq!(read(&text), Ok(wanted));
    }
}

#[test]
fn a_line_that_sshd_cannot_use_is_named() {
    for (line, why) in [
        (KEY.replace(' ', "\u{a0}"), BadLine::NoBreakSpace),
        (format!("{KEY}\u{a0}me"), BadLine::NoBreakSpace),
        (format!("\u{feff}{KEY}"), BadLine::ByteOrderMark),
        (KEY.replace('-', "\u{2011}"), BadLine::Character('\u{2011}')),
        (format!("{KEY} me\r{OTHER}"), BadLine::Character('\r')),
        (format!("# me\r{OTHER}"), BadLine::Character('\r')),
        (KEY[..60].to_owned(), BadLine::Damaged),
        ("ssh-ed25519".to_owned(), BadLine::Damaged),
        ("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAgEC".to_owned(), BadLine::Damaged),
        (KEY.replace("ssh-ed25519", "ssh-rsa"), BadLine::Damaged),
        ("ssh-rsa AAAAB3NzaC1yc2EAAAABAwAAAAF/".to_owned(), BadLine::Weak),
        (KEY.replace("ssh-ed25519", "ssh-dss"), BadLine::Weak),
        (KEY.replace(' ', "-cert-v01@openssh.com "), BadLine::Certificate),
        (format!("example.org {KEY}"), BadLine::Options),
        (format!("command=true {KEY}"), BadLine::Options),
        (format!("command=\"true {KEY}"), BadLine::Options),
        (format!("restrict, pty {KEY}"), BadLine::Options),
        ("~/.ssh/id_ed25519.pub".to_owned(), BadLine::Form),
    ] {
        assert_eq!(read(&line), Err(BadKey::Line(1, why)), "{line}");
        assert_eq!(read(&format!("{KEY}\n\n{line}\n")), Err(BadKey::Line(3, why)), "{line}");
    }
    assert_eq!(read("# nobody\n"), Err(BadKey::Empty));
    assert_eq!(
        read(&format!("{KEY} {}", "x".repeat(KEY_BYTES_MAX))),
        Err(BadKey::TooLong)
    );
}

#[test]
fn a_vm_gets_every_key_in_entries_that_its_agent_takes() {
    let entries = |text: &str| keys::pack("team", text).into_iter().map(|key| (key.name, key.public));
    let two: Vec<_> = entries(&format!("# us\r\n{KEY}\r\n\r\n{OTHER}\r\n")).collect();
    assert_eq!(
        two,
        [
            ("team".to_owned(), KEY.to_owned()),
            ("team-2".to_owned(), OTHER.to_owned())
        ]
    );
    let most = KEY_BYTES_MAX / (KEY.len() + 1);
    let many: Vec<_> = entries(&format!("{KEY}\n").repeat(most))
        .map(|(_, public)| public)
        .collect();
    assert_eq!(
        (many.len(), many.join("\n").lines().count()),
        (compute_protocol::bounds::KEYS_MAX, most)
    );
    assert!(many.iter().all(|public| public.len() <= KEY_BYTES_MAX));
}

/// Each form is made by OpenSSH, and the command in its refusal is run.
#[test]
fn other_forms_are_refused_with_a_command_that_converts_them() {
    if Command::new("ssh-keygen").arg("-?").output().is_err() {
        eprintln!("skipped: ssh-keygen is missing (apt-get install openssh-client)");
        return;
    }
    let folder = tempfile::tempdir().expect("a folder");
    let run = |command: &str| {
        let done = Command::new("sh").args(["-ec", command]).current_dir(&folder).output();
        let done = done.expect("there is a shell");
        assert!(done.status.success(), "{command}: {done:?}");
        String::from_utf8(done.stdout).expect("text")
    };
    for options in ["ed25519", "ecdsa -b 256", "ecdsa -b 384", "ecdsa -b 521", "rsa -b 1024"] {
        let key = read(&run(&format!(
            "rm -f key; ssh-keygen -q -N '' -f key -t {options}; cat key.pub"
        )));
        assert!(run("ssh-keygen -l -E md5 -f key.pub").contains(&key.expect(options).fingerprint));
    }
    let fingerprint = read(&run("cat key.pub")).expect("a key").fingerprint;
    for export in [
        "ssh-keygen -e -f key",
        "ssh-keygen -e -m PEM -f key",
        "ssh-keygen -e -m PKCS8 -f key",
        "cat key",
    ] {
        let refusal = read(&run(&format!("umask 077; {export} | tee FILE")))
            .expect_err(export)
            .to_string();
        let command = refusal.split('`').nth(1).expect("it names a command");
        assert_eq!(read(&run(command)).expect(command).fingerprint, fingerprint);
    }
    assert!(matches!(read(&run("cat key.pub key")), Err(BadKey::OtherForm(_))));
    let putty = read("PuTTY-User-Key-File-3: ssh-ed25519\r\nEncryption: none\r\n").expect_err("it is private");
    assert!(putty.to_string().contains("puttygen"), "{putty}");
}
