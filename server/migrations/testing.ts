// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks that a migration can be interrupted and repeated. @module */

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { CodedError } from "../../lib/base/errors.ts";
import { createState, type StateCore } from "../../lib/cosi/state/core.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { extendStore } from "../../lib/cosi/state/store.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { type Config, parseConfig } from "../config/parse_config.ts";
import type { Migration } from "./migration.ts";

/** The configuration of the server that migrates: the defaults, and these keys. */
export function configWith(keys: object = {}): Config {
  return parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://batuta.example.org:8090",
    wireguard: { advertisedEndpoint: "batuta.example.org:50180" },
    state: { kind: "memory" },
    ...keys,
  }));
}

/** All resources of a state. */
export function resourcesOf(state: StateCore): RawResource[] {
  return state.kinds().flatMap((kind) => state.snapshot(kind));
}

function contentOf(state: StateCore): Record<string, unknown> {
  return Object.fromEntries(
    resourcesOf(state).map(({ metadata: { created: _, updated: __, ...metadata }, protoSpec }) => [
      `${metadata.type}/${metadata.id}`,
      { ...metadata, spec: protoSpec.toBase64() },
    ]),
  );
}

/** Copies a state into a store that fails after a number of writes. */
function copyOf(state: StateCore, writes: number): StateCore {
  const store = extendStore(openMemoryStore(), {
    immediate: false,
    batchLimits: { changes: 1, bytes: Infinity },
    commit: () =>
      writes-- > 0 ? Promise.resolve() : Promise.reject(new CodedError("unavailable", "Killed")),
  });
  return createState({ store }, resourcesOf(state));
}

/**
 * Migrates the data that `storeOld` writes, and returns the result. Asserts that a run that is
 * killed before any of its writes and then repeated gives the same result, and that a further run
 * writes nothing.
 */
export async function migrateWithKills(
  { run }: Migration,
  storeOld: (state: StateCore) => Promise<unknown>,
  hasOldData = true,
): Promise<StateCore> {
  const old = createState({ store: openMemoryStore() }, []);
  await storeOld(old);
  const migrated = copyOf(old, Infinity);
  ok(await run(migrated) > 0 || !hasOldData, "the step finds old data");
  strictEqual(await run(copyOf(migrated, 0)), 0);
  for (let writes = 0;; writes++) {
    const killed = copyOf(old, writes);
    const isFinished = await run(killed).then(() => true, () => false);
    const restarted = copyOf(killed, Infinity);
    await run(restarted);
    deepStrictEqual(contentOf(restarted), contentOf(migrated), `killed after ${writes} writes`);
    if (isFinished) return migrated;
  }
}
