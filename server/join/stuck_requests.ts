// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finishes the deletion of machine requests that are stuck on their provider's finalizer.
 *
 * The provider SDK destroys the machine, then its own record of it, and then removes its finalizer;
 * without a record it does nothing. A provider that crashes before the last step therefore blocks
 * the request forever. If any resource of the request remains, the machine may still exist, and a
 * user must abandon the request explicitly.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import type { Logger } from "../../lib/base/log.ts";
import { REQUEST_STATUS_CONTROLLER } from "../../controllers/clusters/provider/cluster_machine_request_status.ts";
import type { Reconciler } from "../../lib/cosi/engine/reconciler.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { selectionOf } from "../../lib/cosi/typed.ts";
import {
  ANNOTATION_ABANDONED,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST,
} from "../../resources/labels.ts";
import {
  ConfigPatchRequest,
  MachineRequest,
  MachineRequestStatus,
} from "../../resources/provider/machine_request.ts";
import { dropFinalizers, forceDelete, kindsOfProvider } from "../seed/providers.ts";

/** A running provider removes its finalizer within this time. */
const GRACE_MS = 5_000;

const POLL_MS = 1_000;

export function stuckRequestReconciler(state: StateCore, clock: Clock, log: Logger): Reconciler {
  /** For each request that is being removed, when it was last seen to need its provider. */
  const neededMs = new Map<string, number>();
  const reconcile = async (id: string): Promise<number | void> => {
    const request = state.peek(refOf(MachineRequest, id))?.metadata;
    if (request?.phase !== "tearingDown" || request.finalizers.length === 0) {
      return void neededMs.delete(id);
    }
    // The machine must leave its cluster first, even if the request was abandoned.
    if (request.finalizers.includes(REQUEST_STATUS_CONTROLLER)) return;
    const provider = request.labels[LABEL_INFRA_PROVIDER_ID] ?? "";
    const isAbandoned = ANNOTATION_ABANDONED in request.annotations;
    if (isAbandoned) {
      for (const trace of tracesOf(state, provider, id)) await forceDelete(state, trace);
    } else {
      if (request.finalizers.join() !== `${provider}.ProvisionController`) return;
      if (!neededMs.has(id) || !tracesOf(state, provider, id).next().done) {
        neededMs.set(id, clock.nowMs());
      }
      if (clock.nowMs() - (neededMs.get(id) ?? 0) < GRACE_MS) return POLL_MS;
    }
    await dropFinalizers(state, request);
    const reason = isAbandoned
      ? "abandoned: its machine may still exist"
      : "the provider has no resources left for this request";
    log.warn(
      "machine request removed without its provider's confirmation that the machine was deleted",
      { id, reason },
    );
  };
  return {
    name: "provider.StuckRequests",
    watches: [[MachineRequest, ({ id }) => [id]]],
    reconcile,
  };
}

function* tracesOf(state: StateCore, provider: string, id: string): Generator<RawResource> {
  const status = state.peek(refOf(MachineRequestStatus, id));
  if (status !== undefined) yield status;
  yield* state.snapshot(ConfigPatchRequest, selectionOf({ [LABEL_MACHINE_REQUEST]: id }));
  yield* kindsOfProvider(state, provider).flatMap((kind) => state.peek(refOf(kind, id)) ?? []);
}
