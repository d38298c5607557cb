// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes the validated steps of a change set. Each write passes the same policy as a client's
 * write, so it is authorized again, audited and recorded in the history.
 *
 * Concurrent changes are detected by content and not by version, because controllers raise the
 * version whenever they add or remove a finalizer.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { retryOnConflict } from "../../lib/base/retry.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import type { Phase, Ref, ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { describeRef } from "../../lib/cosi/state/rules.ts";
import type { ResourceDraft, State } from "../../lib/cosi/state/state.ts";
import type { Problem } from "../../proto/gen/batuta/preview_pb.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { isMove } from "../../resources/cluster/node_move_rules.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { hasSameContent } from "../api/dry_run.ts";
import { createRemovals } from "../api/removals.ts";
import { problemOf } from "../view/preview/reply.ts";
import type { Requester, Step, Trial } from "../view/preview/trial.ts";
import { isDecryptedSecret, writeSecret } from "./secret_steps.ts";
import type { SecretRecords } from "./secrets.ts";
import { cancelsRemoval } from "../../resources/cluster/node_removal.ts";

export interface WriterOptions extends SecretRecords {
  readonly state: StateCore;
  /** The policy of the state service. */
  readonly policy: AccessPolicy;
  readonly types: readonly ResourceType[];
  readonly clock: Clock;
}

/** The indexes of the written changes, and why writing stopped. */
export interface WriteResult {
  readonly written: number[];
  readonly failure?: Problem;
}

/** One change set that is being written. */
interface Run extends WriterOptions, Requester {
  /** The resources that the set deletes, including deletions that an earlier attempt started. */
  readonly deleting: readonly Ref[];
}

/** How long a change waits for an earlier deletion, which may drain and wipe machines. */
const DELETION_WAIT_MS = 30 * 60_000;
const DELETION_POLL_MS = 100;

/** Creates the writer. It refuses a set that overlaps with a set that is being written. */
export function createWriter(
  options: WriterOptions,
): (trial: Pick<Trial, "steps" | "deletions">, requester: Requester) => Promise<WriteResult> {
  const claimed = new Set<string>();
  return async ({ steps, deletions }, requester) => {
    const firsts = new Map(steps.toReversed().map((step) => [describeRef(step.ref), step]));
    for (const [key, step] of firsts) {
      if (claimed.has(key) || isStale(options.state.peek(step.ref), step)) {
        return { written: [], failure: problemOf(step.index, changedMeanwhile(step.ref)) };
      }
    }
    for (const key of firsts.keys()) claimed.add(key);
    try {
      return await writeAll({ ...options, ...requester, deleting: deletions }, steps);
    } finally {
      for (const key of firsts.keys()) claimed.delete(key);
    }
  };
}

function isStale(stored: RawResource | undefined, { replaced, draft }: Step): boolean {
  if (stored === undefined) return replaced !== undefined && draft !== undefined;
  if (replaced === undefined) return stored.metadata.phase === "running";
  return !hasSameContent(stored, replaced);
}

function changedMeanwhile(ref: Ref): CodedError {
  return new CodedError(
    "aborted",
    `Cannot write ${describeRef(ref)}: another client changed it at the same time; try again`,
  );
}

async function writeAll(run: Run, steps: readonly Step[]): Promise<WriteResult> {
  const written: number[] = [];
  for (const batch of batchesOf(steps)) {
    const results = await Promise.allSettled(batch.map((step) => writeStep(run, step)));
    let failure: Problem | undefined;
    for (const [at, { index }] of batch.entries()) {
      const result = results[at];
      if (result?.status !== "rejected") written.push(index);
      else if (result.reason instanceof CodedError) failure ??= problemOf(index, result.reason);
      else throw result.reason;
    }
    if (failure !== undefined) return { written, failure };
  }
  return { written };
}

/**
 * Consecutive config patches are submitted together, so that they share a commit and machines do
 * not get the configurations in between. No rule of a patch depends on another patch. New values of
 * secrets, moves between sets and the updates of the old sets join them. New secrets come first,
 * because a patch is refused without its secrets.
 */
function batchesOf(steps: readonly Step[]): Step[][] {
  const batches: Step[][] = [];
  const patches = new Set<string>();
  const isNewSecret = ({ ref, replaced }: Step) => isDecryptedSecret(ref) && replaced === undefined;
  const newSecrets = steps.filter(isNewSecret);
  const moves = new Set(
    steps.filter(({ ref, replaced, draft }) =>
      ref.type === MachineSetNode.type && isMove(replaced?.metadata, draft?.metadata)
    ),
  );
  const setsOf = (side: "replaced" | "draft") =>
    new Set([...moves].map((step) => step[side]?.metadata.labels[LABEL_MACHINE_SET]));
  // The rules of a move read its new set, so that is written first.
  const oldSets = setsOf("replaced").difference(setsOf("draft"));
  if (newSecrets.length > 0) batches.push(newSecrets);
  for (const step of steps.filter((step) => !isNewSecret(step))) {
    const isPatch = step.ref.type === ConfigPatch.type || moves.has(step) ||
      step.ref.type === MachineSet.type && step.draft !== undefined && oldSets.has(step.ref.id) ||
      isDecryptedSecret(step.ref) && step.draft !== undefined;
    if (!isPatch || patches.has(step.ref.id)) patches.clear();
    if (patches.size === 0) batches.push([]);
    batches.at(-1)?.push(step);
    if (isPatch) patches.add(step.ref.id);
  }
  return batches;
}

/** The plan assumed that deletions finish at once, so a refused step waits for them and retries. */
async function writeStep(run: Run, step: Step): Promise<void> {
  const { ref, draft } = step;
  const attempt = () =>
    retryOnConflict(() => {
      run.precondition?.();
      if (isDecryptedSecret(ref)) return writeSecret(run, step);
      return draft ? put(run, step, draft) : remove(run, step);
    });
  const isDeleting = (each: Ref) => run.state.peek(each)?.metadata.phase === "tearingDown";
  if (run.signal.aborted) throw new CodedError("cancelled", "The caller cancelled the change set");
  if (draft !== undefined && step.replaced === undefined && isDeleting(ref)) {
    await waitForDeletions(run, [ref]);
  }
  try {
    await attempt();
  } catch (error) {
    const pending = run.deleting.filter(isDeleting);
    if (codeOf(error) !== "invalidArgument" || pending.length === 0) throw error;
    await waitForDeletions(run, pending);
    await attempt();
  }
}

async function waitForDeletions({ state, clock, signal }: Run, refs: readonly Ref[]) {
  const endMs = clock.nowMs() + DELETION_WAIT_MS;
  for (const ref of refs) {
    while (state.peek(ref)?.metadata.phase === "tearingDown") {
      if (signal.aborted || clock.nowMs() >= endMs) {
        throw new CodedError(
          "deadlineExceeded",
          `Cannot continue until ${describeRef(ref)} is deleted; apply the changes again later`,
        );
      }
      await clock.sleep(DELETION_POLL_MS, signal);
    }
  }
}

async function put(run: Run, step: Step, sent: ResourceDraft): Promise<void> {
  const { state, policy, caller, types } = run;
  const stored = state.peek(step.ref);
  if (isStale(stored, step)) throw changedMeanwhile(step.ref);
  const verb = step.replaced === undefined ? "create" : "update";
  const { labels, annotations, type } = sent.metadata;
  const base = verb === "update" && stored !== undefined ? stored.metadata : sent.metadata;
  const isKept = cancelsRemoval(step.replaced?.metadata, sent.metadata);
  const wanted: ResourceDraft = {
    metadata: { ...base, labels, annotations, ...isKept && { phase: "running" } },
    protoSpec: new Uint8Array(sent.protoSpec),
    yamlSpec: types.some((each) => each.type === type) ? "" : sent.yamlSpec,
  };
  await writeAsClient({ state, policy, caller }, verb, wanted, isKept ? base.phase : "running");
}

/** Writes a resource with the authorization, validation, audit and history of a client's write. */
export async function writeAsClient(
  { state, policy, caller }: { state: State; policy: AccessPolicy; caller: Requester["caller"] },
  verb: "create" | "update",
  wanted: ResourceDraft,
  expectedPhase: Phase = "running",
): Promise<void> {
  const pending = policy.prepare?.(verb, wanted, caller);
  if (pending !== undefined) await pending;
  policy.check(verb, wanted.metadata, caller, wanted);
  const draft = policy.complete?.(wanted, caller) ?? wanted;
  const record = policy.record?.(verb, draft.metadata, caller, draft);
  if (verb === "create") await state.create(draft);
  else await state.update(draft, { expectedPhase });
  record?.();
}

/** Starts a deletion. The engine destroys the resource once its finalizers are removed. */
async function remove({ state, policy, caller, signal }: Run, step: Step): Promise<void> {
  const { ref } = step;
  const stored = state.peek(ref);
  if (stored === undefined) return;
  if (isStale(stored, step)) throw changedMeanwhile(ref);
  policy.check("teardown", ref, caller);
  policy.check("destroy", ref, caller);
  const [begun, finished] = (["teardown", "destroy"] as const).map((verb) =>
    policy.record?.(verb, ref, caller)
  );
  const removal = createRemovals(state)(ref);
  const isReady = await (removal?.begin() ?? state.teardown(ref));
  begun?.();
  if (!isReady) return;
  try {
    await (removal?.finish(signal) ?? state.destroy(ref));
    finished?.();
  } catch (error) {
    // The engine was faster, or a controller has added a finalizer.
    if (codeOf(error) !== "notFound" && codeOf(error) !== "conflict") throw error;
  }
}
