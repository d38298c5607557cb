// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Re-encrypts every record of the state with a new key, while the server is stopped.
 *
 * An interrupted rotation is safe: both keys are then needed to read the state, and the rotation
 * can be run again.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import type { RawResource } from "../state/raw_resource.ts";
import type { StateKeys } from "./codec.ts";
import type { StoreImage } from "../state/store.ts";
import { batchesFor, openStopped, type StoreTarget } from "./stopped.ts";

/** The keys of a rotation: from `previous`, or none, to `current`. */
export type RotationKeys = StateKeys;

/**
 * Encrypts every record with `keys.current`, and returns the number of records.
 *
 * Throws the errors of opening the store, and `failedPrecondition` while a server uses the state.
 */
export async function rotateKey(target: StoreTarget, keys: RotationKeys): Promise<number> {
  if (target.kind === "sqlite") await mustExist("state file", target.path);
  if (target.kind === "etcd child") await mustExist("data directory of etcd", target.dataDirectory);
  const store = await openStopped(target, keys, "rotate the state encryption key");
  try {
    const image = await store.load();
    const resources: RawResource[] = [];
    for await (const piece of image.resources) resources.push(...piece);
    for (const batch of batchesFor(store, resources)) {
      await store.commit({ revision: image.revision, changes: changes(image, batch) });
    }
    await store.commit({ revision: image.revision, changes: [], keyRotated: true });
    await store.compact?.();
    return resources.length;
  } finally {
    await store.close();
  }
}

/** Throws if the path is missing, because opening the store would create an empty state. */
async function mustExist(what: string, path: string): Promise<void> {
  if (await Deno.stat(path).then(() => true, () => false)) return;
  throw new CodedError("notFound", `Cannot find ${what} "${path}"`);
}

/**
 * Rewrites the records unchanged, with their kind's revision. Versions are kept, except in etcd,
 * where each put increments the key's version.
 */
function changes(image: StoreImage, batch: readonly RawResource[]) {
  return batch.map((resource) => {
    const { namespace, type, id, version } = resource.metadata;
    const kind = image.kinds.find((each) => each.namespace === namespace && each.type === type);
    const revision = kind?.revision ?? 0;
    return { ref: { namespace, type, id }, resource, revision, storedVersion: version };
  });
}
