// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Deletes resources that a user has marked for deletion, once they have no finalizers.
 *
 * Otherwise a client that exits after the teardown would leave the resource behind forever.
 * Resources with an owner are deleted by their controller.
 *
 * @module
 */

import { codeOf } from "../../base/errors.ts";
import type { Metadata, ResourceType } from "../resource.ts";
import { findRaw } from "../typed.ts";
import type { RunShared } from "./controller_run.ts";
import type { Reconciler } from "./reconciler.ts";

/** Removes torn-down resources of some types. */
export function destroyer(
  types: readonly ResourceType[],
  { state, logger, metrics }: RunShared,
): Reconciler {
  const name = "engine.Destroyer";
  const prefixOf = ({ namespace, type }: ResourceType): string => `${namespace}/${type}/`;
  return {
    name,
    concurrency: 16,
    watches: types.map((
      type,
    ) => [type, (metadata) => isAbandoned(metadata) ? [prefixOf(type) + metadata.id] : []]),
    reconcile: async (key) => {
      const [namespace = "", type = "", ...rest] = key.split("/");
      const ref = { namespace, type, id: rest.join("/") };
      const stored = await findRaw(state, ref);
      metrics.countRead(name);
      if (stored === undefined || !isAbandoned(stored.metadata)) return;
      try {
        await state.destroy(ref, { owner: "" });
        metrics.countWrite(name);
        logger.info("resource removed", { type, id: ref.id });
      } catch (error) {
        // The resource is already deleted or has a new finalizer; the next event handles that.
        if (codeOf(error) !== "notFound" && codeOf(error) !== "conflict") throw error;
      }
    },
  };
}

function isAbandoned({ phase, owner, finalizers }: Metadata): boolean {
  return phase === "tearingDown" && owner === "" && finalizers.length === 0;
}
