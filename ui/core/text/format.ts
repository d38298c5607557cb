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
