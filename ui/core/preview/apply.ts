// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies the steps of a previewed plan and records the outcome of each step. @module */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { State } from "../../../proto/gen/cosi/resource_pb.ts";
import type { Api } from "../connection/api.ts";
import { contentOf, fingerprint as fingerprintOf, toWire } from "./documents.ts";
import { changesOf, type PreviewResult, wipedBy } from "./preview_result.ts";
import { isWrite, type Markup, type Step, update, type Write } from "./steps.ts";
import { ChangeSetService } from "../../../proto/gen/batuta/change_set_pb.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import { errorCodeOfStatus } from "../../../lib/rpc/grpc/status.ts";

/**
 * The outcome of a step. `unknown` means that the response was lost and the step may have been
 * applied.
 */
export interface Outcome {
  readonly step: Step;
  readonly status: "made" | "refused" | "unknown" | "untried";
  readonly error?: unknown;
  readonly result?: Markup;
}

/** Without TLS, browsers allow six connections per server, and the update stream uses one. */
const CONCURRENCY = 4;
const MAX_ATTEMPTS = 5;

/** Runs `work` for each item with limited concurrency. */
export async function forEachConcurrently<T>(
  items: readonly T[],
  work: (item: T, at: number) => Promise<void>,
  width = CONCURRENCY,
): Promise<void> {
  const queue = items.entries();
  await Promise.all(Array.from({ length: width }, async () => {
    for (const [at, item] of queue) await work(item, at);
  }));
}

function rebased({ type, after }: Write, onto: NonNullable<Write["before"]>): Write {
  return update(type, onto, { ...after?.metadata, spec: after?.spec });
}

/** Performs one write without a preview. Call it directly only to request a dry run. */
export async function write(api: Api, step: Write, attempt = 1): Promise<void> {
  const { type, id, before, after } = step;
  const state = api.client(State);
  try {
    if (after === undefined) {
      const ref = { namespace: before?.metadata.namespace ?? "", type: type.type, id };
      if ((await state.teardown(ref)).destroyReady) await state.destroy(ref);
    } else if (before === undefined) await state.create({ resource: toWire(type, after) });
    else {await state.update({
        newResource: toWire(type, after),
        options: { expectedPhase: "running" },
      });}
  } catch (error) {
    if (after === undefined && codeOf(error) === "notFound") return;
    if (!before || !after || codeOf(error) !== "failedPrecondition") throw error;
    const stored = await api.find(type, id);
    if (stored?.metadata.version === before.metadata.version || attempt === MAX_ATTEMPTS) {
      throw error;
    }
    if (stored === undefined || contentOf(stored) !== contentOf(before)) {
      throw new CodedError("conflict", "Another user changed the resource after the preview");
    }
    await write(api, rebased(step, stored), attempt + 1);
  }
}

/** Whether a write changes the class or the size of a machine set. */
function isResize({ type, before, after }: Write): boolean {
  if (type.type !== MachineSet.type || !before || !after) return false;
  const [now, next] = [before, after].map((set) =>
    allocationOf(set as Resource<typeof MachineSet>)
  );
  return fingerprintOf([now]) !== fingerprintOf([next]);
}

/** Whether a write deletes a member or a machine set, which deletion protection judges. */
function isRemoval({ type, id, after }: Write, wiped: ReadonlySet<string>): boolean {
  if (after !== undefined) return false;
  if (type.type === MachineSet.type) return wiped.size > 0;
  return wiped.has(id) && [MachineSetNode, Link, Machine].some((each) => each.type === type.type);
}

/**
 * Writes with the fingerprint of a plan, which is the consent to its wipes. After a plain write of a
 * size, the server would also choose the leaving machines again.
 */
async function writePlanned(
  api: Api,
  step: Write,
  shown: ReadonlySet<string>,
  attempt = 1,
): Promise<void> {
  const [client, changes] = [api.client(ChangeSetService), changesOf([step])];
  const { preview, fingerprint } = await client.plan({ changes });
  if (!wipedBy(preview?.actions ?? []).isSubsetOf(shown)) {
    throw new CodedError("conflict", "The change would wipe other machines than its preview named");
  }
  const isDeletion = step.after === undefined;
  const force = isDeletion || shown.size === 0;
  const { plan, failure } = await client.apply({ changes, fingerprint, force });
  const problem = plan?.preview?.problems[0] ?? failure;
  if (problem === undefined) return;
  const code = errorCodeOfStatus(problem.code);
  // Concurrent deletions change which machines a class takes next.
  if (!isDeletion || code !== "aborted" || attempt === MAX_ATTEMPTS) {
    throw new CodedError(code, problem.text);
  }
  await writePlanned(api, step, shown, attempt + 1);
}

/** Applies a previewed plan. Stops on abort, and on a failure unless the steps are independent. */
export async function applyPreviewedPlan(
  api: Api,
  { plan, actions }: Pick<PreviewResult, "plan" | "actions">,
  signal: AbortSignal,
  onProgress: (tried: number) => void,
): Promise<Outcome[]> {
  const outcomes = plan.steps.map((step): Outcome => ({ step, status: "untried" }));
  const wiped = wipedBy(actions);
  const send = (step: Write): Promise<void> =>
    isResize(step) || isRemoval(step, wiped) ? writePlanned(api, step, wiped) : write(api, step);
  let [tried, hasFailed] = [0, false];
  await forEachConcurrently(plan.steps, async (step, at) => {
    if (hasFailed || signal.aborted) return;
    try {
      const result = await (isWrite(step) ? send(step) : step.run(api));
      outcomes[at] = { step, status: "made", result: result ?? undefined };
    } catch (error) {
      const isUnknown = codeOf(error) === "unavailable" || codeOf(error) === "deadlineExceeded";
      outcomes[at] = { step, status: isUnknown ? "unknown" : "refused", error };
      hasFailed ||= !plan.independent;
    }
    onProgress(++tried);
  }, plan.independent ? CONCURRENCY : 1);
  return outcomes;
}
