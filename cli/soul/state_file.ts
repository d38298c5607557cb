// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The state of an incarnation in a file, where there is no Keeper to hold it.
 *
 * @module
 */

import { dirname } from "node:path";
import { CodedError, formatError } from "../../base/errors.ts";
import { isMap, type ValueMap } from "../../lang/template/values.ts";
import type { ServiceDefinition } from "../../soulstack/destiny/source/definition.ts";
import { migrateState } from "../../soulstack/destiny/state/migrate.ts";
import { toJson } from "../../soulstack/destiny/value.ts";
import { followLinks, replacePrivateFile } from "../replace_file.ts";
import { usageError } from "../usage.ts";
import { findEntry } from "./folders.ts";
import { readMapFile } from "./given.ts";

/** Keeps other runs away from a state, and shows before any change that its folder can be written. */
export function lockState(path: string): Disposable {
  let lock: Deno.FsFile;
  try {
    lock = Deno.openSync(`${followLinks(path)}.lock`, { create: true, write: true, mode: 0o600 });
  } catch (error) {
    throw usageError(`Cannot keep a state in "${path}": ${formatError(error)}`);
  }
  if (lock.tryLockSync(true)) return lock;
  lock.close();
  throw new CodedError("unavailable", `Another run works on "${path}": wait for its end`);
}

/** The stored incarnation, with its state in the version of the service. */
export function findState(
  path: string,
  service: ServiceDefinition,
  mayUpgrade: boolean,
): { name: string; state: ValueMap } | undefined {
  if (findEntry(path) === undefined) return undefined;
  const node = readMapFile(path);
  const [owner, name, version, state = null] = [
    "service",
    "incarnation",
    "state_schema_version",
    "state",
  ].map((key) => node?.get(key)?.value);
  if (
    owner !== service.name || typeof name !== "string" || typeof version !== "bigint" ||
    version < 1 || !isMap(state)
  ) {
    throw usageError(`"${path}" is no state of service "${service.name}": name another file`);
  }
  if (version < service.stateVersion && !mayUpgrade) {
    throw usageError(
      `"${path}" has version ${version} of the state, the service ${service.stateVersion}: add --upgrade to migrate it`,
    );
  }
  return {
    name,
    state: Number(version) === service.stateVersion
      ? state
      : migrateState(service, state, Number(version)),
  };
}

/** Replaces the file as a whole. Only its owner may read it: a scenario can put secrets there. */
export function writeState(
  path: string,
  service: ServiceDefinition,
  incarnation: string,
  state: ValueMap,
): void {
  const stored = {
    service: service.name,
    incarnation,
    state_schema_version: service.stateVersion,
    state: toJson(state),
  };
  // The reader is that of YAML, which takes no bare DEL.
  replacePrivateFile(
    path,
    `${JSON.stringify(stored, undefined, 2).replaceAll("\x7f", "\\u007f")}\n`,
  );
  sync(dirname(followLinks(path)));
}

function sync(path: string): void {
  const file = Deno.openSync(path);
  try {
    file.syncSync();
  } finally {
    file.close();
  }
}
