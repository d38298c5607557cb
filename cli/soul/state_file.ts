// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the state of an incarnation (service instance) in a local file, for runs without a Keeper.
 *
 * @module
 */

import { rmSync } from "node:fs";
import { dirname } from "node:path";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { isList, isMap, type Value } from "../../lib/lang/template/values.ts";
import {
  changedFields,
  CONVERGE,
  type StoredInput,
  storedInputAfter,
  withoutSecrets,
} from "../../soulstack/destiny/input/stored.ts";
import type { Operation } from "../../soulstack/destiny/plan/plan.ts";
import type { ServiceDefinition } from "../../soulstack/destiny/source/definition.ts";
import { inferSecretPaths } from "../../soulstack/destiny/state/infer_secret_paths.ts";
import { migrateState } from "../../soulstack/destiny/state/migrate.ts";
import {
  isReference,
  type Reference,
  type Traced,
} from "../../soulstack/destiny/input/references.ts";
import { mapOf, textsOf, toJson } from "../../soulstack/destiny/value.ts";
import { followLinks, replacePrivateFile } from "../replace_file.ts";
import { usageError } from "../usage.ts";
import { findEntry } from "./folders.ts";
import { readMapFile } from "./input_values.ts";

/** What a state file keeps of an incarnation. */
export interface StoredState {
  readonly state: Traced;
  readonly input: StoredInput;
  /** The hosts that were unreachable when `input` was applied. */
  readonly skippedHosts: readonly string[];
}

export const NO_INPUT: StoredInput = { applied: {}, newerState: [] };

/** Locks the state file against other runs. This also proves early that its folder is writable. */
export function lockState(path: string): Disposable {
  let lock: Deno.FsFile;
  try {
    lock = Deno.openSync(`${followLinks(path)}.lock`, { create: true, write: true, mode: 0o600 });
  } catch (error) {
    throw usageError(
      `Cannot store the state of the service instance in "${path}": ${formatError(error)}`,
    );
  }
  if (lock.tryLockSync(true)) return lock;
  lock.close();
  throw new CodedError(
    "unavailable",
    `Another run is using the state file "${path}": wait for it to finish`,
  );
}

/**
 * Reads the stored incarnation and migrates its state to the service's schema version. Until a run
 * has succeeded, the file has only a journal.
 */
export function findState(
  path: string,
  service: ServiceDefinition,
  mayUpgrade: boolean,
): { name: string } & Partial<StoredState> | undefined {
  if (findEntry(path) === undefined) return undefined;
  const node = readMapFile(path);
  const [owner, name, version, state = null] = [
    "service",
    "incarnation",
    "state_schema_version",
    "state",
  ].map((key) => node?.get(key)?.value);
  if (
    owner === service.name && typeof name === "string" && !version && !state && node?.get("journal")
  ) {
    return { name };
  }
  if (
    owner !== service.name || typeof name !== "string" || typeof version !== "bigint" ||
    version < 1 || !isMap(state)
  ) {
    throw usageError(
      `"${path}" is not a state file of service "${service.name}": pass another file`,
    );
  }
  if (version < service.stateVersion && !mayUpgrade) {
    throw usageError(
      `"${path}" has state schema version ${version}, but the service uses version ${service.stateVersion}: add --upgrade to migrate it`,
    );
  }
  const stored = {
    value: state,
    references: referencesOf(node?.get("references")?.value ?? []),
    secretPaths: node?.get("secret_paths")?.items.map(({ value }) => textsOf(value)),
  };
  const current = Number(version) === service.stateVersion
    ? stored
    : migrateState(service, stored, Number(version));
  const input = {
    applied: mapOf(node?.get("input")?.value),
    newerState: textsOf(node?.get("newer_state")?.value ?? []),
  };
  return {
    name,
    state: {
      ...current,
      secretPaths: stored.secretPaths
        ? current.secretPaths ?? []
        : inferSecretPaths(service, current.value),
    },
    input: storedInputAfter(input, changedFields(stored, current)),
    skippedHosts: textsOf(node?.get("skipped_hosts")?.value ?? []),
  };
}

function referencesOf(list: Value): Reference[] {
  return (isList(list) ? list : []).map(mapOf).flatMap(({ path = null, reference }) =>
    isList(path) && isReference(reference)
      ? [{ path: path.map((key) => typeof key === "string" ? key : Number(key)), reference }]
      : []
  );
}

/**
 * Replaces the state atomically, and keeps the journal. Only the owner of the file can read it,
 * because it can contain secrets.
 */
export function writeState(
  path: string,
  service: ServiceDefinition,
  incarnation: string,
  { state, input: { applied, newerState }, skippedHosts }: StoredState,
): void {
  const { journal } = mapOf(findEntry(path) && readMapFile(path)?.value);
  writeDocument(path, {
    service: service.name,
    incarnation,
    state_schema_version: service.stateVersion,
    state: toJson(state.value),
    ...state.references.length > 0 && { references: state.references },
    secret_paths: state.secretPaths ?? [],
    ...skippedHosts.length > 0 && { skipped_hosts: skippedHosts },
    ...Object.keys(applied).length > 0 && { input: toJson(applied), newer_state: newerState },
    ...journal !== undefined && { journal: toJson(journal) },
  });
}

/** Whether later runs of `converge` start from the input of this scenario. */
export function keepsInput({ scenario }: Operation): boolean {
  return scenario.creates || scenario.name === CONVERGE;
}

/** Returns the input to store after a complete run. The file is not encrypted, so secrets stay out. */
export function inputAfter(what: Operation, stored: StoredInput, state: Traced): StoredInput {
  const { scenario, state: value, references = [], incarnation } = what;
  const input = withoutSecrets(scenario.input, mapOf(incarnation.spec["input"]));
  const run = keepsInput(what)
    ? { scenario: scenario.name, input, fields: [...scenario.input.keys()] }
    : undefined;
  return storedInputAfter(stored, changedFields({ value, references }, state), run);
}

/**
 * Returns the journal in a state file, and a function that replaces it and keeps the state. Only a
 * new file needs the `owner`.
 */
export function openStateJournal(
  path: string,
  owner: Operation | undefined,
): { journal: unknown; write: (entries: readonly object[]) => void } {
  const { journal = [], ...rest } = mapOf(findEntry(path) && readMapFile(path)?.value);
  const names = owner && { service: owner.service.name, incarnation: owner.incarnation.name };
  const kept = toJson({ ...names, ...rest }) as object;
  return {
    journal: toJson(journal),
    write(entries) {
      if (entries.length > 0) writeDocument(path, { ...kept, journal: entries });
      else if ("state" in kept) writeDocument(path, kept);
      else rmSync(followLinks(path), { force: true });
    },
  };
}

function writeDocument(path: string, stored: object): void {
  // The file is read by the YAML parser, which rejects an unescaped DEL character.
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
