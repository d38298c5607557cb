// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects hosts by patterns, with the syntax of Ansible's `--limit`. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { findPattern } from "../destiny/expression/pattern.ts";
import { suggest } from "../destiny/finding.ts";
import { HOST_FORMAT } from "../ssh/destination.ts";

/** A host that a pattern can select by its name or by one of its groups. */
export interface Selectable {
  readonly name: string;
  readonly groups: readonly string[];
}

function refuse(message: string): never {
  throw new CodedError("invalidArgument", message);
}

/** Splits at commas. A pattern without commas is also split at colons, unless it is an address. */
function termsOf(pattern: string): string[] {
  const text = pattern.trim();
  const isAddress = /::|(?::[^:]*){7}/.test(text) &&
    HOST_FORMAT.pattern.test(text.replace(/^[!&]/, ""));
  const terms = text.includes(",") || isAddress || /^[!&]?~/.test(text)
    ? text.split(",")
    : text.match(/(?:[^\s:[]|\[[^\][]*\]?)+/g) ?? [];
  return terms.map((term) => term.trim()).filter(Boolean);
}

function matcherOf(term: string): (name: string) => boolean {
  if (!/^~|[*?[]/.test(term)) return (name) => name === term;
  const source = term.startsWith("~")
    ? term.slice(1)
    : `${
      term.replace(/[\\.+^$(){}|]/g, "\\$&").replaceAll("[!", "[^").replaceAll("?", ".").replaceAll(
        "*",
        ".*",
      )
    }$`;
  const pattern = findPattern(source) ??
    refuse(`The host pattern "${term}" is not a valid wildcard or regular expression`);
  return (name) => pattern.matcher(name).lookingAt();
}

/** Returns the hosts of one term, such as `web`, `db-*`, `~web\d+` or `web[0:2]`. */
function matchTerm<Host extends Selectable>(
  term: string,
  hosts: readonly Host[],
  groups: ReadonlySet<string>,
): Host[] {
  const [, name = term, from, colon, to] = /^([^~].*)\[(-?\d+)(:(\d*))?\]$/.exec(term) ?? [];
  const matches = matcherOf(name);
  const chosen = new Set(groups.values().filter(matches));
  const found = hosts.filter((host) =>
    name === "all" || matches(host.name) || host.groups.some((group) => chosen.has(group))
  );
  if (found.length === 0 && chosen.size === 0) {
    refuse(
      `No host or group matches "${term}": ${
        suggest(name, [...groups, ...hosts.map(({ name }) => name)])
      }`,
    );
  }
  if (from === undefined) return found;
  const start = Number(from);
  return found.slice(
    start,
    colon === undefined ? start + 1 || undefined : to ? Number(to) + 1 : undefined,
  );
}

/**
 * Returns the hosts that match a plain term and every `&term`, but no `!term`, in their given order.
 *
 * @throws CodedError `invalidArgument` if a term names nothing, so that a typo in `!db` cannot
 *   select the databases, or if no host remains.
 */
export function selectHosts<Host extends Selectable>(
  hosts: readonly Host[],
  patterns: readonly string[],
  emptyGroups: readonly string[] = [],
): Host[] {
  const terms = patterns.flatMap(termsOf);
  if (terms.length === 0) refuse("The host pattern is empty");
  const groups = new Set([...hosts.flatMap((host) => host.groups), ...emptyGroups]);
  const setsOf = (operator: string) =>
    terms.filter((term) => (/^[!&]/.exec(term)?.[0] ?? "") === operator)
      .map((term) => new Set(matchTerm(term.slice(operator.length), hosts, groups)));
  const [any, every, none] = [setsOf(""), setsOf("&"), setsOf("!")];
  const selected = hosts.filter((host) =>
    (any.length === 0 || any.some((set) => set.has(host))) &&
    every.every((set) => set.has(host)) && !none.some((set) => set.has(host))
  );
  return selected.length > 0 ? selected : refuse(`The pattern "${terms.join()}" selects no host`);
}
