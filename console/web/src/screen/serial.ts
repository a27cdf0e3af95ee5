// The script of public/serial.html. xterm.js writes style elements, which the console's own pages forbid.
import { Terminal } from "@xterm/xterm";
import styles from "@xterm/xterm/css/xterm.css?inline";
import { openSocket } from "./socket";

const MESSAGE_BYTES_MAX = 16 << 10;

const status = document.getElementById("status") as HTMLElement;
const show = (textContent: string): unknown => Object.assign(status, { textContent, ariaBusy: "false" });

document.head.append(Object.assign(document.createElement("style"), { textContent: styles }));
// A serial port cannot tell the guest another size than the usual one. Links that a guest prints open nothing.
const terminal = new Terminal({ cols: 80, rows: 24, scrollback: 5000, linkHandler: { activate: () => {} } });
terminal.open(document.getElementById("terminal") as HTMLElement);
// The guest gets Tab, so keyboard users need another way out.
terminal.attachCustomKeyEventHandler(({ ctrlKey, altKey, shiftKey }) => {
  if (ctrlKey && altKey && shiftKey) status.focus();
  return true;
});

const socket = openSocket(show);
socket.binaryType = "arraybuffer";
socket.onmessage = ({ data }) => terminal.write(new Uint8Array(data));
socket.onopen = () => {
  show("Connected. Press Enter for a prompt. Ctrl+Alt+Shift releases the keyboard.");
  terminal.focus();
};
terminal.onData((text) => {
  const bytes = new TextEncoder().encode(text);
  for (let at = 0; at < bytes.length && socket.readyState === WebSocket.OPEN; at += MESSAGE_BYTES_MAX) {
    socket.send(bytes.subarray(at, at + MESSAGE_BYTES_MAX));
  }
});
