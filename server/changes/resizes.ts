// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Makes a change of a set's size remove or keep exactly the machines that its plan names.
 *
 * Removals are stored before the size, and cancellations after it, so a crash in between leaves no
 * surplus from which the controller would choose. A lock keeps it from filling the gap meanwhile.
 *
 * @module
 */

import { withEtcdMutex } from "../../controllers/safety/etcd/mutex.ts";
import { allFinished } from "../../lib/base/awaitable.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { retryOnConflict } from "../../lib/base/retry.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import { type Metadata, refOf } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { draftOf, listResources, peekResource } from "../../lib/cosi/typed.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { isMove } from "../../resources/cluster/node_move_rules.ts";
import { scaledDown, withoutRemoval } from "../../resources/cluster/node_removal.ts";
import { whyTooLate } from "../../resources/cluster/node_removal_rules.ts";
import { allocationOf, sizeOf, surplusOf } from "../../resources/cluster/set_allocation.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { readAutoscaling } from "../../resources/provider/autoscaling.ts";
import { hasChanged } from "../../resources/rules.ts";
import { predictResize } from "../view/preview/resize.ts";
import type { PlannedResize, Requester, Step, Trial } from "../view/preview/trial.ts";
import { lookupsOf } from "../../controllers/shared/state_lookups.ts";
import { type WipeConsent, withWipeRecord } from "../../resources/cluster/wipe_consent.ts";

interface Client extends Pick<Requester, "caller"> {
  readonly consent: WipeConsent | undefined;
  readonly state: StateCore;
  readonly policy: AccessPolicy;
}

/** Chooses the machines for each changed size, and adds them to the step that writes the size. */
export async function withResizes(trial: Trial): Promise<Trial> {
  const { before, after, nowMs, pause } = trial.context;
  const ofType = ({ type }: { type: string }) => trial.steps.filter(({ ref }) => ref.type === type);
  const nodeSteps = Map.groupBy(
    ofType(MachineSetNode),
    ({ replaced }) => replaced?.metadata.labels[LABEL_MACHINE_SET],
  );
  const substitutes = new Map<Step, Step[]>();
  for (const [id, setSteps] of Map.groupBy(ofType(MachineSet), ({ ref }) => ref.id)) {
    const [old, set] = [before, after].map((state) => peekResource(state, MachineSet, id));
    const step = setSteps.at(-1);
    if (!old || !set || !step || setSteps.some(({ replaced }) => !replaced)) continue;
    // Only the last size is planned, so an earlier one must never be stored.
    const earlier = setSteps.slice(0, -1);
    const isResized = allocationOf(set) && hasChanged(allocationOf(old), allocationOf(set));
    if (!isResized && earlier.length === 0) continue;
    await pause();
    const own = nodeSteps.get(id) ?? [];
    const deletions = own.filter(({ draft }) => isResized && draft === undefined);
    const { unnamedSurplus, ...chosen } = await predictResize(after, set, nowMs);
    const leaving = [...deletions.map(({ ref }) => ref), ...chosen.leaving].map(({ id }) => id);
    const returning = chosen.returning.map(({ id }) => id);
    const hasMoves = own.some(({ replaced, draft }) => isMove(replaced?.metadata, draft?.metadata));
    // Such a size shares the commit of its moves.
    if (hasMoves && leaving.length + returning.length + earlier.length === 0) continue;
    // For example, the same request unlocks a machine that leaves.
    const updates = own.filter(({ ref, draft }) => draft && leaving.includes(ref.id));
    for (const each of [...earlier, ...deletions, ...updates]) substitutes.set(each, []);
    const resize = { set, leaving, returning, unnamedSurplus, merged: [...earlier, ...deletions] };
    substitutes.set(step, [...updates, { ...step, replaced: setSteps[0]?.replaced, resize }]);
  }
  return { ...trial, steps: trial.steps.flatMap((step) => substitutes.get(step) ?? step) };
}

function outdated({ set }: PlannedResize, why: string): CodedError {
  return new CodedError(
    "aborted",
    `Cannot resize machine set "${set.metadata.id}" as planned: ${why}; try again`,
  );
}

/** The next metadata of a leaving node; absent if it is being removed already. */
function removalOf(state: StateCore, resize: PlannedResize, id: string): Metadata | undefined {
  const { set, merged } = resize;
  const node = state.peek(refOf(MachineSetNode, id))?.metadata;
  if (node?.phase !== "running") return undefined;
  if (
    ANNOTATION_MACHINE_LOCKED in node.annotations ||
    node.labels[LABEL_MACHINE_SET] !== set.metadata.id
  ) {
    throw outdated(resize, `machine "${id}" was locked or moved`);
  }
  // The autoscaler leaves its taint on a node that it has deleted, so growing must not return it.
  return readAutoscaling(set) !== undefined && merged.some(({ ref }) => ref.id === id)
    ? { ...node, phase: "tearingDown" }
    : scaledDown(node, sizeOf(set));
}

/** The next metadata of a returning node; absent if it has returned already. */
function returnOf(state: StateCore, resize: PlannedResize, id: string): Metadata | undefined {
  const node = state.peek(refOf(MachineSetNode, id))?.metadata;
  const why = node === undefined ? "it has left" : whyTooLate(node, lookupsOf(state));
  if (why !== undefined) throw outdated(resize, `machine "${id}" cannot stay, because ${why}`);
  return node?.phase === "tearingDown" ? withoutRemoval(node) : undefined;
}

/** Throws unless the set would end as it was planned. */
function checkCurrent(state: StateCore, resize: PlannedResize): void {
  const { set, leaving, returning, unnamedSurplus } = resize;
  const next = new Map([
    ...leaving.map((id) => [id, removalOf(state, resize, id)] as const),
    ...returning.map((id) => [id, returnOf(state, resize, id)] as const),
  ]);
  const nodes = listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: set.metadata.id })
    .map(({ metadata }) => next.get(metadata.id) ?? metadata);
  if (surplusOf(set, nodes) > unnamedSurplus) throw outdated(resize, "it has gained a machine");
}

/**
 * Writes the nodes, on the authority of the set's update, and the size.
 *
 * @param size `check` throws if `write` would be refused.
 * @throws CodedError with the detail `isPartial` if something was written.
 */
export function writeResize(
  { state, policy, caller, consent }: Client,
  resize: PlannedResize,
  size: { check(): void; write(): Promise<void> },
): Promise<void> {
  let isPartial = false;
  const writeNodes = (ids: readonly string[], nextOf: typeof removalOf) =>
    allFinished(ids.map((id) =>
      retryOnConflict(async () => {
        const wanted = nextOf(state, resize, id);
        if (wanted === undefined) return;
        const next = wanted.phase === "running" ? wanted : withWipeRecord(wanted, consent);
        const draft = draftOf(MachineSetNode, next, { spec: {} });
        const record = policy.record?.("update", next, caller, draft);
        await state.update(draft);
        isPartial = true;
        record?.();
      })
    ));
  return withEtcdMutex(state, resize.set.metadata.labels[LABEL_CLUSTER] ?? "", async () => {
    size.check();
    checkCurrent(state, resize);
    await writeNodes(resize.leaving, removalOf);
    await retryOnConflict(size.write);
    isPartial = true;
    await writeNodes(resize.returning, returnOf);
  }).catch((cause) => {
    if (!isPartial || !(cause instanceof CodedError)) throw cause;
    const text =
      `Cannot finish resizing machine set "${resize.set.metadata.id}", so check which of its machines are leaving`;
    throw new CodedError(cause.code, text, { cause, details: { isPartial } });
  });
}
