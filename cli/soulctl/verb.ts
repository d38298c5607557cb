// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A subcommand of `soulctl` that asks a Keeper. Arguments and options become the fields of the same
 * name.
 *
 * @module
 */

import { InvalidArgumentError, Option } from "commander";
import type { Fields, KeeperClient } from "./client.ts";

export interface Verb {
  /** Such as `souls get <sid>`. */
  readonly usage: string;
  readonly about: string;
  readonly options?: readonly Option[];
  /** A route, or what takes more than one. */
  readonly ask: string | ((client: KeeperClient, fields: Fields) => Promise<Fields>);
  /** Fields that the Keeper knows by another name. */
  readonly rename?: Readonly<Record<string, string>>;
  /** Of a list, with spaces between them. */
  readonly columns?: string;
  /** Takes `--input`; this finds the types of its fields. */
  readonly contract?: (client: KeeperClient, fields: Fields) => Promise<unknown>;
  /** The reply names a run, which is followed on `--wait` or in any case. */
  readonly follows?: "asked" | "always";
}

export function option(flags: string, help: string): Option {
  return new Option(flags, help);
}

export function needed(flags: string, help: string): Option {
  return option(flags, help).makeOptionMandatory();
}

/** An empty list is refused: an unset variable of a shell must not select everything. */
export function several(flags: string, help: string): Option {
  return option(flags, `${help}; with commas, or repeated`).argParser(
    (text, before: string[] = []) => {
      const words = text.split(/[\s,]+/).filter(Boolean);
      if (words.length === 0) throw new InvalidArgumentError("It names nothing.");
      return [...before, ...words];
    },
  );
}

export function whole(flags: string, help: string): Option {
  return option(flags, help).argParser((text) => {
    if (/^[1-9]\d{0,8}$/.test(text.trim())) return Number(text);
    throw new InvalidArgumentError("It must be a whole number above zero.");
  });
}

export function pairs(flags: string, help: string): Option {
  return option(flags, `${help}; repeatable`).argParser((text, before: Fields = {}) => {
    const [, key, value] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
    if (key === undefined) throw new InvalidArgumentError("It must be KEY=VALUE.");
    return { ...before, [key.trim()]: value };
  });
}

/** For a list that comes in pages. */
export const LIMIT = whole("--limit <count>", "only so many");
export const NEWEST = whole("--limit <count>", "only the newest").default(50);
export const REASON = needed("--reason <text>", "why, for the audit log");
