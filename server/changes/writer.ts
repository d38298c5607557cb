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
import { CodedError, codeOf, detailOf } from "../../lib/base/errors.ts";
import { retryOnConflict } from "../../lib/base/retry.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import type { Phase, Ref, ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { describeRef } from "../../lib/cosi/state/rules.ts";
import type { ResourceDraft, State } from "../../lib/cosi/state/state.ts";
import { BATCH_LIMITS } from "../../lib/cosi/state/store.ts";
import type { Problem } from "../../proto/gen/batuta/preview_pb.ts";
import { hasSameContent } from "../api/dry_run.ts";
import { createRemovals } from "../api/removals.ts";
import { problemOf } from "../view/preview/reply.ts";
import type { Requester, Step, Trial } from "../view/preview/trial.ts";
import { isDecryptedSecret, writeSecret } from "./secret_steps.ts";
import type { SecretRecords } from "./secrets.ts";
import { cancelsRemoval } from "../../resources/cluster/node_removal.ts";
import { writeResize } from "./resizes.ts";
import { checkUnplannedRemoval } from "./unplanned_removals.ts";
import { tearDownWithConsent } from "./wipe_consent.ts";
import type { WipeConsent } from "../../resources/cluster/wipe_consent.ts";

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
  /** What allows the wipes that the set causes. */
  readonly consent: WipeConsent | undefined;
}

interface Client extends Pick<Run, "policy" | "caller"> {
  readonly state: State;
}

interface Write {
  readonly verb: "create" | "update";
  readonly wanted: ResourceDraft;
  readonly expectedPhase: Phase;
}

/** How long a change waits for an earlier deletion, which may drain and wipe machines. */
const DELETION_WAIT_MS = 30 * 60_000;
const DELETION_POLL_MS = 100;

/** Creates the writer. It refuses a set that overlaps with a set that is being written. */
export function createWriter(
  options: WriterOptions,
): (
  trial: Pick<Trial, "steps" | "deletions">,
  requester: Requester,
  consent?: WipeConsent,
) => Promise<WriteResult> {
  const claimed = new Set<string>();
  return async ({ steps, deletions }, requester, consent) => {
    const firsts = new Map(steps.toReversed().map((step) => [describeRef(step.ref), step]));
    for (const [key, step] of firsts) {
      if (claimed.has(key) || isStale(options.state.peek(step.ref), step)) {
        return { written: [], failure: problemOf(step.index, changedMeanwhile(step.ref)) };
      }
    }
    for (const key of firsts.keys()) claimed.add(key);
    try {
      return await writeAll({ ...options, ...requester, deleting: deletions, consent }, steps);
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
  const written: Step[] = [];
  let failure: Problem | undefined;
  while (failure === undefined && written.length < steps.length) {
    const batch = batchAt(steps, written.length);
    const results = await Promise.allSettled(await submitBatch(run, batch));
    for (const [at, step] of batch.slice(0, results.length).entries()) {
      const result = results[at];
      if (result?.status !== "rejected" || detailOf(result.reason, "isPartial")) written.push(step);
      if (result?.status !== "rejected") continue;
      if (!(result.reason instanceof CodedError)) throw result.reason;
      failure ??= problemOf(step.index, result.reason);
    }
  }
  const indexes = written.flatMap((step) => [step, ...step.resize?.merged ?? []]).map(({ index }) =>
    index
  );
  return { written: indexes.sort((a, b) => a - b), ...failure && { failure } };
}

/** The next steps that can share a commit, which holds one change of each resource. */
function batchAt(steps: readonly Step[], start: number): Step[] {
  const batch = new Map<string, Step>();
  for (const step of steps.slice(start, start + BATCH_LIMITS.changes)) {
    if (step.commit !== steps[start]?.commit || batch.has(describeRef(step.ref))) break;
    batch.set(describeRef(step.ref), step);
  }
  return [...batch.values()];
}

/**
 * Submits steps in one tick, so that they share a commit, and returns their writes. It stops before
 * a refused step, which may depend on the earlier ones. That step starts the next batch, and only
 * then is its refusal reported.
 */
async function submitBatch(run: Run, batch: readonly Step[]): Promise<Promise<void>[]> {
  const prepared: Step[] = [];
  const writes: Promise<void>[] = [];
  const untilRefused = (error: unknown): void => {
    if (!(error instanceof CodedError)) throw error;
  };
  await Promise.try(async () => {
    for (const step of batch.length > 1 ? batch : []) {
      if (awaitsOwnDeletion(run, step) || step.resize !== undefined) break;
      await prepare(run, step);
      prepared.push(step);
    }
  }).catch(untilRefused);
  await Promise.try(() => {
    for (const step of prepared) {
      writes.push(
        submit(run, step).catch((error) =>
          codeOf(error) === "conflict" ? writeAlone(run, step) : Promise.reject(error)
        ),
      );
    }
  }).catch(untilRefused);
  return writes.length > 0 ? writes : batch.slice(0, 1).map((step) => writeAlone(run, step));
}

function isDeleting({ state }: Run, ref: Ref): boolean {
  return state.peek(ref)?.metadata.phase === "tearingDown";
}

function awaitsOwnDeletion(run: Run, { ref, draft, replaced }: Step): boolean {
  return draft !== undefined && replaced === undefined && isDeleting(run, ref);
}

/** The plan assumed that deletions finish at once, so a refused step waits for them and retries. */
async function writeAlone(run: Run, step: Step): Promise<void> {
  const attempt = () =>
    retryOnConflict(async () => {
      await prepare(run, step);
      const { resize, draft } = step;
      if (resize === undefined || draft === undefined) return await submit(run, step);
      const check = (): void => {
        run.precondition?.();
        run.policy.check("update", step.ref, run.caller, writeOf(run, step, draft).wanted);
      };
      await writeResize(run, resize, { check, write: () => submit(run, step) });
    });
  if (awaitsOwnDeletion(run, step)) await waitForDeletions(run, [step.ref]);
  try {
    await attempt();
  } catch (error) {
    const pending = run.deleting.filter((ref) => isDeleting(run, ref));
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

/** Loads the data that the validation of a step needs, such as a schema. */
async function prepare(run: Run, step: Step): Promise<void> {
  if (run.signal.aborted) throw new CodedError("cancelled", "The caller cancelled the change set");
  if (step.draft === undefined || isDecryptedSecret(step.ref)) return;
  const { verb, wanted } = writeOf(run, step, step.draft);
  await run.policy.prepare?.(verb, wanted, run.caller);
}

/** Checks a step and queues its write in the same tick. A refusal throws synchronously. */
function submit(run: Run, step: Step): Promise<void> {
  const { ref, draft } = step;
  run.precondition?.();
  if (isDecryptedSecret(ref)) return writeSecret(run, step);
  if (draft !== undefined) return submitWrite(run, writeOf(run, step, draft));
  const stored = run.state.peek(ref);
  if (stored === undefined) return Promise.resolve();
  if (isStale(stored, step)) throw changedMeanwhile(ref);
  run.policy.check("teardown", ref, run.caller);
  run.policy.check("destroy", ref, run.caller);
  if (run.consent === undefined) checkUnplannedRemoval(run.state, ref, run.clock);
  return remove(run, ref);
}

function writeOf({ state, types }: Run, step: Step, sent: ResourceDraft): Write {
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
  return { verb, wanted, expectedPhase: isKept ? base.phase : "running" };
}

/** Writes a resource with the authorization, validation, audit and history of a client's write. */
export async function writeAsClient(
  client: Client,
  verb: Write["verb"],
  wanted: ResourceDraft,
  expectedPhase: Phase = "running",
): Promise<void> {
  const pending = client.policy.prepare?.(verb, wanted, client.caller);
  if (pending !== undefined) await pending;
  await submitWrite(client, { verb, wanted, expectedPhase });
}

function submitWrite(
  { state, policy, caller }: Client,
  { verb, wanted, expectedPhase }: Write,
): Promise<void> {
  policy.check(verb, wanted.metadata, caller, wanted);
  const draft = policy.complete?.(wanted, caller) ?? wanted;
  const record = policy.record?.(verb, draft.metadata, caller, draft);
  const write = verb === "create" ? state.create(draft) : state.update(draft, { expectedPhase });
  return write.then(() => record?.());
}

/** Starts a deletion. The engine destroys the resource once its finalizers are removed. */
async function remove(
  { state, policy, caller, signal, consent }: Run,
  ref: Ref,
): Promise<void> {
  const [begun, finished] = (["teardown", "destroy"] as const).map((verb) =>
    policy.record?.(verb, ref, caller)
  );
  const removal = createRemovals(state)(ref);
  const isReady = await (removal?.begin() ??
    tearDownWithConsent(state, ref, consent));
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
