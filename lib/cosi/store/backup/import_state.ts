// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes resources into an empty state store of any kind. @module */

import { CodedError } from "../../../base/errors.ts";
import type { RawResource } from "../../state/raw_resource.ts";
import type { StateKeys } from "../codec.ts";
import { IMPORTING } from "../format.ts";
import { batchesFor, openStopped, type StoreTarget } from "../stopped.ts";

/**
 * Imports a state. No server starts on an etcd whose import was interrupted. A file has no such
 * protection, so import into a temporary one.
 *
 * @throws CodedError `failedPrecondition` if the store has a state already.
 */
export async function importState(
  target: StoreTarget,
  keys: StateKeys,
  resources: readonly RawResource[],
  format: number,
): Promise<void> {
  const store = await openStopped(target, keys, "restore the state");
  try {
    const image = await store.load();
    for await (const piece of image.resources) {
      if (piece.length === 0) continue;
      throw new CodedError(
        "failedPrecondition",
        "Cannot restore the state: etcd has a state already, which is never overwritten; " +
          "choose a new state.etcd.prefix",
      );
    }
    let { revision } = image;
    await store.commit({ changes: [], revision, epochs: [], format: IMPORTING });
    for (const batch of batchesFor(store, resources)) {
      const changes = batch.map((resource) => {
        const { namespace, type, id } = resource.metadata;
        return { ref: { namespace, type, id }, resource, revision: ++revision, storedVersion: 0 };
      });
      await store.commit({ changes, revision });
    }
    await store.commit({ changes: [], revision, epochs: [], format });
  } finally {
    await store.close();
  }
}
