use super::*;

pub(super) const OWN: &str = "<domain type='kvm'><name>halo-vm</name><uuid>1</uuid><title>a &lt; b</title><memory>512</memory>\
    <os firmware='efi'><type arch='x86_64' machine='q35'>hvm</type><loader/><nvram>/vm/nvram</nvram></os><pm/><devices>\
    <disk type='file'><driver type='qcow2'/><source file='/vm/disk'/><backingStore/><target dev='vda'/></disk>\
    <disk type='file'><source file='/vm/config'/><target dev='vdb'/><readonly/></disk>\
    <disk type='network'><source><host socket='/vm/relay'/></source><target dev='vdf'/><alias name='ua-1'/></disk>\
    <interface type='ethernet'><mac address='m'/><target dev='halo1'/><link state='down'/></interface>\
    <graphics type='vnc'><listen type='socket'/></graphics><serial type='pty'><log file='/vm/log'/></serial>\
    <rng><backend>/dev/urandom</backend></rng><channel type='unix'/></devices></domain>";
pub(super) const SOURCE: &str = "<domain type='kvm'><name>halo-vm</name><uuid>1</uuid><memory>512</memory>
    <os><type arch='x86_64' machine='pc-q35-7.2'>hvm</type><loader readonly='yes' type='pflash'>/ovmf/CODE.fd</loader>
    <nvram template='/ovmf/VARS.fd'>/vm/nvram</nvram></os>
    <features><acpi/><hyperv mode='custom'><spinlocks state='on' retries='8191'/></hyperv></features>
    <cpu mode='host-passthrough' check='none' migratable='on'/><devices><emulator>/usr/bin/kvm</emulator>
    <disk type='file'><driver type='qcow2'/><source file='/vm/disk'/><backingStore/><target dev='vda'/></disk>
    <disk type='file'><source file='/vm/config'/><target dev='vdb'/><readonly/></disk>
    <disk type='network'><source><host socket='/vm/relay'/></source><target dev='vdh'/><alias name='ua-1'/>
    <address type='pci' bus='0x09'/></disk><controller type='usb' model='none'/>
    <interface type='ethernet'><mac address='m'/><target dev='halo1'/></interface>
    <graphics type='vnc'><listen type='socket'/></graphics><serial type='pty'><log file='/vm/log'/></serial>
    <rng><backend>/dev/urandom</backend></rng></devices><seclabel type='dynamic' model='apparmor'/></domain>\n";
pub(super) const COOKIE: &str = "<qemu-migration><name>halo-vm</name><hostuuid>2</hostuuid><nbd/>
    <cpu mode='custom'><model fallback='forbid'>EPYC-Rome</model><vendor>AMD</vendor><feature name='sse4.2'/></cpu>
    <capabilities><cap name='return-path' auto='yes'/></capabilities></qemu-migration>\n\0";

pub(super) fn gate() -> Gate {
    Gate::new(Uuid::nil(), OWN, vec!["/ovmf/CODE_4M.fd".into()]).unwrap()
}

fn frame(header: [u32; 6]) -> Writer {
    header.into_iter().fold(Writer::default(), Writer::number)
}

pub(super) fn call(procedure: u32) -> Writer {
    frame([REMOTE, VERSION, procedure, CALL, 7, OK])
}

pub(super) fn prepare(xml: &str, cookie: &str) -> Vec<u8> {
    call(PREPARE)
        .parameters(&[("destination_xml", xml)])
        .text(cookie)
        .number(0)
        .0
}

pub(super) fn finish(name: &str, cookie: &str, flags: u32, cancelled: u32) -> Vec<u8> {
    let named = call(FINISH).parameters(&[("destination_name", name)]);
    named.text(cookie).number(flags).number(cancelled).0
}

fn prepared(xml: &str) -> anyhow::Result<String> {
    Ok(String::from_utf8_lossy(&gate().rewrite(&prepare(xml, COOKIE))?).into())
}

fn changed(from: &str, to: &str) -> String {
    assert!(SOURCE.contains(from), "{from}");
    SOURCE.replace(from, to)
}

#[test]
fn the_guest_keeps_what_it_sees() {
    let sent = prepared(SOURCE).unwrap();
    for part in [
        "<title>a &lt; b</title>",
        "<os><type arch='x86_64' machine='pc-q35-7.2'>",
        "<loader readonly='yes' type='pflash'>/ovmf/CODE.fd</loader>",
        "<cpu check='none' migratable='on' mode='host-passthrough'/>",
        "<spinlocks retries='8191' state='on'/>",
        "<target dev='vdh'/><address bus='0x09' type='pci'/>",
        "<controller model='none' type='usb'/>",
        "<vendor>AMD</vendor><feature name='sse4.2'/>",
        "<cap auto='yes' name='return-path'/>",
    ] {
        assert!(sent.contains(part), "{part} in {sent}");
    }
    for part in ["<channel", "<pm", "<link", "vdf"] {
        assert!(!sent.contains(part), "{part} in {sent}");
    }
    assert_eq!(sent.matches("migrate_disks").count(), 1);
}

#[test]
fn sec_1_what_the_source_says_of_the_host_has_no_effect() {
    for (from, to) in [
        ("halo-vm", "other"),
        ("512", "99999"),
        ("/usr/bin/kvm", "/other"),
        ("/vm/nvram", "/other"),
        ("/vm/relay", "/other"),
        ("/vm/log", "/other"),
        ("/dev/urandom", "/other"),
        ("qcow2", "raw"),
        ("<backingStore/>", ""),
        ("<readonly/>", ""),
        ("readonly='yes'", "readonly='no'"),
        ("'dynamic'", "'none'"),
        ("'socket'", "'address'"),
        ("'ethernet'", "'bridge'"),
        ("</interface>", "<script path='/other'/></interface>"),
        ("</os>", "<kernel>/other</kernel></os>"),
        ("</domain>", "<qemu:commandline/></domain>"),
        ("</domain>", "<devices><hostdev/></devices></domain>"),
    ] {
        assert_eq!(
            prepared(&changed(from, to)).unwrap(),
            prepared(SOURCE).unwrap(),
            "{from}"
        );
    }
}

#[test]
fn sec_1_a_domain_with_what_is_not_the_vms_is_refused() {
    for (from, to) in [
        ("<uuid>1", "<uuid>2"),
        ("'kvm'", "'qemu'"),
        ("/vm/disk", "/other"),
        ("/vm/config", "/vm/disk"),
        ("ua-1", "ua-2"),
        ("halo1", "halo2"),
        ("/ovmf/CODE.fd", "/ovmf/../other"),
        ("/ovmf/VARS.fd", "/other"),
        ("pc-q35-7.2", "pc-q35-7.2&#44;other"),
        ("pc-q35-7.2", "none"),
        ("<acpi/>", "<other/>"),
        ("<acpi/>", "<acpi xmlns='other'/>"),
        ("<acpi/>", "<acpi>/other</acpi>"),
        ("</devices>", "<hostdev/></devices>"),
        ("</devices>", "<input type='evdev'/></devices>"),
        ("</devices>", "<watchdog action='dump'/></devices>"),
        ("</devices>", "<video><rom file='other'/></video></devices>"),
        ("</devices>", &format!("{}</devices>", "<video/>".repeat(300))),
        ("<domain ", "<!DOCTYPE domain><domain "),
        ("halo-vm", "&other;"),
        ("halo-vm", &("<a>".repeat(20) + &"</a>".repeat(20))),
        ("halo-vm", &"<a/>".repeat(20_000)),
    ] {
        assert!(prepared(&changed(from, to)).is_err(), "{to}");
    }
    assert!(
        gate()
            .rewrite(&prepare(SOURCE, &COOKIE.replace("sse4.2", "a,b")))
            .is_err()
    );
}

#[test]
fn sec_1_the_destination_decides_parameters_flags_and_cookies() {
    let (mut one, mut other) = (gate(), gate());
    let mut same =
        |plain: Vec<u8>, odd: Vec<u8>| assert_eq!(one.rewrite(&plain).unwrap(), other.rewrite(&odd).unwrap());
    let open = |uri| call(OPEN).number(1).text(uri).number(0).0;
    same(open("qemu:///system"), open("storage:///system"));
    let cookie = COOKIE.replace("<nbd/>", "<nbd port='1'><disk target='vdh'/></nbd><network/><domain/>");
    let odd = call(PREPARE).parameters(&[
        ("destination_xml", SOURCE),
        ("destination_name", "other"),
        ("migrate_uri", "unix:///other"),
        ("migrate_disks", "vdh"),
    ]);
    same(prepare(SOURCE, COOKIE), odd.text(&cookie).number(u32::MAX).0);
    same(finish("halo-vm", "", 0, 0), finish("other", &cookie, u32::MAX, 0));
}

#[test]
fn sec_1_only_the_calls_of_one_migration_pass() {
    let passes = |frame: Writer| gate().rewrite(&frame.number(0).0).is_ok();
    let passing = Vec::from_iter((0..500).filter(|procedure| passes(call(*procedure))));
    assert_eq!(passing, [1, 2, 60, 66, 70, 360, 361]);
    assert!(passes(frame([KEEPALIVE, VERSION, PONG, MESSAGE, 0, OK])));
    // QEMU's monitor; then replies, streams and calls with file descriptors.
    assert!(!passes(frame([REMOTE + 1, VERSION, 1, CALL, 0, OK])));
    assert!(!(1..7).any(|kind| passes(frame([REMOTE, VERSION, OPEN, kind, 0, OK]))));

    let (first, last) = (prepare(SOURCE, COOKIE), finish("halo-vm", "", 0, 1));
    assert!(gate().rewrite(&last).is_err());
    let mut gate = gate();
    assert!(
        (0..first.len() - 4)
            .step_by(7)
            .all(|end| gate.rewrite(&first[..end]).is_err())
    );
    assert!(gate.rewrite(&first).is_ok());
    assert!(gate.rewrite(&first).is_err());
    assert!(gate.rewrite(&last).unwrap().ends_with(&[1]));
    assert!(gate.rewrite(&last).is_err() && gate.rewrite(&first).is_err());
}

#[tokio::test]
async fn sec_1_a_refusal_ends_the_connection() {
    let framed = |procedure| [&[0, 0, 0, 28], &call(procedure).0[..]].concat();
    for bad in [framed(11), vec![0; 4], vec![255; 4]] {
        let ((socket, mut libvirtd), (tunnel, mut source)) = (tokio::io::duplex(256), tokio::io::duplex(256));
        let (sent, mut received) = ([framed(AUTH_LIST), bad, framed(CLOSE)].concat(), Vec::new());
        source.write_all(&sent).await.unwrap();
        source.shutdown().await.unwrap();
        assert!(gate().serve(socket, tunnel).await.is_err());
        libvirtd.read_to_end(&mut received).await.unwrap();
        assert_eq!(received, framed(AUTH_LIST));
    }
}

pub(super) fn prepare_reply(uri: Option<&str>) -> Vec<u8> {
    let reply = frame([REMOTE, VERSION, PREPARE, REPLY, 7, OK]).text(COOKIE);
    uri.into_iter().fold(reply.number(uri.is_some().into()), Writer::text).0
}

#[test]
fn sec_1_the_destination_cannot_redirect_the_source() {
    let sent = |uri: Option<&str>| rewrite_reply(Uuid::nil(), &prepare_reply(uri)).ok();
    assert_eq!(sent(None), Some(prepare_reply(None)));
    assert_eq!(sent(Some(&Channel::Memory.uri(Uuid::nil()))), sent(None));
    assert_eq!(sent(Some("unix:///other")), None);

    let passes = |header| rewrite_reply(Uuid::nil(), &frame(header).number(0).number(0).0).is_ok();
    for status in [OK, ERROR] {
        let passing =
            Vec::from_iter((0..500).filter(|procedure| passes([REMOTE, VERSION, *procedure, REPLY, 7, status])));
        assert_eq!(passing, [1, 2, 60, 66, 70, 303, 306, 360, 361]);
    }
    assert!(passes([KEEPALIVE, VERSION, PING, MESSAGE, 0, OK]));
    assert!(!(2..7).any(|kind| passes([REMOTE, VERSION, PREPARE, kind, 7, OK])));
}

#[test]
fn sec_1_video_memory_is_bounded() {
    let passes = |video: &str| prepared(&changed("</devices>", &format!("{video}</devices>"))).is_ok();
    for name in ["ram", "vram", "vram64", "vgamem"] {
        for (kib, allowed) in [("16384", true), ("65536", true), ("65537", false), ("-1", false)] {
            assert_eq!(
                passes(&format!("<video><model {name}='{kib}' heads='1'/></video>")),
                allowed
            );
        }
    }
    assert!(!passes("<video/><video/>"));
}

#[test]
fn an_iso_may_have_another_name_here() {
    let [here, there] = ["a", "b"].map(|digit| format!("/images/{}.512.raw", digit.repeat(64)));
    let mut gate = gate();
    gate.own = Element::parse(&OWN.replace("/vm/config", &here)).unwrap();
    let sent = gate.rewrite(&prepare(&changed("/vm/config", &there), COOKIE)).unwrap();
    let sent = String::from_utf8_lossy(&sent);
    assert!(sent.contains(&here) && !sent.contains(&there));
}
