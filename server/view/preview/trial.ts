// SPDX-License-Identifier: AGPL-3.0-or-later

/** Authorizes and validates a list of changes on an overlay of the state. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { MAX_CHANGES } from "../../../controllers/shared/change_port.ts";
import type { Ref, Resource } from "../../../lib/cosi/resource.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import { type Change, Operation } from "../../../proto/gen/batuta/preview_pb.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import type { CallContext } from "../../../lib/rpc/grpc/service.ts";
import { describeRef } from "../../../lib/cosi/state/rules.ts";
import { inWriteOrder } from "../../../resources/templates/write_order.ts";
import { createDryRun, type DryRun, type DryRunOptions } from "../../api/dry_run.ts";
import { createFilteredView, readRef } from "../filtered_view.ts";
import type { AcceptedChange, PreviewContext } from "./context.ts";
import type { MachineSet } from "../../../resources/cluster/machine_set.ts";

/** The caller whose permissions apply, and the signal that cancels the work. */
export interface Requester {
  readonly caller: Caller;
  readonly signal: AbortSignal;
  /** Runs right before each write, and throws to prevent it. */
  readonly precondition?: () => void;
  /** A client only shows the plan, so the lock of an adoption is a warning in it. */
  readonly isDryRun?: boolean;
  /** The client will let the rollouts of the changes pass the maintenance windows. */
  readonly isUrgent?: boolean;
  /** The workloads whose downtime the client will accept for those rollouts. */
  readonly acceptedWorkloads?: readonly string[];
  /** See `server/changes/withheld_configs.ts`. */
  readonly hidesSecrets?: boolean;
}

/** A decoded change. */
export type DecodedChange =
  | { readonly verb: "delete"; readonly ref: Ref; readonly draft: undefined }
  | {
    readonly verb: "apply" | "create" | "update";
    readonly ref: Ref;
    readonly draft: ResourceDraft;
  };

type NumberedChange = DecodedChange & { readonly index: number };

/** An accepted change that needs a write. */
export interface Step extends AcceptedChange {
  /** The content to write; `undefined` for a deletion. */
  readonly draft: ResourceDraft | undefined;
  /** The resource that the change replaces, after the earlier changes. */
  readonly replaced: RawResource | undefined;
  /** Steps with the same number should share a commit. */
  readonly commit: number;
  /** Set if the step changes the size of a set with a class; see `server/changes/resizes.ts`. */
  readonly resize?: PlannedResize;
}

/** The MachineSetNodes that are written together with the size of their set. */
export interface PlannedResize {
  readonly set: Resource<typeof MachineSet>;
  readonly leaving: readonly string[];
  readonly returning: readonly string[];
  /** The changes that the step stands for: deletions of its nodes, and earlier updates of the set. */
  readonly merged: readonly AcceptedChange[];
  readonly unnamedSurplus: number;
}

/** The result of validating changes. */
export interface Trial extends Pick<DryRun, "lockedClusters"> {
  readonly context: PreviewContext;
  /** In the order in which they must be written. */
  readonly steps: readonly Step[];
  /** The targets of the accepted deletions. */
  readonly deletions: readonly Ref[];
  readonly refusals: readonly { readonly change: number; readonly error: CodedError }[];
  readonly outcomes: string[];
  readonly versions: readonly { readonly ref?: Ref; readonly version: number }[];
}

/** The most problems that are reported. */
export const MAX_PROBLEMS = 100;
/** The time limit of a request, and the time that every 100 changes add to it, in ms. */
const [LONGEST_MS, MS_PER_100_CHANGES] = [30_000, 10_000];

/** The requester of a gRPC call. */
export function requesterOf(call: CallContext): Requester {
  return { caller: call, signal: call.signal };
}

/** Runs one change in a dry run, and returns its outcome. */
export function tryChange(dryRun: DryRun, change: DecodedChange): string | Promise<string> {
  return change.verb === "delete" ? dryRun.delete(change.ref) : dryRun[change.verb](change.draft);
}

/**
 * Sorts the changes into their write order, and validates each as if the earlier ones were written.
 * An invalid change is tried again after each later commit, because it may depend on one.
 */
export async function tryChanges(
  options: DryRunOptions & { readonly passesAdoptionLocks?: boolean },
  changes: readonly Change[],
  { caller, signal, isUrgent = false, acceptedWorkloads = [] }: Requester,
  run = tryChange,
): Promise<Trial> {
  if (changes.length > MAX_CHANGES) {
    throw new CodedError(
      "invalidArgument",
      `Cannot preview ${changes.length} changes: the limit is ${MAX_CHANGES} resource changes per preview`,
    );
  }
  const { authorizer, state, clock } = options;
  const dryRun = createDryRun(options, caller, options);
  const filteredView = createFilteredView(authorizer, state, caller);
  const nowMs = clock.nowMs();
  const limitMs = LONGEST_MS + Math.floor(changes.length / 100) * MS_PER_100_CHANGES;
  const pause = async (): Promise<void> => {
    await longLoops.pause();
    if (signal.aborted) throw new CodedError("cancelled", "The caller cancelled the preview");
    if (clock.nowMs() - nowMs < limitMs) return;
    throw new CodedError(
      "resourceExhausted",
      `Cannot preview within ${
        limitMs / 1000
      } s: make fewer changes at once (computing their effects timed out)`,
    );
  };
  const [steps, deletions]: [Step[], Ref[]] = [[], []];
  const errors = new Map<number, CodedError>();
  const outcomes = changes.map(() => "refused");
  const versions: { ref?: Ref; version: number }[] = changes.map(() => ({ version: 0 }));
  const check = async (index: number, work: () => void | Promise<void>): Promise<void> => {
    await pause();
    try {
      await work();
      errors.delete(index);
    } catch (error) {
      if (!(error instanceof CodedError)) throw error;
      errors.set(index, error);
    }
  };
  const decoded: NumberedChange[] = [];
  for (const [index, change] of changes.entries()) {
    await check(index, () => void decoded.push({ ...decodeChange(change), index }));
  }
  const invalid = new Map<string, NumberedChange>();
  const attempt = async (change: NumberedChange, commit: number): Promise<void> => {
    const { index, ref, draft } = change;
    await check(index, async () => {
      const stored = filteredView.look(ref);
      versions[index] = { ref, version: typeof stored === "string" ? 0 : stored.metadata.version };
      const replaced = dryRun.overlay.peek(draft?.metadata ?? ref);
      outcomes[index] = await run(dryRun, change);
      if (draft === undefined) deletions.push(ref);
      if (outcomes[index] === "unchanged") return;
      steps.push({ index, ref, draft: draft && dryRun.withAccounts(draft), replaced, commit });
    });
    if (errors.get(index)?.code === "invalidArgument") invalid.set(describeRef(ref), change);
    else invalid.delete(describeRef(ref));
  };
  for (const [commit, group] of inWriteOrder(decoded, (ref) => state.peek(ref)).entries()) {
    let accepted = steps.length;
    for (const change of group) await attempt(change, commit);
    while (steps.length > accepted) {
      accepted = steps.length;
      for (const change of [...invalid.values()]) await attempt(change, commit);
    }
  }
  const refusals = [...errors].sort(([a], [b]) => a - b).slice(0, MAX_PROBLEMS)
    .map(([change, error]) => ({ change, error }));
  const context = {
    before: state,
    after: dryRun.overlay,
    made: steps,
    filteredView,
    nowMs,
    isUrgent,
    acceptedWorkloads,
    pause,
  };
  return {
    context,
    steps,
    deletions,
    refusals,
    outcomes,
    versions,
    lockedClusters: dryRun.lockedClusters,
  };
}

const WRITES = new Map(
  [[Operation.APPLY, "apply"], [Operation.CREATE, "create"], [Operation.UPDATE, "update"]] as const,
);

/** Throws `invalidArgument` for a malformed change. */
export function decodeChange(change: Change): DecodedChange {
  if (change.operation === Operation.DELETE) {
    if (change.ref === undefined) {
      throw new CodedError(
        "invalidArgument",
        'Cannot preview a deletion: the change names no resource in "ref"',
      );
    }
    return { verb: "delete", ref: readRef(change.ref), draft: undefined };
  }
  const verb = WRITES.get(change.operation);
  if (verb === undefined) {
    throw new CodedError(
      "invalidArgument",
      `Cannot preview: there is no operation ${change.operation} (invalid "operation" field in a resource change)`,
    );
  }
  const { metadata, protoSpec, yamlSpec } = RawResource.fromWire(change.resource);
  return { verb, ref: readRef(metadata), draft: { metadata, protoSpec, yamlSpec } };
}
