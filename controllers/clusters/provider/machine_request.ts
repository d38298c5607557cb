// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps the number of MachineRequests that a MachineRequestSet asks for.
 *
 * A request whose machine is in a cluster is never removed here. Of the others, failed requests are
 * removed first, then requests without a machine, newest first. Names are never reused, because a
 * name is part of a join token and may remain on an abandoned machine.
 *
 * @module
 */

import { create, equals } from "@bufbuild/protobuf";
import { createHash } from "node:crypto";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  every,
  type FactsOf,
  lookup,
  many,
  named,
  quiet,
  type ReaderOf,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Desired, PlanMany } from "../../../lib/cosi/plan.ts";
import { instantMs, type Metadata, type Resource } from "../../../lib/cosi/resource.ts";
import { MachineRequestStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_JOIN_TRANSPORT,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_RELEASED,
  LABEL_REQUEST_IN_USE,
} from "../../../resources/labels.ts";
import { ProviderJoinConfig, providerOriginOf } from "../../../resources/link/join_config.ts";
import { InfraMachineRegistration } from "../../../resources/provider/infra_machine.ts";
import {
  MachineRequest,
  MachineRequestSet,
  MachineRequestStatus,
} from "../../../resources/provider/machine_request.ts";
import { ProviderReason } from "../../../resources/reasons/provider.ts";
import { membershipLabels } from "../../machines/inventory/provider_labels.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineRestoreCheck, RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { joinsInPlaintext } from "../../../resources/link/join_transport.ts";

type RequestSet = Resource<typeof MachineRequestSet>;

const INPUTS = {
  requests: quiet(many(MachineRequest, LABEL_MACHINE_REQUEST_SET)),
  statuses: quiet(many(MachineRequestStatus, LABEL_MACHINE_REQUEST_SET)),
  machines: many(InfraMachineRegistration, LABEL_MACHINE_REQUEST_SET),
  restores: every(RestoreCheck),
  unconfirmed: unread(every(MachineRestoreCheck)),
  nodes: lookup(MachineSetNode, ClusterMachine),
  secret: named(ProviderJoinConfig, ({ spec }: RequestSet) => spec.providerId),
  secrets: unread(every(ProviderJoinConfig)),
};

/** Ordered from the first to be removed to the last. */
const PROGRESS_ORDER = [
  "failed",
  "pending",
  "made",
  "released",
  "joined",
  "leaving",
  "used",
] as const;

interface RequestProgress {
  readonly request: Resource<typeof MachineRequest>;
  readonly progress: (typeof PROGRESS_ORDER)[number];
  /** Its machine may run in a cluster, although the restored state does not say so. */
  readonly isUnconfirmed: boolean;
}

interface RequestsFacts extends FactsOf<typeof INPUTS> {
  readonly running: readonly RequestProgress[];
  /** Members without a request, which a restored server has taken back. They count for the size. */
  readonly unrequested: number;
  readonly salt: string;
  /** A machine has just begun to leave, so the desired count may be about to decrease. */
  readonly isSettling: boolean;
}

const SETTLE_MS = 3_000;

export function machineRequestController(
  { newUuid, clock }: { readonly clock: Pick<Clock, "nowMs">; readonly newUuid: () => string },
): Controller {
  return defineController({
    name: "provider.MachineRequestController",
    primary: MachineRequestSet,
    inputs: INPUTS,
    outputs: MachineRequest,
    primaryLabel: LABEL_MACHINE_REQUEST_SET,
    gather: async (_set, reader, { inputs }) => ({
      running: await gatherProgress(inputs, reader),
      unrequested: await countUnrequested(inputs, reader),
      salt: newUuid(),
      isSettling: inputs.machines.some(({ metadata: { labels, updated } }) =>
        (LABEL_RELEASED in labels || labels[LABEL_REQUEST_IN_USE] === "leaving") &&
        Math.abs(clock.nowMs() - Number(updated?.seconds ?? 0n) * 1000) < SETTLE_MS
      ),
    }),
    plan: (set, facts) => keepUnconfirmed(planMachineRequests(set, facts), facts.running),
  });
}

async function countUnrequested(
  { requests, machines }: FactsOf<typeof INPUTS>,
  reader: ReaderOf<typeof INPUTS>,
): Promise<number> {
  const requested = new Set(requests.map(({ metadata }) => metadata.id));
  let count = 0;
  for (const { metadata: { id, labels } } of machines) {
    if (requested.has(labels[LABEL_MACHINE_REQUEST] ?? "")) continue;
    if ((await reader.find(MachineSetNode, id))?.metadata.phase === "running") count++;
  }
  return count;
}

async function gatherProgress(
  { requests, statuses, machines, restores }: FactsOf<typeof INPUTS>,
  reader: ReaderOf<typeof INPUTS>,
): Promise<RequestProgress[]> {
  const known = new Map<string | undefined, RequestProgress["progress"]>();
  const findUse = async (machine: string): Promise<"used" | "leaving" | undefined> => {
    if ((await reader.find(MachineSetNode, machine))?.metadata.phase === "running") return "used";
    const member = await reader.find(ClusterMachine, machine);
    return member?.metadata.phase === "running" ? "leaving" : undefined;
  };
  for (const { metadata: { id }, spec } of statuses) {
    // Only the status links the request to a machine that was deleted and has joined again.
    const use = await findUse(spec.id.toLowerCase());
    if (use !== undefined) known.set(id, use);
    else if (spec.stage === Stage.PROVISIONED) known.set(id, "made");
    else if (spec.stage === Stage.FAILED || spec.error !== "") known.set(id, "failed");
  }
  for (const { metadata: { id, labels } } of machines) {
    const request = labels[LABEL_MACHINE_REQUEST];
    // The label lags behind the MachineSetNode.
    const labelled = LABEL_REQUEST_IN_USE in labels && (labels[LABEL_REQUEST_IN_USE] || "used");
    const uses = [known.get(request), labelled, await findUse(id)];
    const use = (["used", "leaving"] as const).find((each) => uses.includes(each));
    known.set(request, use ?? (LABEL_RELEASED in labels ? "released" : "joined"));
  }
  const unconfirmed = new Map<string | undefined, boolean>();
  for (const { metadata: { id, labels } } of machines) {
    unconfirmed.set(
      labels[LABEL_MACHINE_REQUEST],
      await reader.find(MachineRestoreCheck, id) !== undefined,
    );
  }
  // The machine of such a request may have joined after the backup.
  const predatesRestore = ({ created }: Metadata): boolean =>
    restores.some(({ metadata }) => instantMs(created) <= instantMs(metadata.created));
  return requests.filter(({ metadata }) => metadata.phase === "running" && metadata.owner !== "")
    .map((request) => ({
      request,
      progress: known.get(request.metadata.id) ?? "pending",
      isUnconfirmed: unconfirmed.get(request.metadata.id) ?? predatesRestore(request.metadata),
    }));
}

function planMachineRequests(
  set: RequestSet,
  { running, unrequested, salt, secret, isSettling }: RequestsFacts,
): PlanMany<typeof MachineRequest> {
  const { $typeName: _, providerId, machineCount: size, ...fields } = set.spec;
  const spec = create(MachineRequest.schema, fields);
  const isOfMachineSet = set.metadata.owner !== "";
  // A removal that can be canceled keeps its request, while the machine set gets another machine.
  const machineCount = Math.max(0, size - unrequested) +
    running.filter(({ progress }) => isOfMachineSet && progress === "leaving").length;
  const useful = running.filter(({ request, progress }) => {
    if (progress === "released") return !isOfMachineSet;
    // After the user corrects the set's spec or the provider's join transport, requests without a
    // machine are created again.
    return isInCluster(progress) || progress === "joined" ||
      request.metadata.labels[LABEL_INFRA_PROVIDER_ID] === providerId &&
        equals(MachineRequest.schema, request.spec, spec) &&
        (secret === undefined || joinsInPlaintext(request) === joinsInPlaintext(secret));
  }).sort(byKeepPriority);
  // A machine set that lacks machines may be allocating any joined machine right now, so keep
  // those.
  const isChoosing = isOfMachineSet &&
    useful.filter(({ progress }) => isInCluster(progress)).length < machineCount;
  const outputs = new Map<string, Desired<typeof MachineRequest>>();
  for (const [at, { request, progress }] of useful.entries()) {
    if (at >= machineCount && !isInCluster(progress) && !(isChoosing && progress === "joined")) {
      continue;
    }
    const { id, labels, annotations } = request.metadata;
    outputs.set(id, { spec: request.spec, labels, annotations });
  }
  if (outputs.size > machineCount) {
    return {
      kind: "write",
      outputs,
      waiting: ProviderReason.WaitingToDeprovision(
        `${outputs.size - machineCount} of ${outputs.size} machines`,
      ),
    };
  }
  if (
    outputs.size < machineCount && (secret === undefined || providerOriginOf(secret) === "retired")
  ) {
    return {
      kind: "write",
      outputs,
      waiting: ProviderReason.ProviderNotFound(providerId),
    };
  }
  if (isSettling) return { kind: "write", outputs, retryAfterMs: 1_000 };
  const labels = {
    ...(isOfMachineSet ? membershipLabels(set.metadata.labels) : {}),
    [LABEL_INFRA_PROVIDER_ID]: providerId,
  };
  const annotations = joinsInPlaintext(secret) ? { [ANNOTATION_JOIN_TRANSPORT]: "plaintext" } : {};
  for (let at = 0; outputs.size < machineCount; at++) {
    const id = requestName(set.metadata.id, `${salt} ${at}`);
    if (!outputs.has(id)) outputs.set(id, { spec, labels, annotations });
  }
  return { kind: "write", outputs };
}

/** A surplus request stays until its machine has answered a restored server, but fills no place. */
function keepUnconfirmed(
  plan: PlanMany<typeof MachineRequest>,
  running: readonly RequestProgress[],
): PlanMany<typeof MachineRequest> {
  if (plan.kind !== "write") return plan;
  const outputs = new Map(plan.outputs);
  for (
    const { request: { metadata: { id, labels, annotations }, spec }, isUnconfirmed } of running
  ) {
    if (isUnconfirmed) outputs.set(id, { spec, labels, annotations });
  }
  return { ...plan, outputs };
}

function isInCluster(progress: RequestProgress["progress"]): boolean {
  return progress === "used" || progress === "leaving";
}

function byKeepPriority(left: RequestProgress, right: RequestProgress): number {
  const createdAt = ({ request }: RequestProgress) =>
    Number(request.metadata.created?.seconds ?? 0n);
  return PROGRESS_ORDER.indexOf(right.progress) - PROGRESS_ORDER.indexOf(left.progress) ||
    createdAt(left) - createdAt(right);
}

/** Generates a request name. It is a DNS label, because providers use it as the hostname. */
function requestName(set: string, salt: string): string {
  const suffix = createHash("sha256").update(salt).digest("hex").slice(0, 8);
  return `${set.toLowerCase().slice(0, 54)}-${suffix}`.replace(/[^a-z0-9]+/g, "-").replace(
    /^-/,
    "",
  );
}
