// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats numbers, sizes, relative times and lists for display. @module */

/** A whole number with separators. */
export function formatNumber(value: number): string {
  return String(value).replace(/\B(?=(\d{3})+$)/g, ",");
}

/** A number with its noun. */
export function count(value: number, one: string, many = `${one}s`): string {
  return `${formatNumber(value)} ${value === 1 ? one : many}`;
}

/** Capitalizes the first letter. */
export function capitalize(text: string): string {
  return text.replace(/^./, (first) => first.toUpperCase());
}

const UNITS = [[86_400, "d"], [3_600, "h"], [60, "min"], [1, "s"]] as const;

/** Formats a time relative to now. */
export function ago(ms: number, nowMs: number): string {
  const seconds = Math.abs(nowMs - ms) / 1000;
  const unit = UNITS.find(([size]) => seconds >= size);
  if (unit === undefined || seconds < 10) return "just now";
  const span = `${Math.floor(seconds / unit[0])} ${unit[1]}`;
  return ms > nowMs ? `in ${span}` : `${span} ago`;
}

/** The first few of a list, and how many more there are. */
export function formatList(names: readonly string[], most = 3): string {
  const first = names.slice(0, most).join(", ");
  return names.length > most ? `${first} and ${formatNumber(names.length - most)} more` : first;
}

/** Formats a time in the browser's time zone, such as "9 Jan 2027, 21:00 CET". */
export function formatTime(ms: number): string {
  const day = { day: "numeric", month: "short", year: "numeric" } as const;
  const time = { hour: "2-digit", minute: "2-digit", timeZoneName: "short" } as const;
  return new Date(ms).toLocaleString("en-GB", { ...day, ...time });
}

/** Shows the times in a message of the server, which are in UTC, in the browser's time zone. */
export function withLocalTimes(message: string): string {
  return message.replace(/\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z\b/g, (time) => {
    const ms = Date.parse(time);
    return isNaN(ms) ? time : formatTime(ms);
  });
}
