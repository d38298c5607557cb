// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finishes a template sync. A machine that changes its role joins its new set once it has left the
 * old one, and a machine's patch is deleted once that machine has left.
 *
 * It removes no machine, and overwrites nothing that a user has written in the meantime.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { every, lookup, many, one, unread } from "../../lib/cosi/inputs.ts";
import { BlockedError, type PlanMany, wait } from "../../lib/cosi/plan.ts";
import type { Reader } from "../../lib/cosi/reader.ts";
import type { Metadata, Ref, Resource, ResourceType } from "../../lib/cosi/resource.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { draftOf } from "../../lib/cosi/typed.ts";
import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import type { Reason } from "../../lib/base/reason.ts";
import { type Change, Operation } from "../../proto/gen/batuta/preview_pb.ts";
import {
  type DeferredChangeSetSpec_Entry as Entry,
  DeferredChangeSetSpec_EntrySchema as EntrySchema,
} from "../../proto/gen/batuta/template_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { unacknowledgedOf } from "../../resources/risk/risk.ts";
import { changeMessageOf } from "../../resources/templates/change_messages.ts";
import {
  DEFERRED_CHANGES_CONTROLLER,
  DeferredChangeSet,
  MachineReservation,
} from "../../resources/cluster/deferred_changes.ts";
import { keyOf, TEMPLATE_TYPES, typeOf } from "../../resources/templates/existing.ts";
import { deletionOf } from "../../resources/templates/template_change.ts";
import type { Actor, ChangePort } from "../shared/change_port.ts";

/** Only the deletions of sets and nodes wake the controller, and any other is short. */
const POLL_MS = 5_000;

type Presence = "running" | "leaving" | "gone";

/** An entry, and what has become of its resources. */
interface Observed {
  readonly entry: Entry;
  /** The resource that the entry creates. */
  readonly created: Metadata | undefined;
  readonly verdict: "waits" | "due" | "dropped";
  /** The resources that it still waits for. */
  readonly leaving: Entry["after"];
}

async function findMetadata(reader: Reader<ResourceType>, ref: Ref): Promise<Metadata | undefined> {
  return (await reader.find(typeOf(ref), ref.id))?.metadata;
}

/** The nodes of a deleted set are deleted one by one, so they are leaving while they still run. */
async function presenceOf(reader: Reader<ResourceType>, ref: Ref): Promise<Presence> {
  const stored = await findMetadata(reader, ref);
  if (stored === undefined) return "gone";
  const set = stored.type === MachineSetNode.type
    ? (await reader.find(MachineSet, stored.labels[LABEL_MACHINE_SET] ?? ""))?.metadata
    : stored;
  return stored.phase === "running" && set?.phase === "running" ? "running" : "leaving";
}

/** Whether a deletion still has its target, unedited. Its ID may belong to another cluster by now. */
async function canDelete(
  reader: Reader<ResourceType>,
  { change, version }: Entry,
  cluster: string,
): Promise<boolean> {
  const ref = change?.ref;
  if (ref === undefined) return false;
  if (!TEMPLATE_TYPES.some(({ type }) => type === ref.type)) return true;
  const stored = await findMetadata(reader, ref);
  return stored !== undefined && (stored.labels[LABEL_CLUSTER] ?? cluster) === cluster &&
    [0, stored.version].includes(Number(version));
}

/** A disconnected machine that is released is not wiped, so it cannot take another role. */
async function leavesUnwiped(reader: Reader<ResourceType>, { type, id }: Ref): Promise<boolean> {
  if (type !== MachineSetNode.type || !await reader.find(NodeForceDestroyRequest, id)) return false;
  return !(await reader.find(Machine, id))?.spec.connected;
}

async function observe(
  reader: Reader<ResourceType>,
  entry: Entry,
  cluster: string,
): Promise<Observed> {
  const { change, after } = entry;
  const created = change?.operation === Operation.CREATE
    ? RawResource.fromWire(change.resource).metadata
    : undefined;
  const presences = await Promise.all(after.map((ref) => presenceOf(reader, ref)));
  const leaving = after.filter((_, index) => presences[index] === "leaving");
  // A resource that runs again was kept by a canceled removal, or was created by somebody else.
  const isDropped = created === undefined
    ? presences.includes("running") || !await canDelete(reader, entry, cluster)
    : await presenceOf(reader, created) === "running" || await leavesUnwiped(reader, created);
  const verdict = isDropped ? "dropped" : leaving.length > 0 ? "waits" : "due";
  return { entry, created, verdict, leaving };
}

function describeWait(waiting: readonly Observed[]): Reason | undefined {
  const { created, leaving: [blocker] = [] } =
    waiting.find(({ created }) => created?.type === MachineSetNode.type) ?? waiting[0] ?? {};
  if (blocker === undefined) return undefined;
  const next = created?.type === MachineSetNode.type
    ? `adds machine ${created.id} to set ${created.labels[LABEL_MACHINE_SET]}`
    : "continues";
  return ClusterReason.SyncWaitsForDeletion(
    next,
    `${typeOf(blocker).display.displayType} ${blocker.id}`,
  );
}

/** One change set: the due changes that have waited for the same resources, and the list of the rest. */
interface Step {
  readonly after: ReadonlySet<string>;
  readonly changes: readonly Change[];
}

/** The action lists the steps that could come next. They would not wait for each other either. */
function planDeferredChanges(
  { metadata, spec }: Resource<typeof DeferredChangeSet>,
  { cluster, observed }: {
    readonly cluster: Resource<typeof Cluster> | undefined;
    readonly observed: readonly Observed[];
  },
): PlanMany<typeof MachineReservation, readonly Step[]> {
  if (cluster === undefined) return wait(ClusterReason.ParentNotFound("cluster", metadata.id));
  if (cluster.metadata.phase !== "running") {
    return wait(ClusterReason.ParentBeingDeleted("cluster"));
  }
  const outputs = new Map(observed.flatMap(({ created, verdict }) => {
    if (created?.type !== MachineSetNode.type || verdict === "dropped") return [];
    const spec = { machineSet: created.labels[LABEL_MACHINE_SET] ?? "" };
    return [[created.id, { spec, labels: { [LABEL_CLUSTER]: metadata.id } }] as const];
  }));
  const waiting = observed.filter(({ verdict }) => verdict === "waits");
  const reason = describeWait(waiting);
  const write = { kind: "write", outputs, retryAfterMs: POLL_MS } as const;
  if (reason !== undefined && waiting.length === observed.length) {
    return { ...write, waiting: reason };
  }
  const stepOf = (due: readonly Observed[]): Step => {
    const entries = observed.filter((each) => each.verdict !== "dropped" && !due.includes(each))
      .map(({ entry, leaving, verdict }) =>
        verdict === "due" ? entry : create(EntrySchema, { ...entry, after: leaving })
      );
    const resource = draftOf(DeferredChangeSet, metadata, { spec: { ...spec, entries } });
    const rest = entries.length > 0 ? { verb: "update" as const, resource } : deletionOf(metadata);
    return {
      after: new Set(due[0]?.entry.after.map(keyOf)),
      changes: [...due.flatMap(({ entry }) => entry.change ?? []), changeMessageOf(rest)],
    };
  };
  const due = observed.filter(({ verdict }) => verdict === "due");
  if (due.length === 0 || due.length + waiting.length < observed.length) {
    return { ...write, action: [stepOf([])] };
  }
  const groups = Map.groupBy(due, ({ entry }) => entry.after.map(keyOf).sort().join());
  const steps = [...groups.values()].map(stepOf);
  return { ...write, action: steps.sort((a, b) => a.after.size - b.after.size) };
}

/** Returns why the changes are refused, if they are. */
async function tryStep(
  port: Pick<ChangePort, "apply">,
  { changes }: Step,
  actor: Actor,
): Promise<string | undefined> {
  try {
    const { plan, failure } = await port.apply(changes, actor);
    const hasRisks = unacknowledgedOf(plan?.preview).length > 0;
    const refusal = plan?.preview?.problems[0] ?? (hasRisks ? failure : undefined);
    if (refusal === undefined && failure) throw new CodedError("aborted", failure.text);
    return refusal?.text;
  } catch (error) {
    if (codeOf(error) !== "permissionDenied") throw error;
    return formatError(error);
  }
}

export function deferredChangesController(
  { changes }: { readonly changes: Pick<ChangePort, "apply"> },
): Controller {
  return defineController({
    name: DEFERRED_CHANGES_CONTROLLER,
    primary: DeferredChangeSet,
    inputs: {
      cluster: one(Cluster),
      nodes: many(MachineSetNode, LABEL_CLUSTER),
      sets: many(MachineSet, LABEL_CLUSTER),
      releases: unread(every(NodeForceDestroyRequest)),
      others: lookup(Machine, ...TEMPLATE_TYPES),
    },
    outputs: MachineReservation,
    gather: async ({ metadata, spec }, reader) => ({
      observed: await Promise.all(spec.entries.map((entry) => observe(reader, entry, metadata.id))),
    }),
    plan: planDeferredChanges,
    act: async ({ spec }, steps, { signal }) => {
      const actor = { account: spec.runAs, purpose: "template sync", signal };
      const refused = new Map<Step, string>();
      for (const step of steps) {
        // A change that has waited for more may rely on the refused one, as a node does on its set.
        if (refused.keys().some(({ after }) => after.size > 0 && after.isSubsetOf(step.after))) {
          continue;
        }
        const refusal = await tryStep(changes, step, actor);
        // The written list causes the next reconcile.
        if (refusal === undefined) return;
        refused.set(step, refusal);
      }
      throw new BlockedError(ClusterReason.SyncRefused([...refused.values()][0] ?? ""));
    },
  });
}
