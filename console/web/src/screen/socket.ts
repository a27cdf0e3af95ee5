const LOST = "The connection was lost.";
const UNREACHABLE = "The compute service cannot be reached. A reverse proxy in front of it must pass on WebSockets.";

export const token = new URLSearchParams(location.hash.slice(1)).get("token") ?? "";

export function openSocket(onClose: (why: string) => void): WebSocket {
  const socket = new WebSocket(new URL("socket", location.href).href.replace(/^http/, "ws"), ["binary", `token.${token}`]);
  socket.addEventListener("close", ({ reason }) => onClose(reason || (socket.protocol ? LOST : UNREACHABLE)));
  return socket;
}
