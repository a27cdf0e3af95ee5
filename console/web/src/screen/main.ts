// The script of public/vnc.html. It imports nothing of the web console, so that neither page loads the other's code.
import RFB from "@novnc/novnc";
import { openSocket, token } from "./socket";

const SHIFT = 0xffe1;
const ENTER = 0xff0d;
/** The emulated keyboard buffers only a few keys. */
const KEY_INTERVAL_MS = 40;

const element = <T extends HTMLElement>(id: string): T => document.getElementById(id) as T;
const text = element<HTMLInputElement>("text");

function show(message: string, isConnected = false): void {
  Object.assign(element("status"), { textContent: message, ariaBusy: "false" });
  element<HTMLFieldSetElement>("controls").disabled = !isConnected;
}

/** QEMU maps a character to its key on a US keyboard, but does not press Shift for it. */
async function typeLine(rfb: RFB, line: string): Promise<void> {
  for (const character of line) {
    const isShifted = /[A-Z~!@#$%^&*()_+{}|:"<>?]/.test(character);
    if (isShifted) rfb.sendKey(SHIFT, null, true);
    rfb.sendKey(character.charCodeAt(0), null);
    if (isShifted) rfb.sendKey(SHIFT, null, false);
    await new Promise((resolve) => setTimeout(resolve, KEY_INTERVAL_MS));
  }
  rfb.sendKey(ENTER, null);
}

function addControls(rfb: RFB): void {
  text.oninput = () => text.setCustomValidity(/[^ -~]/.test(text.value) ? "Only printable ASCII characters can be typed." : "");
  element("tools").onsubmit = async (event) => {
    event.preventDefault();
    if (text.readOnly) return;
    text.readOnly = true;
    await typeLine(rfb, text.value);
    Object.assign(text, { value: "", readOnly: false });
  };
  element("secure-attention").onclick = () => rfb.sendCtrlAltDel();
  element("full-screen").hidden = !document.fullscreenEnabled;
  element("full-screen").onclick = async () => {
    await element("screen").requestFullscreen();
    rfb.focus();
  };
  // The guest gets Tab, so keyboard users need another way out.
  const leave = (event: KeyboardEvent): void => {
    if (!event.ctrlKey || !event.altKey || !event.shiftKey) return;
    event.stopPropagation();
    // On this event noVNC releases the keys that are down.
    dispatchEvent(new Event("blur"));
    text.focus();
  };
  element("screen").addEventListener("keydown", leave, { capture: true });
  Object.assign(document.querySelector("#screen canvas") ?? {}, { tabIndex: 0, role: "application", ariaLabel: "Screen" });
}

function connect(): void {
  const rfb = new RFB(element("screen"), openSocket(show));
  rfb.background = "none";
  rfb.scaleViewport = true;
  rfb.addEventListener("connect", () => {
    addControls(rfb);
    rfb.focus({ preventScroll: true });
    show("Connected. Ctrl+Alt+Shift releases the keyboard.", true);
  });
}

// A new console URL differs only in its fragment, so pasting it loads nothing by itself.
addEventListener("hashchange", () => location.reload());
if (/^[\w.-]+$/.test(token)) connect();
else show("This console URL is incomplete. Request one with: openstack console url show SERVER");
