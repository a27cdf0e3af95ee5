export const MIB = 2 ** 20;
export const GIB = 2 ** 30;
const UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];

export function formatNumber(value: number): string {
  return value.toLocaleString("en-US");
}

export function formatMib(mib: number): string {
  return formatBytes(mib * MIB);
}

export function formatBytes(bytes: number): string {
  let value = bytes;
  let unit = 0;
  for (; Math.round(value) >= 1024 && unit < UNITS.length - 1; unit++) value /= 1024;
  return `${Number(value.toFixed(unit === 0 || value >= 100 ? 0 : 1))} ${UNITS[unit]}`;
}

/** "1 file", "1,200 files". */
export function plural(count: number, one: string, many = `${one}s`): string {
  return `${formatNumber(count)} ${count === 1 ? one : many}`;
}

export function formatDuration(seconds: number): string {
  if (seconds < 59.5) return `${Math.max(0, Math.round(seconds))} s`;
  const minutes = Math.round(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  if (minutes >= 48 * 60) return plural(Math.round(minutes / 1440), "day");
  return `${Math.floor(minutes / 60)} h${minutes % 60 ? ` ${minutes % 60} min` : ""}`;
}

/** Takes Unix milliseconds or ISO 8601. OpenStack's times without a zone are UTC. */
export function parseTime(time: number | string): Date {
  return new Date(typeof time === "string" && /T[\d:.]+$/.test(time) ? `${time}Z` : time);
}

/** Shows control characters and direction marks as escapes, so that a name cannot pose as another. */
export function visible(text: string): string {
  return text.replace(/[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\u2060\ufeff]/gu, (character) => {
    const escaped = JSON.stringify(character).slice(1, -1);
    return escaped === character ? `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}` : escaped;
  });
}

/** Quotes a word for a POSIX shell. */
export function shellWord(word: string): string {
  return /^[\w@%+:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** The top of an axis: a round number whose half is round too. */
export function axisTop(highest: number, base: 2 | 10): number {
  const unit = base ** Math.floor(Math.log(highest) / Math.log(base));
  return unit * ([1, 2, 3, 4, 6, 8].find((factor) => unit * factor >= highest) ?? 10);
}
