// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records each pending removal, and labels the Node of a machine whose removal is canceled. The removal
 * reads that label before its point of no return; see `resources/kubernetes/pending_removal.ts`.
 *
 * @module
 */

import type { NodeMetadataCalls } from "../../adapters/kubernetes/node_metadata.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { codeOf } from "../../lib/base/errors.ts";
import type { Reconciler } from "../../lib/cosi/engine/reconciler.ts";
import type { Metadata, ResourceType } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { peekResource, putResource, removeResource, type StateView } from "../../lib/cosi/typed.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  LABEL_CANCELED_REMOVAL,
  PendingRemoval,
} from "../../resources/kubernetes/pending_removal.ts";
import { ANNOTATION_REPLACE, LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { findKubernetesTarget } from "../shared/kubernetes_target.ts";

/** The reconciler's dependencies. */
export interface CanceledRemovalPorts {
  readonly kubernetes: NodeMetadataCalls;
  readonly clock: Pick<Clock, "nowMs">;
}

/** The interval at which a Node is tried again while its API does not take the label, in ms. */
const RETRY_MS = 10_000;

function isLeaving({ phase, annotations }: Metadata): boolean {
  return phase !== "running" || ANNOTATION_REPLACE in annotations;
}

/** Creates the reconciler, whose keys are the machines. */
export function canceledRemovalReconciler(
  state: State & StateView,
  { kubernetes, clock }: CanceledRemovalPorts,
): Reconciler {
  const find = (id: string) => peekResource(state, PendingRemoval, id)?.spec;
  const reader = {
    find: <T extends ResourceType>(type: T, id: string) =>
      Promise.resolve(peekResource(state, type, id)),
  };
  const label = async ({ id, labels }: Metadata, value: string, signal: AbortSignal) => {
    const name = peekResource(state, ClusterMachineIdentity, id)?.spec.nodename;
    const target = await findKubernetesTarget(labels[LABEL_CLUSTER] ?? "", reader);
    if (!name || target === undefined) return;
    const node = await kubernetes.readNodeMetadata(target, name, { signal });
    if (node === undefined) return;
    const change = { ...node, labels: { [LABEL_CANCELED_REMOVAL]: value } };
    await kubernetes.patchNodeMetadata(target, change, { signal });
  };
  return {
    name: "kubernetes.CanceledRemovals",
    // An API that does not answer must not delay the records of other clusters.
    concurrency: 16,
    watches: [
      [MachineSetNode, (node) => isLeaving(node) || find(node.id) ? [node.id] : []],
      [PendingRemoval, ({ id }) => peekResource(state, MachineSetNode, id) ? [] : [id]],
    ],
    keys: () => state.snapshot(PendingRemoval).map(({ metadata }) => metadata.id),
    async reconcile(id, signal) {
      const [node, stored] = [peekResource(state, MachineSetNode, id)?.metadata, find(id)];
      const set = peekResource(state, MachineSet, node?.labels[LABEL_MACHINE_SET] ?? "");
      // The deletion of a set cannot be canceled.
      if (node === undefined || set?.metadata.phase !== "running") {
        return stored && await removeResource(state, PendingRemoval, id);
      }
      if (isLeaving(node)) {
        if (stored?.isCanceled === false) return;
        const startedMs = Math.max(Math.floor(clock.nowMs()), Number(stored?.startedMs ?? 0) + 1);
        const spec = { startedMs: BigInt(startedMs) };
        return await putResource(state, PendingRemoval, { id, spec });
      }
      if (stored === undefined) return;
      // Stored before the call, so that a further removal is not taken for the canceled one.
      await putResource(state, PendingRemoval, { id, spec: { ...stored, isCanceled: true } });
      try {
        await label(node, String(stored.startedMs), signal);
      } catch (error) {
        if (codeOf(error) === undefined) throw error;
        return RETRY_MS;
      }
      await removeResource(state, PendingRemoval, id);
    },
  };
}
