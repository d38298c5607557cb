// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Describes a `soulctl` subcommand that calls the Keeper's API. Each argument and option becomes
 * the request field of the same name.
 *
 * @module
 */

import { InvalidArgumentError, Option } from "commander";
import type { Fields, KeeperClient } from "./client.ts";

export interface Verb {
  /** The subcommand and its arguments, such as `souls get <sid>`. */
  readonly usage: string;
  readonly about: string;
  /** The paragraphs that `--help` prints after the options. */
  readonly details?: string;
  readonly options?: readonly Option[];
  /** An API route, or a function for a subcommand that needs custom or several requests. */
  readonly ask: string | ((client: KeeperClient, fields: Fields) => Promise<Fields>);
  /** Maps option names to request fields that have a different name in the API. */
  readonly rename?: Readonly<Record<string, string>>;
  /** The table columns of a list, separated by spaces. */
  readonly columns?: string;
  /** If set, the subcommand accepts `--input`. Fetches the types of the input fields. */
  readonly contract?: (client: KeeperClient, fields: Fields) => Promise<unknown>;
  /** Set if the reply identifies a run. The run is followed with `--wait` ("asked"), or always. */
  readonly follows?: "asked" | "always";
  /** The note to print if the reply identifies no run. */
  readonly withoutRun?: string;
  /** The reply fields that repeat other fields, and are left out of the table format. */
  readonly hides?: readonly string[];
}

export function option(flags: string, help: string): Option {
  return new Option(flags, help);
}

export function requiredOption(flags: string, help: string): Option {
  return option(flags, help).makeOptionMandatory();
}

/**
 * A list option. An empty list is rejected, so that an unset shell variable cannot select
 * everything.
 */
export function listOption(flags: string, help: string): Option {
  return option(flags, `${help}; comma-separated or repeated`).argParser(
    (text, before: string[] = []) => {
      const words = text.split(/[\s,]+/).filter(Boolean);
      if (words.length === 0) throw new InvalidArgumentError("The list must not be empty.");
      return [...before, ...words];
    },
  );
}

export function integerOption(flags: string, help: string): Option {
  return option(flags, help).argParser((text) => {
    if (/^[1-9]\d{0,8}$/.test(text.trim())) return Number(text);
    throw new InvalidArgumentError("It must be a whole number above zero.");
  });
}

export function keyValueOption(flags: string, help: string): Option {
  return option(flags, `${help}; repeatable`).argParser((text, before: Fields = {}) => {
    const [, key, value] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
    if (key === undefined) throw new InvalidArgumentError("It must be KEY=VALUE.");
    return { ...before, [key.trim()]: value };
  });
}

/** The option `--limit` of a paginated list. */
export const LIMIT = integerOption("--limit <count>", "maximum number of items");
export const NEWEST = integerOption("--limit <count>", "maximum number of items, newest first")
  .default(50);
export const DRY_RUN = option("--dry-run", "show the changes without making them");
export const SKIP_OFFLINE = option("--skip-offline", "leave out the hosts that are offline");
export const BATCH_OPTIONS = [
  option("--batch-size <count>", 'targets per batch, such as 5 or "25%"; default: all'),
  option(
    "--max-failures <count>",
    'start no more targets once this many have failed, such as 3 or "10%"; default with batches: 1',
  ),
];
export const TAG_OPTIONS = [
  listOption("--tags <tags>", "run only the tasks with one of these tags"),
  listOption("--skip-tags <tags>", "leave out the tasks with one of these tags"),
];
export const REASON = requiredOption("--reason <text>", "reason to record in the audit log");
export const CONFIG = option(
  "--config <file>",
  "credentials file; default: $SOULCTL_CONFIG, or ~/.config/soul-stack/credentials.yaml",
);
export const OUTPUT = option("-o, --output <format>", "output format; default: table").choices([
  "table",
  "json",
  "yaml",
]);
