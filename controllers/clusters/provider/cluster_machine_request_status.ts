// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reports the progress of a machine request, and removes its machine from its cluster before the
 * request is deleted.
 *
 * A provider deprovisions the machine as soon as the deleted request and its status have no other
 * finalizers. That would destroy an etcd member or a node with running pods, so this controller
 * keeps finalizers on both until the machine has left its cluster.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { redactParameters } from "../../../lib/base/redact.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  derived,
  type FactsOf,
  follow,
  held,
  many,
  one,
  parent,
  quiet,
} from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  ClusterMachineRequestStatusSpec_Stage as Stage,
  MachineRequestStatusSpec_Stage as RequestStage,
} from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE,
  LABEL_MACHINE_REQUEST,
  LABEL_RELEASED,
  LABEL_REQUEST_IN_USE,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import {
  ClusterMachineRequestStatus,
  MachineRequest,
  MachineRequestStatus,
} from "../../../resources/provider/machine_request.ts";
import { ProviderReason } from "../../../resources/reasons/provider.ts";
import type { TeardownPort } from "../../shared/teardown_port.ts";
import { InfraMachineRegistration } from "../../../resources/provider/infra_machine.ts";
import { InfraProviderCombinedStatus } from "../../../resources/provider/infra_provider.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";

/** Requeue interval while a machine leaves its cluster, in ms. */
const REQUEUE_MS = 3_000;

const STATUS = held(MachineRequestStatus);

/** The machines that joined with this request in their token, or were bound to it. */
const JOINED = derived(
  { all: many(InfraMachineRegistration, LABEL_MACHINE_REQUEST) },
  ({ all }, { metadata: { labels } }) =>
    all.map(({ metadata }) => metadata).filter((each) =>
      each.labels[LABEL_INFRA_PROVIDER_ID] === labels[LABEL_INFRA_PROVIDER_ID]
    ),
);

/**
 * The ID of the request's machine. A joined machine takes precedence over the provider's status,
 * because the provider may be down or may report the UUID in another byte order.
 */
const MACHINE = derived({ status: STATUS, joined: JOINED }, ({ status, joined }) => {
  const used = joined.find(({ labels }) => LABEL_REQUEST_IN_USE in labels) ??
    joined.find(({ labels }) => LABEL_RELEASED in labels);
  return (used ?? joined[0])?.id ?? status?.spec.id.trim().toLowerCase() ?? "";
});
const NODE = follow(MACHINE, MachineSetNode, (id) => id);

/** The finalizer that keeps a request until its machine is in no cluster. */
export const REQUEST_STATUS_CONTROLLER = "provider.ClusterMachineRequestStatusController";

const INPUTS = {
  status: STATUS,
  machineId: MACHINE,
  current: quiet(one(ClusterMachineRequestStatus)),
  provider: parent(InfraProviderCombinedStatus, LABEL_INFRA_PROVIDER_ID),
  /** The machine as a member of a cluster. */
  member: follow(MACHINE, ClusterMachine, (id) => id),
  node: NODE,
  /** The machine's Link, which shows which provider's token it joined with. */
  link: follow(MACHINE, Link, (id) => id),
  home: follow(NODE, Cluster, (node) => node?.metadata.labels[LABEL_CLUSTER]),
};

/** The inputs of the status, besides the request. */
export type RequestFacts = FactsOf<typeof INPUTS>;

/** The action that removes the machine from its cluster. */
export interface LeaveCluster {
  readonly machineId: string;
  /** The owner of its MachineSetNode: a user, or the allocation from a machine class. */
  readonly owner: string;
}

export function clusterMachineRequestStatusController(
  { teardown }: { readonly teardown: TeardownPort },
): Controller {
  return defineController({
    name: REQUEST_STATUS_CONTROLLER,
    primary: MachineRequest,
    inputs: INPUTS,
    output: ClusterMachineRequestStatus,
    plansTeardown: true,
    plan: planClusterMachineRequestStatus,
    act: (_request, { machineId, owner }, { signal }) =>
      teardown.tearDown(MachineSetNode, [machineId], { signal, owner }),
  });
}

const STAGES: Readonly<Record<RequestStage, Stage>> = {
  [RequestStage.UNKNOWN]: Stage.PENDING,
  [RequestStage.PROVISIONING]: Stage.PROVISIONING,
  [RequestStage.PROVISIONED]: Stage.PROVISIONED,
  [RequestStage.FAILED]: Stage.FAILED,
};

/** Derives the status. For a deleted request, first removes its machine from the cluster. */
export function planClusterMachineRequestStatus(
  { metadata }: Resource<typeof MachineRequest>,
  facts: RequestFacts,
): Plan<typeof ClusterMachineRequestStatus, LeaveCluster> {
  const { status, machineId, current, member, node, home, link } = facts;
  const isLeaving = metadata.phase === "tearingDown" || status?.metadata.phase === "tearingDown";
  if (isLeaving && member === undefined && node === undefined) {
    return { kind: "destroy", reason: "the machine of the request is in no cluster" };
  }
  // Keep the last error, because the provider SDK clears it at each attempt.
  const error = status?.spec.stage === RequestStage.PROVISIONED
    ? ""
    : redactParameters(status?.spec.error || current?.spec.error || "");
  const written = {
    kind: "write",
    labels: { ...metadata.labels, ...(machineId === "" ? {} : { [LABEL_MACHINE]: machineId }) },
    spec: {
      status: status?.spec.error ? error : status?.spec.status ?? "",
      error,
      machineUuid: machineId,
      providerId: metadata.labels[LABEL_INFRA_PROVIDER_ID] ?? "",
      stage: isLeaving ? Stage.DEPROVISIONING : STAGES[status?.spec.stage ?? RequestStage.UNKNOWN],
    },
  } as const;
  if (!isLeaving) return { ...written, ...progressOf(written.spec, facts) };
  // A provider can report any UUID before that machine joins, and can delete its own status. So it
  // may remove only machines that joined with its token. Only an Operator can delete a request, so
  // that also removes a machine that joined with an ordinary token.
  const { providerId } = written.spec;
  const joinedBy = link?.metadata.labels[LABEL_INFRA_PROVIDER_ID];
  const mayTakeOut = joinedBy === undefined
    ? metadata.phase === "tearingDown"
    : joinedBy === providerId;
  if (!mayTakeOut && node?.metadata.phase === "running") {
    const waiting = ProviderReason.ProviderDoesNotOwnMachine(machineId, providerId);
    return { ...written, waiting, retryAfterMs: REQUEUE_MS };
  }
  const lock = findHold({ cluster: home?.metadata }, "modify", { node: node?.metadata })?.blocker;
  if (lock !== undefined && node?.metadata.phase === "running") {
    return { ...written, waiting: lock, retryAfterMs: REQUEUE_MS };
  }
  return {
    ...written,
    waiting: ProviderReason.WaitingToDeprovision(`machine ${machineId}`),
    retryAfterMs: REQUEUE_MS,
    ...(node?.metadata.phase === "running"
      ? { action: { machineId, owner: node.metadata.owner } }
      : {}),
  };
}

function progressOf(
  { providerId, error }: { readonly providerId: string; readonly error: string },
  { status, link, provider }: RequestFacts,
): { readonly waiting?: Reason } {
  if (status?.spec.stage === RequestStage.PROVISIONED) {
    const warning = provider?.spec.joinWarning ?? "";
    return link ? {} : { waiting: ProviderReason.ProvisionedMachineNotJoined(warning) };
  }
  if (provider?.spec.health?.connected !== true) {
    return { waiting: ProviderReason.ProviderDisconnected(providerId, error) };
  }
  return {
    waiting: error === ""
      ? ProviderReason.Provisioning(providerId, status !== undefined)
      : ProviderReason.ProviderError(providerId, error),
  };
}
