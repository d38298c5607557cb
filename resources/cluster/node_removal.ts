// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The stages of a MachineSetNode's deletion: queued, draining, and past its point of no return.
 *
 * The allocation marks each stage on the node, and a cancellation sets its phase back to `running`.
 * Both are conditional on the node's version, so only one of them wins.
 *
 * A removal names its machine: it is a MachineSetNode in `tearingDown`, which a hold only delays.
 * The ClusterMachine is deleted at the first irreversible step, so a cancellation loses no state.
 *
 * @module
 */

import type { Metadata } from "../../lib/cosi/resource.ts";
import {
  ANNOTATION_MAY_DRAIN,
  ANNOTATION_MAY_LEAVE,
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  ANNOTATION_SCALED_DOWN,
  ANNOTATION_WIPE_CONSENT,
} from "../labels.ts";
import { MachineSetNode } from "./machine_set.ts";

/** The annotations that only the server sets, on a node that is being deleted. */
export const REMOVAL_ANNOTATIONS = [
  ANNOTATION_SCALED_DOWN,
  ANNOTATION_MAY_DRAIN,
  ANNOTATION_MAY_LEAVE,
  ANNOTATION_WIPE_CONSENT,
];

/** Whether the removal of a MachineSetNode has left the queue of its machine set. */
export function hasRemovalStarted(node: Metadata | undefined): boolean {
  return node?.phase === "tearingDown" && ANNOTATION_MAY_DRAIN in node.annotations;
}

/** Whether a ClusterMachine is being drained for its removal, or is past that. */
export function isBeingRemoved(machine: Metadata, node: Metadata | undefined): boolean {
  return machine.phase !== "running" || hasRemovalStarted(node);
}

/** Whether this is a MachineSetNode whose deletion has taken no irreversible step. */
export function isRemovalCancelable(node: Metadata | undefined): boolean {
  return node?.type === MachineSetNode.type && node.phase === "tearingDown" &&
    !(ANNOTATION_MAY_LEAVE in node.annotations);
}

/** Why a command refuses a machine that is being removed. `cancel` names what cancels the removal. */
export function describeLeaving(node: Metadata | undefined, cancel: string): string {
  return `it is leaving its cluster${
    isRemovalCancelable(node) ? `; ${cancel} keeps it` : ", and that can no longer be canceled"
  }`;
}

/** Whether an update cancels the removal of a machine. No other deletion can be undone. */
export function cancelsRemoval(stored: Metadata | undefined, update: Metadata): boolean {
  return stored?.type === MachineSetNode.type && stored.phase === "tearingDown" &&
    update.phase === "running";
}

/** The metadata of the update that keeps a machine in its set. */
export function withoutRemoval(node: Metadata): Metadata {
  const dropped = [ANNOTATION_REPLACE, ...REMOVAL_ANNOTATIONS];
  // A successor that was removed returns as an ordinary member.
  if (node.phase !== "running") dropped.push(ANNOTATION_REPLACES);
  const annotations = Object.entries(node.annotations).filter(([key]) => !dropped.includes(key));
  return { ...node, phase: "running", annotations: Object.fromEntries(annotations) };
}

/** The metadata of the update that removes a machine, unless its set grows beyond `size` in time. */
export function scaledDown(node: Metadata, size: number): Metadata {
  const annotations = { ...node.annotations, [ANNOTATION_SCALED_DOWN]: String(size) };
  return { ...node, phase: "tearingDown", annotations };
}

/** Whether a release before 0.4.0 has admitted the removal, which made it final before its guards. */
export function wasFinalAtOnce({ phase, annotations }: Metadata): boolean {
  return phase === "tearingDown" && ANNOTATION_MAY_LEAVE in annotations &&
    !(ANNOTATION_MAY_DRAIN in annotations);
}
