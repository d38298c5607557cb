// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes the preview of a plan: asks the server for its effects, detects conflicting edits, and
 * decides which confirmation is required.
 *
 * @module
 */

import { toBinary } from "@bufbuild/protobuf";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import {
  type Action,
  type Effect,
  Operation,
  PreviewService,
  Reboot,
  type Version,
} from "../../../proto/gen/batuta/preview_pb.ts";
import { type Risk, RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { ResourceSchema } from "../../../proto/gen/cosi/resource_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { RiskAcknowledgement, unacknowledgedOf } from "../../../resources/risk/risk.ts";
import type { Api } from "../connection/api.ts";
import { contentOf, findSecretPlaceholders, toWire } from "./documents.ts";
import { mergeEdits } from "./merge.ts";
import type { Plan } from "./proposal.ts";
import { creation, isWrite, type Step, titleOf, update, type Write } from "./steps.ts";
import type { InstallDisk } from "../../../proto/gen/batuta/disk_pb.ts";

/** An edit of a field, or a deletion of a resource, that another user has changed meanwhile. */
export interface WriteConflict {
  readonly write: Write;
  readonly theirs: Resource<ResourceType>;
}

/** The data that the preview dialog shows before a change. */
export interface PreviewResult {
  readonly plan: Plan;
  readonly problems: readonly string[];
  readonly clashes: readonly WriteConflict[];
  readonly effects: readonly Effect[];
  readonly actions: readonly Action[];
  /** Without the refused ones that are among the problems. */
  readonly risks: readonly Risk[];
  /** By machine. */
  readonly installDisks?: Readonly<Record<string, InstallDisk>>;
  readonly isComplete: boolean;
}

/** Indexed by the protobuf enum value. */
const WEIGHTS = [undefined, "restart", "reboot", "dataLoss"] as const;
const TYPED_FROM = 20;

/** Converts writes to the request format of the preview service. */
export function changesOf(writes: readonly Write[]) {
  return writes.map(({ type, id, before, after }) =>
    after === undefined
      ? {
        operation: Operation.DELETE,
        ref: { namespace: before?.metadata.namespace ?? "", type: type.type, id },
      }
      : {
        operation: before ? Operation.APPLY : Operation.CREATE,
        resource: toBinary(ResourceSchema, toWire(type, after)),
      }
  );
}

/**
 * Whether to check a write for conflicts. Bulk deletions are not checked: their targets, such as
 * machine links, change by themselves.
 */
function isGuarded({ independent }: Plan, { after }: Write): boolean {
  return after !== undefined || !independent;
}

function editableOf({ metadata: { labels, annotations }, spec }: Resource<ResourceType>) {
  return { labels, annotations, spec };
}

/** Moves the edited fields of a plan onto the present version of each resource. */
async function rebase(api: Api, plan: Plan, versions: readonly Version[]) {
  const problems: string[] = [];
  const clashes: WriteConflict[] = [];
  const merged = new Map<Step, Write>();
  for (const [at, write] of plan.steps.filter(isWrite).entries()) {
    const { type, id, before, after } = write;
    if (!before || !isGuarded(plan, write) || versions[at]?.version === before.metadata.version) {
      continue;
    }
    const theirs = await api.find(type, id);
    if (theirs === undefined) {
      if (after) problems.push(`${type.display.displayType} ${id} was deleted by another user`);
      continue;
    }
    // Compare contents, because a finalizer change also increases the version.
    if (contentOf(theirs) === contentOf(before)) continue;
    const edits = after && mergeEdits(editableOf(before), editableOf(after), editableOf(theirs));
    if (edits) merged.set(write, { ...write, ...update(type, theirs, edits.value) });
    if (!edits || edits.conflicts.length > 0) clashes.push({ write, theirs });
  }
  const steps = plan.steps.map((step) => merged.get(step) ?? step);
  return { plan: merged.size > 0 ? { ...plan, steps } : plan, problems, clashes };
}

/**
 * Asks the server to validate the plan's writes and to predict their effects. The plan of the result
 * keeps what other users have changed in fields that the given plan does not change.
 */
export async function computePreview(api: Api, proposed: Plan): Promise<PreviewResult> {
  const ask = ({ steps }: Plan) =>
    api.client(PreviewService).preview({ changes: changesOf(steps.filter(isWrite)) });
  const writes = proposed.steps.filter(isWrite);
  const own = [...proposed.problems ?? [], ...writes.flatMap(findSecretPlaceholders)];
  const first = writes.length === 0 ? proposed.preview : await ask(proposed);
  if (first === undefined) {
    const nothing = { clashes: [], effects: [], actions: [], risks: [] };
    return { plan: proposed, problems: own, ...nothing, isComplete: true };
  }
  const { plan, clashes, problems: deleted } = own.length + first.problems.length > 0
    ? { plan: proposed, clashes: [], problems: [] }
    : await rebase(api, proposed, first.versions);
  const reply = plan === proposed ? first : await ask(plan);
  const problems = [...own, ...reply.problems.map(({ text }) => text), ...deleted];
  const { effects, actions, installDisks, complete: isComplete } = reply;
  const risks = [
    ...new Map([...plan.risks ?? [], ...reply.risks].map((risk) => [risk.id, risk])).values(),
  ]
    .filter(({ verdict, isExisting }) => isExisting || verdict !== RiskVerdict.REFUSED);
  return {
    plan,
    problems: [...new Set(problems)],
    clashes,
    effects,
    actions,
    risks,
    installDisks,
    isComplete,
  };
}

/**
 * Adds the steps that acknowledge the risks. They follow writes, because the cluster may be new, and
 * precede calls, which refuse a risk without an acknowledgement.
 */
export function withAcknowledgements(forecast: PreviewResult): PreviewResult {
  const { plan } = forecast;
  const added = unacknowledgedOf(forecast).map(({ id, cluster }) =>
    creation(RiskAcknowledgement, id, { labels: { [LABEL_CLUSTER]: cluster } })
  );
  const steps = plan.preview ? [...added, ...plan.steps] : [...plan.steps, ...added];
  return { ...forecast, plan: { ...plan, steps } };
}

/** The machines that lose data. */
export function wipedBy(actions: readonly Action[]): Set<string> {
  return new Set(
    actions.flatMap(({ weight, machines }) => WEIGHTS[weight] === "dataLoss" ? machines : []),
  );
}

/** Returns the most severe impact of the change. */
export function weightOf({ plan, actions, effects }: PreviewResult): Plan["weight"] {
  const reboots = effects.some(({ reboot }) => reboot === Reboot.YES) ? "reboot" : undefined;
  const all = [plan.weight, reboots, ...actions.map(({ weight }) => WEIGHTS[weight])];
  return WEIGHTS.findLast((weight) => all.includes(weight));
}

/**
 * Returns the words to type for confirmation: a name for data loss, the count for large changes.
 */
export function wordsToType(forecast: PreviewResult): string[] {
  const { plan, actions, effects } = forecast;
  const hit = Math.max(
    plan.count ?? plan.steps.length,
    effects.reduce((sum, { count }) => sum + count, 0),
    ...actions.map(({ count }) => count),
  );
  const name = plan.name || actions.find(({ weight }) => WEIGHTS[weight] === "dataLoss")?.ref?.id ||
    plan.steps.find(isWrite)?.id || "yes";
  return [
    ...weightOf(forecast) === "dataLoss" ? [name] : [],
    ...hit >= TYPED_FROM ? [String(hit)] : [],
  ];
}

/** Whether the user's confirmation of `shown` is still valid for `fresh`. */
export function isSamePreview(shown: PreviewResult, fresh: PreviewResult): boolean {
  // A preview that timed out is cut off at a different point each time.
  const isComplete = shown.isComplete && fresh.isComplete;
  const gist = (one: PreviewResult): string =>
    JSON.stringify([
      one.plan.steps.map((
        step,
      ) => [
        titleOf(step),
        isWrite(step) && isGuarded(one.plan, step) && step.before && contentOf(step.before),
      ]),
      one.clashes.map(({ theirs }) => contentOf(theirs)),
      one.plan.basis ?? one.plan.notes,
      one.plan.command,
      one.problems,
      unacknowledgedOf(one).map(({ id }) => id),
      Object.entries(one.installDisks ?? {}).map((
        [machine, { id, content }],
      ) => [machine, id, content]),
      weightOf(one),
      [...wipedBy(one.actions)].sort(),
      isComplete && one.effects.map(({ count, diff }) => [count, diff]),
      isComplete &&
      one.actions.map(({ ref, weight, count, isWarning }) => [ref?.id, weight, count, isWarning]),
    ]);
  return gist(shown) === gist(fresh);
}
