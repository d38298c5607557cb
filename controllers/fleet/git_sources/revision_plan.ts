// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans all that a source does until the server matches a revision.
 *
 * One sync writes only a part of that: it holds some clusters back, and leaves versions and patches
 * to a staged upgrade. The plan has those changes too, and says what they wait for.
 *
 * @module
 */

import { create, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import {
  type ChangePlan,
  ChangePlanSchema,
  PlannedResourceSchema,
} from "../../../proto/gen/batuta/change_set_pb.ts";
import type { GitSourceStatusSpec } from "../../../proto/gen/batuta/git_source_pb.ts";
import {
  ActionSchema,
  PreviewReplySchema,
  ProblemSchema,
  Weight,
} from "../../../proto/gen/batuta/preview_pb.ts";
import type { StagedUpgradeSpec } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterTemplateRecord } from "../../../resources/cluster/handover.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { describeVersions } from "../../../resources/staged_upgrades/summary.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import { keyOf } from "../../../resources/templates/existing.ts";
import type { TemplateChange } from "../../../resources/templates/template_change.ts";
import type { Decompress } from "../../../resources/yaml_spec.ts";
import { type Actor, type ChangePort, MAX_CHANGES } from "../../shared/change_port.ts";
import { createPathFinder } from "../staged_upgrades/plan.ts";
import { describeWaves, predictStagedUpgrade } from "./cluster_order.ts";
import { type Difference, findDifferences, type StoredResources } from "./differences.ts";
import { describeManaged, type FileError, refOfManaged } from "./ownership.ts";
import type { Review } from "./review.ts";
import type { SyncFacts } from "./sync_plan.ts";
import type { DryRun, DryRunResult } from "./sync_requests.ts";
import { SourceUpgrades } from "./upgrades.ts";

interface Ports {
  readonly state: StoredResources;
  readonly decompress: Decompress;
  readonly changes: ChangePort;
}

type Note = Extract<MessageInitShape<typeof ActionSchema>, { $typeName?: undefined }>;

/** The gRPC status code INVALID_ARGUMENT. */
const INVALID = 3;

function located({ file = "", line = 0, message }: Partial<FileError>): string {
  return `${file}${line > 0 ? `:${line}` : ""}${file && ": "}${message}`;
}

function listErrors({ hold }: Difference): string[] {
  return hold?.errors?.map(located) ?? [];
}

function warning(text: string, about?: Difference): Note {
  return { text, isWarning: true, ...about && { ref: refOfManaged(about) } };
}

/** What the server's plan cannot see in the changes of one cluster or resource. */
function notesOf(difference: Difference): Note[] {
  const { type, hold, isRemoved, doubt, waitsFor, deferred = [] } = difference;
  const name = type === Cluster.type ? "the cluster" : describeManaged(difference);
  const approval = hold?.confirmation ? "an Admin approves the loss" : "its risks are approved";
  const texts = [
    hold && (hold.confirmation || hold.risks?.length) &&
    `The sync changes nothing of ${name} until ${approval}.`,
    waitsFor && `Some changes wait for the deletion of ${describeManaged(waitsFor)}.`,
  ];
  return [
    ...isRemoved && (type === Cluster.type || doubt)
      ? [{
        ref: refOfManaged(difference),
        text: `Deletes ${name}${doubt ? `, although ${doubt}` : ""}.`,
        weight: Weight.DATA_LOSS,
      }]
      : [],
    ...deferred.filter(({ verb, resource }) =>
      verb === "create" && resource.metadata.type === MachineSetNode.type
    )
      .map(({ resource: { metadata: { id, labels } } }) => ({
        ref: refOfManaged(difference),
        text: `Installs 1 machine in ${labels[LABEL_MACHINE_SET]} after its wipe.`,
        weight: Weight.REBOOTS,
        ...{ machines: [id], count: 1 },
      })),
    ...texts.flatMap((text) => text ? warning(text, difference) : []),
    ...hold && !hold.confirmation && !hold.risks?.length
      ? [warning(`The sync waits: ${hold.reason.message}.`)]
      : [],
  ];
}

/** A staged upgrade reaches versions in steps that one write could not. Returns the first step. */
function firstStepOf({ state }: Ports, change: TemplateChange): [TemplateChange, Note] | undefined {
  const { metadata: { id }, protoSpec } = change.resource;
  const stored = peekResource(state, Cluster, id)?.spec;
  const wanted = fromBinary(Cluster.schema, protoSpec);
  const path = stored &&
    createPathFinder(listResources(state, OfferedTalosVersion), wanted)(stored);
  if (path === undefined || "code" in path || path[0] === undefined || path.length < 2) return;
  const steps = path.map((step, at) => describeVersions(step, path[at - 1] ?? stored));
  const { talosVersion, kubernetesVersion } = path[0];
  const spec = toBinary(Cluster.schema, { ...wanted, talosVersion, kubernetesVersion });
  const text = `The upgrade has several steps, and the plan shows the first: ${steps.join("; ")}.`;
  return [
    { ...change, resource: { ...change.resource, protoSpec: spec } },
    { ref: refOf(Cluster, id), text, isWarning: true },
  ];
}

async function planChanges(
  ports: Ports,
  changes: readonly TemplateChange[],
  staged: ReadonlySet<string>,
  actor: Actor,
): Promise<[ChangePlan, Note[]]> {
  if (changes.length === 0) return [create(ChangePlanSchema, { preview: { complete: true } }), []];
  const plan = await ports.changes.plan(changes.map(changeMessageOf), actor);
  const steps = changes.map((change, at) =>
    plan.resources[at]?.outcome === "refused" && staged.has(keyOf(change.resource.metadata))
      ? firstStepOf(ports, change)
      : undefined
  );
  if (!steps.some(Boolean)) return [plan, []];
  const stepped = changes.map((change, at) => steps[at]?.[0] ?? change);
  const notes = steps.flatMap((step) => step ? [step[1]] : []);
  return [await ports.changes.plan(stepped.map(changeMessageOf), actor), notes];
}

/** When each cluster changes. */
function describeTiming(
  { state }: Ports,
  { preview }: ChangePlan,
  { differences }: Review,
  upgrade: StagedUpgradeSpec | undefined,
  staged: ReadonlySet<string>,
): Note[] {
  const { actions = [] } = preview ?? {};
  const open = differences.filter(({ type, hold }) => type === Cluster.type && !hold);
  const atOnce = open.filter((each) =>
    each.changes.length > 0 && state.peek(refOfManaged(each)) !== undefined &&
    actions.some(({ ref, weight }) => ref && keyOf(ref) === keyOf(each) && weight > Weight.NOTHING)
  ).map(({ id }) => id);
  const later = open.filter((each) =>
    !preview?.problems[0] && staged.has(keyOf(each)) &&
    !upgrade?.clusters.some(({ name }) => name === each.id)
  );
  const rest = staged.size > 0 ? "Apart from their versions, these" : "These";
  return [
    ...atOnce.length > 1
      ? [{ text: `${rest} clusters change at the same time: ${listedNames(atOnce, 10)}.` }]
      : [],
    ...upgrade?.clusters.filter(({ wave }) => wave < 0).map(({ name, message }) => ({
      ...warning(`The staged upgrade leaves the cluster out: ${message}.`),
      ref: refOf(Cluster, name),
    })) ?? [],
    ...later.map((each) => warning("The new versions wait for another staged upgrade.", each)),
  ];
}

function withNotes(
  plan: ChangePlan,
  notes: readonly Note[],
  errors: readonly string[],
): ChangePlan {
  const preview = plan.preview ?? create(PreviewReplySchema, { complete: true });
  const own = new Map(notes.map((note) => [`${note.ref?.id} ${note.text}`, note])).values();
  return {
    ...plan,
    preview: {
      ...preview,
      actions: [...own.map((note) => create(ActionSchema, note)), ...preview.actions]
        .sort((a, b) => b.weight - a.weight),
      problems: [
        ...new Set(errors).values().map((text) => create(ProblemSchema, { code: INVALID, text })),
        ...preview.problems,
      ],
    },
  };
}

/** Plans the revision that a dry run of the sync has observed. */
export async function planRevision(
  ports: Ports,
  { metadata: { id: name }, spec }: DryRun["source"],
  { definitions, doubts, review, upgrade: delegated, nowMs }: SyncFacts,
  status: GitSourceStatusSpec,
  actor: Actor,
): Promise<Pick<DryRunResult, "plan" | "order">> {
  const { state } = ports;
  const refusal = (errors: readonly string[]) => (
    { plan: withNotes(create(ChangePlanSchema), [], errors), order: [] }
  );
  if (review === undefined || definitions === undefined) {
    return refusal(status.errors.length > 0 ? status.errors.map(located) : [status.message]);
  }
  const refused = new Set(review.differences.filter((each) => listErrors(each).length).map(keyOf));
  const kept = new SourceUpgrades(state, { name, spec, nowMs }, definitions).definitions;
  const staged = new Set(definitions.filter((each, at) => each !== kept[at]).map(keyOf));
  const differences = (await findDifferences(ports, name, definitions, doubts))
    .filter((each) => !refused.has(keyOf(each)));
  const changes = differences.flatMap((each) => each.changes)
    .filter(({ resource }) => resource.metadata.type !== ClusterTemplateRecord.type);
  if (changes.length > MAX_CHANGES) {
    return refusal([`it needs ${changes.length} changes, more than the limit of ${MAX_CHANGES}`]);
  }
  const [plan, steps] = await planChanges(ports, changes, staged, actor);
  for (
    const { verb, resource: { metadata } } of differences.flatMap((each) => each.deferred ?? [])
  ) {
    const [ref, outcome] = [
      refOf(metadata, metadata.id),
      verb === "delete" ? "deleted" : "created",
    ];
    plan.resources.push(create(PlannedResourceSchema, { ref, outcome }));
  }
  for (const problem of plan.preview?.problems ?? []) {
    problem.text = located({ ...changes[problem.change]?.source, message: problem.text });
  }
  // The versions that a staged upgrade refuses are among the problems already.
  const errors = review.differences.filter((each) =>
    !each.isGenerated || !plan.preview?.problems[0]
  )
    .flatMap(listErrors);
  let upgrade: StagedUpgradeSpec | undefined;
  try {
    upgrade = predictStagedUpgrade(review.differences, { ...ports, spec, nowMs });
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    errors.push(formatError(error));
  }
  const isUnasked = spec.allowDestructive && review.differences.every(({ hold }) => !hold) &&
    plan.preview?.actions.some(({ weight }) => weight === Weight.DATA_LOSS);
  const notes = [
    ...review.differences.filter((each) => !refused.has(keyOf(each))).flatMap(notesOf),
    ...isUnasked
      ? [warning("The source allows deletions, so it asks nobody before this loss.")]
      : [],
    ...upgrade?.waves.length ? [{ text: describeWaves(upgrade, spec) }] : [],
    ...describeTiming(ports, plan, review, upgrade, staged),
    ...steps,
    ...delegated?.reason && !delegated.differences[0] && changes.length > 0
      ? [warning(`The source reports: ${delegated.reason.message}.`)]
      : [],
    ...status.ignored.map((each) => warning(`Ignores ${located(each)}`)),
  ];
  const order = upgrade?.clusters.flatMap(({ name, wave }) => wave < 0 ? [] : name) ?? [];
  return { plan: withNotes(plan, notes, errors), order };
}
