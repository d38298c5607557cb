// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Describes which variables and keys an expression may use, so that the linter can report unknown
 * names before a run.
 *
 * @module
 */

import type { Value } from "../../../lib/lang/template/values.ts";
import { suggest } from "../finding.ts";

/** Static information about a value. */
export interface KnownNames {
  /** The valid keys. If absent, any key is valid. */
  readonly keys?: Pick<ReadonlyMap<string, KnownNames>, "get" | "keys">;
  /** The lint code to report for an unknown key. */
  readonly code?: string;
  readonly hint?: string;
  /** All possible values, if they are known. */
  readonly choices?: readonly Value[] | undefined;
  /** If `choices` is unknown: returns advice for a string that the value can never equal. */
  readonly ruleOut?: (text: string) => string | undefined;
  /** Whether the value depends on operator input. */
  readonly isFromInput?: boolean;
  /** Whether the value depends on task results or facts, and so differs between hosts. */
  readonly isOfHost?: boolean;
  /** Whether the value can change when hosts join the run. */
  readonly isOfMembers?: boolean;
  /** Keys that are missing here, but that other users of the same file declare. */
  readonly foreignKeys?: ReadonlySet<string>;
  /** Whether the value is the result of a task with `no_log`. */
  readonly isUnlogged?: boolean;
}

/** The variables available at one position. */
export type Names = Readonly<Record<string, KnownNames>>;

/** Describes a map that has `keys`, whose values are unknown, and the entries of `more`. */
export function withKeys(keys: Iterable<string>, more: Names = {}): KnownNames {
  return {
    keys: new Map([...[...keys].map((key) => [key, {}] as const), ...Object.entries(more)]),
  };
}

/** Describes a number or boolean. In CEL, comparing either with a string is silently false. */
export const NOT_A_STRING: KnownNames = { ruleOut: () => "it is not a string, remove the quotes" };

const SYSTEM_NAME: KnownNames = {
  ruleOut: (text) =>
    /[A-Z]|^redhat$/.test(text) ? 'it is a name such as "debian" or "rhel"' : undefined,
};

function facts(keys: string, more?: Names): KnownNames {
  return { ...withKeys(keys.split(" "), more), code: "soulprint_unknown_path" };
}

/** The fields of `soulprint.self` and of each of `soulprint.hosts`. */
export const HOST_FIELDS: ReadonlyMap<string, KnownNames> = new Map(Object.entries({
  sid: {},
  hostname: {},
  covens: {},
  traits: {},
  role: {},
  os: facts("version codename pkg_mgr init_system", {
    family: SYSTEM_NAME,
    distro: SYSTEM_NAME,
    arch: { choices: ["amd64", "arm64"] },
  }),
  kernel: facts("version release"),
  cpu: facts("count model vendor"),
  memory: facts("total_mb available_mb swap_mb"),
  network: facts("primary_ip fqdn interfaces"),
}));

/** Describes `soulprint` with only the given parts. */
export function soulprintWith(...parts: readonly ("self" | "hosts")[]): KnownNames {
  const self = { keys: HOST_FIELDS, code: "soulprint_unknown_path" };
  return {
    keys: new Map(parts.map((part) => [part, part === "self" ? self : {}])),
    code: "soulprint_naked_reference",
    hint: `expressions here can use ${
      parts.map((part) => `soulprint.${part}`).join(" and ") || "no facts"
    }`,
    isOfHost: true,
    isOfMembers: true,
  };
}

/** Describes the `incarnation` variable. */
export const INCARNATION = withKeys(["name", "service", "service_version"], {
  host_count: { isOfMembers: true },
  state: { isFromInput: true },
  spec: { isFromInput: true },
});

/** Resolves each step of a path. Returns a fault if a step does not exist. */
export function resolveStaticPath(
  path: readonly string[],
  names: Names,
): { way: KnownNames[]; fault?: { code: string; message: string } } {
  const way: KnownNames[] = [];
  let known: KnownNames = {
    keys: {
      get: (name) => Object.hasOwn(names, name) ? names[name] : undefined,
      keys: () => Object.keys(names).values(),
    },
  };
  for (const key of path) {
    if (known.keys === undefined) break;
    const next = known.keys.get(key);
    if (next === undefined) {
      const name = path.slice(0, way.length + 1).join(".");
      const message = `There is no "${name}" here: ${
        known.hint ?? suggest(key, known.keys.keys())
      }`;
      return { way, fault: { code: known.code ?? "unknown_name", message } };
    }
    way.push(known = next);
  }
  return { way };
}
