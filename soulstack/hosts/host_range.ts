// SPDX-License-Identifier: AGPL-3.0-or-later

/** Expands a host entry of an inventory, such as `web[01:20].example.org:2222`. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { checkFormat, HOST_FORMAT } from "../ssh/destination.ts";

/** The most hosts, and the most groups, in an inventory. */
export const MAX_HOSTS = 10_000;

const LETTERS = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
const RANGE = /\[(\d{0,9}|[a-zA-Z]):(\d{1,9}|[a-zA-Z])(?::(\d{1,9}))?\]/;
const MAX_LENGTH = 300;

function refuse(entry: string, rule: string): never {
  throw new CodedError("invalidArgument", `The host range "${entry.slice(0, MAX_LENGTH)}" ${rule}`);
}

function itemsOf(entry: string, first: string, last: string, stride: number): string[] {
  const isNumeric = /\d/.test(last);
  const indexOf = (end: string) => isNumeric ? Number(end) : LETTERS.indexOf(end);
  const [from, to] = [indexOf(first), indexOf(last)];
  if (!(from >= 0 && from <= to && stride > 0)) {
    refuse(entry, "must count upwards, as in [1:9], [01:20:2] or [a:f]");
  }
  const width = /^0./.test(first) ? first.length : 0;
  if (width > 0 && last.length !== width) refuse(entry, "needs two ends with equally many digits");
  const length = Math.floor((to - from) / stride) + 1;
  if (length > MAX_HOSTS) refuse(entry, `has more than ${MAX_HOSTS} hosts`);
  return Array.from({ length }, (_, index) => from + index * stride)
    .map((at) => isNumeric ? String(at).padStart(width, "0") : LETTERS.charAt(at));
}

/** @throws CodedError `invalidArgument` if a name is neither a host name nor an address. */
export function expandHosts(entry: string): { names: string[]; port: bigint | undefined } {
  if (entry.length > MAX_LENGTH) refuse(entry, `is longer than ${MAX_LENGTH} characters`);
  const [, bracketed, plain, port] =
    /^(?:\[((?:[^\]]*:){2}[^\]]*)\]|((?:[^:[]|\[[^\]]*\])+)):(\d{1,5})$/.exec(entry) ?? [];
  let [names, rest] = [[""], bracketed ?? plain ?? entry];
  for (let range; (range = RANGE.exec(rest)); rest = rest.slice(range.index + range[0].length)) {
    const items = itemsOf(entry, range[1] || "0", range[2] ?? "", Number(range[3] ?? 1));
    if (names.length * items.length > MAX_HOSTS) refuse(entry, `has more than ${MAX_HOSTS} hosts`);
    const before = rest.slice(0, range.index);
    names = names.flatMap((name) => items.map((item) => name + before + item));
  }
  return {
    names: names.map((name) => checkFormat("A host", name + rest, HOST_FORMAT)),
    port: port === undefined ? undefined : BigInt(port),
  };
}
