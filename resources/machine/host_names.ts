// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes messages about machines readable: host names instead of UUIDs. @module */

import { oneLine } from "../../lib/base/words.ts";

const UUID = /\b[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}\b/g;
/**
 * Host names that are safe to show. Machines choose their own names, and a message can contain a
 * shell command that users copy.
 */
const SAFE_NAME = /^\w[\w.-]{0,252}$/;
const MAX_GENERAL_LENGTH = 400;

/** The distinct UUIDs in a text. */
export function uuidsIn(text: string): string[] {
  return [...new Set(text.match(UUID))];
}

/** Replaces UUIDs by host names. Machines with equal, unknown or unusual names keep their UUIDs. */
export function withHostNames(text: string, nameOf: (id: string) => string | undefined): string {
  const ids = uuidsIn(text);
  if (ids.length === 0) return text;
  const names = new Map<string, string>();
  for (const [name = "", [id, twin]] of Map.groupBy(ids, (id) => nameOf(id))) {
    if (id !== undefined && twin === undefined && SAFE_NAME.test(name)) names.set(id, name);
  }
  return text.replace(UUID, (id) => names.get(id) ?? id);
}

/** Removes a machine's own name, addresses and times, so that equal messages can be counted. */
export function generalMessage(message: string, id: string, name: string): string {
  // A host may be called "etcd" or "worker": such a name is replaced only in quotes.
  const isOwn = (word: string): boolean => word === id || word === name && /[\d-]/.test(name);
  const text = oneLine(message.slice(0, 4 * MAX_GENERAL_LENGTH))
    .replace(/\[[\da-f]*:[\da-f:]+\](?::\d+)?|\b\d{1,3}(?:\.\d{1,3}){3}:\d+/g, "…")
    .replace(/\d{4}-\d\d-\d\dT[\d:]{8}\.\d+Z/g, "…")
    .replace(/[\w-]+/g, (word) => isOwn(word) ? "<machine>" : word)
    .replaceAll(`"${name || id}"`, '"<machine>"');
  return text.length > MAX_GENERAL_LENGTH
    ? `${text.slice(0, MAX_GENERAL_LENGTH).toWellFormed()}…`
    : text;
}
