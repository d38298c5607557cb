// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The form state of a machine set, and the operation that creates or scales the set.
 *
 * @module
 */

import type { Resource } from "../../../lib/cosi/resource.ts";
import { MachineSetSpec_MachineAllocation_Type as Allocation } from "../../../proto/gen/omni/specs_pb.ts";
import type { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";

/** The desired state of a machine set, as edited in a form. */
export interface SetDraft {
  /** The set's ID without the cluster name prefix. */
  readonly name: string;
  readonly isControlPlane: boolean;
  /** Empty if machines are selected manually. */
  readonly machineClass: string;
  readonly size: number;
  readonly takesAll: boolean;
  readonly machines: ReadonlySet<string>;
}

/** Returns an empty machine set with the default name that cluster templates use. */
export function newSetDraft(isControlPlane: boolean, taken: readonly string[] = []): SetDraft {
  let name = isControlPlane ? "control-planes" : "workers";
  for (let number = 2; taken.includes(name); number++) name = `workers-${number}`;
  return {
    name,
    isControlPlane,
    machineClass: "",
    size: isControlPlane ? 3 : 1,
    takesAll: false,
    machines: new Set(),
  };
}

/** Converts a stored machine set to a draft, without machines that are being removed. */
export function draftOfSet(
  { metadata, spec }: Resource<typeof MachineSet>,
  nodes: Iterable<Resource<typeof MachineSetNode>>,
): SetDraft {
  const allocation = spec.machineAllocation ?? spec.machineClass;
  const takesAll = allocation?.allocationType === Allocation.Unlimited;
  const own = [...nodes].map((node) => node.metadata).filter(({ labels, phase }) =>
    labels[LABEL_MACHINE_SET] === metadata.id && phase === "running"
  );
  return {
    name: metadata.id.replace(`${metadata.labels[LABEL_CLUSTER]}-`, ""),
    isControlPlane: LABEL_CONTROL_PLANE_ROLE in metadata.labels,
    machineClass: allocation?.name ?? "",
    size: takesAll ? own.length : allocation?.machineCount ?? 0,
    takesAll,
    machines: new Set(own.map(({ id }) => id)),
  };
}

/** Returns the number of machines, or `Infinity` if the set uses all machines of a class. */
export function sizeOfSet({ machineClass, machines, takesAll, size }: SetDraft): number {
  return machineClass === "" ? machines.size : takesAll ? Infinity : size;
}

/** The refusal of a cluster without control planes, which the server would accept. */
export const NO_CONTROL_PLANE = "A cluster needs at least one control plane, to run etcd.";

/**
 * The operation that turns a stored set into the draft, or creates it. It has only the machines that
 * the user has added or removed, so a machine that another user added is kept.
 */
export function scalingOf(cluster: string, draft: SetDraft, before?: SetDraft) {
  const { name, isControlPlane, machineClass, takesAll, size, machines } = draft;
  const target = { cluster, set: name.trim(), createSet: before === undefined };
  if (machineClass !== "") {
    const count = takesAll
      ? { takeAll: true }
      : isControlPlane
      ? { controlPlanes: size }
      : { workers: size };
    return { ...target, ...count, machineClass };
  }
  const present = before?.machines ?? new Set<string>();
  return {
    ...target,
    add: [...machines.difference(present)],
    remove: [...present.difference(machines)],
  };
}
