// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Puts a machine that already runs in a cluster into the machine set that a user has confirmed.
 *
 * A former membership ends first. Its removal makes no call, because the machine runs elsewhere. No
 * set takes a machine from its class meanwhile, so a size can be raised before the node exists.
 *
 * @module
 */

import { allocationKey } from "../../controllers/machines/inventory/static_machine.ts";
import { withEtcdMutex } from "../../controllers/safety/etcd/mutex.ts";
import type { Metadata, Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { createResource, draftOf, peekResource, replaceResource } from "../../lib/cosi/typed.ts";
import { isUnlisted, MachineRestoreCheck } from "../../resources/backup/restore_check.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { countedNodes, sizeOf, surplusOf } from "../../resources/cluster/set_allocation.ts";
import {
  ANNOTATION_MAY_DRAIN,
  ANNOTATION_MAY_LEAVE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { listSetNodes, sizeToKeep, writeSize } from "./set_size.ts";

type Check = Resource<typeof MachineRestoreCheck>;

/** Takes the next step. Every step can be repeated. */
export async function continueReadoption(state: StateCore, check: Check): Promise<void> {
  const { metadata: { id }, spec } = check;
  const former = peekResource(state, MachineSetNode, id)?.metadata;
  if (former !== undefined && isUnlisted(spec, former)) {
    return await withEtcdMutex(
      state,
      former.labels[LABEL_CLUSTER] ?? "",
      () => leaveFormerSet(state, former),
    );
  }
  if (former === undefined) await withEtcdMutex(state, spec.cluster, () => joinSet(state, check));
  const node = peekResource(state, MachineSetNode, id)?.metadata;
  await replaceResource(state, MachineRestoreCheck, check, {
    spec: { ...spec, readoptInto: "", allocation: node ? allocationKey(node) : "" },
  });
}

async function leaveFormerSet(state: StateCore, node: Metadata): Promise<void> {
  if (node.phase !== "running" && ANNOTATION_MAY_LEAVE in node.annotations) return;
  const annotations = {
    ...node.annotations,
    [ANNOTATION_MAY_DRAIN]: "",
    [ANNOTATION_MAY_LEAVE]: "",
  };
  await state.update(
    draftOf(MachineSetNode, { ...node, phase: "tearingDown" }, { spec: {}, annotations }),
    { owner: node.owner },
  );
  const set = peekResource(state, MachineSet, node.labels[LABEL_MACHINE_SET] ?? "");
  if (set === undefined || node.phase !== "running") return;
  const hasVacancy = surplusOf(set, listSetNodes(state, set.metadata.id)) < 0;
  if (hasVacancy) await writeSize(state, set.metadata.id, sizeOf(set) - 1);
}

async function joinSet(state: StateCore, { metadata: { id }, spec }: Check): Promise<void> {
  const set = peekResource(state, MachineSet, spec.readoptInto);
  if (set?.metadata.phase !== "running") return;
  const count = countedNodes(listSetNodes(state, spec.readoptInto)).length + 1;
  await writeSize(state, spec.readoptInto, sizeToKeep(state, set, count));
  const labels = {
    [LABEL_CLUSTER]: spec.cluster,
    [LABEL_MACHINE_SET]: spec.readoptInto,
    [spec.isControlPlane ? LABEL_CONTROL_PLANE_ROLE : LABEL_WORKER_ROLE]: "",
  };
  await createResource(state, MachineSetNode, id, { spec: {}, labels });
}
