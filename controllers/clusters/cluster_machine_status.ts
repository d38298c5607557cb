// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes the ClusterMachineStatus: stage, readiness and configuration state of each cluster
 * machine.
 *
 * Annotations publish why the machine is not ready, the health of its etcd member, and whether it
 * has ever been ready.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { countedMs, type Moment, momentOf } from "../../lib/base/listening.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { derived, type FactsOf, first, many, one, outside } from "../../lib/cosi/inputs.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import { instantMs, type Resource } from "../../lib/cosi/resource.ts";
import type { KubernetesApi } from "../../adapters/kubernetes/api.ts";
import { RemovalStep } from "../../proto/gen/batuta/controller_state_pb.ts";
import {
  ClusterMachineStatusSpec_Stage as Stage,
  ConfigApplyStatus,
} from "../../proto/gen/omni/specs_pb.ts";
import { MachineStatusEvent_MachineStage as MachineStage } from "../../proto/gen/talos/machine_pb.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import {
  ANNOTATION_ETCD_HEALTH,
  ANNOTATION_NOT_READY_CODE,
  ANNOTATION_NOT_READY_REASON,
  ANNOTATION_WAS_READY,
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST,
  LABEL_NODE_NAME,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine, MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import { TalosMachineStatus, TalosService } from "../../resources/talos_cache/runtime.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { localId } from "../machines/inventory/inventory.ts";
import { LIVE_STATUS } from "../shared/live_status.ts";
import { etcdHealthOf } from "../safety/etcd/etcd_health.ts";
import {
  findKubernetesTarget,
  KUBERNETES_TARGET_INPUTS,
  ownApiServer,
} from "../shared/kubernetes_target.ts";
import { type HealthFacts, healthOf, type MachineHealth, SILENCE_MS } from "./machine_health.ts";
import { DOWNTIME_INPUTS, findOrderedDowntime } from "./ordered_downtime.ts";
import { isObserved } from "../shared/observed.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { isBeingRemoved } from "../../resources/cluster/node_removal.ts";
import { decideCondition, isServing } from "../safety/evidence/condition.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { isRequestFor } from "../safety/guards/pending_operations.ts";

const INPUTS = {
  machine: one(Machine),
  snapshot: one(MachineStatusSnapshot),
  config: one(ClusterMachineConfig),
  applied: one(ClusterMachineConfigStatus),
  rollback: one(ConfigRollback),
  identity: one(ClusterMachineIdentity),
  current: one(ClusterMachineStatus),
  /** The last reported state of the `etcd` service. */
  etcd: derived(
    { services: many(TalosService, LABEL_CACHED_MACHINE) },
    ({ services }) => services.find(({ metadata }) => localId(metadata.id) === "etcd"),
  ),
  session: one(TalosSessionStatus),
  copy: first(many(TalosMachineStatus, LABEL_CACHED_MACHINE)),
  live: LIVE_STATUS,
  node: one(MachineSetNode),
  link: one(Link),
  request: one(DisruptionRequest),
  ...DOWNTIME_INPUTS,
  ...KUBERNETES_TARGET_INPUTS,
};

/** The interval at which an API server that is not ready is asked again, in ms. */
const API_POLL_MS = 1_000;

type Optional = "request" | keyof typeof DOWNTIME_INPUTS;

/** The inputs of the status, besides the ClusterMachine. */
export type ClusterMachineStatusFacts =
  & Partial<ReturnType<typeof failureTimesOf>>
  & Omit<FactsOf<typeof INPUTS>, "kubernetes" | Optional>
  & Partial<Pick<FactsOf<typeof INPUTS>, Optional>>
  & { readonly moment?: Moment }
  & ReturnType<typeof silenceOf>
  & Pick<HealthFacts, "apiFailure">;

export function clusterMachineStatusController(
  { clock, kubernetes }: {
    readonly clock: Clock;
    readonly kubernetes: Pick<KubernetesApi, "health">;
  },
): Controller {
  return defineController({
    name: "cluster.ClusterMachineStatusController",
    primary: ClusterMachine,
    inputs: { ...INPUTS, moment: outside(() => momentOf(clock)) },
    output: ClusterMachineStatus,
    plansTeardown: true,
    keepsPrimary: false,
    // A restart ends every session, and with it the evidence of etcd's health.
    isEager: true,
    // Talos is ready while it has no static pod at all, so a control plane's API server is asked.
    gather: async ({ metadata: { labels } }, reader, { inputs, signal }) => {
      const { live, current, machine } = inputs;
      const isDue = LABEL_CONTROL_PLANE_ROLE in labels && isServing(live) &&
        !current?.spec.ready;
      const cluster = isDue && await findKubernetesTarget(labels[LABEL_CLUSTER] ?? "", reader);
      if (!cluster) return { apiFailure: undefined };
      const own = ownApiServer(cluster, machine?.spec.managementAddress ?? "");
      const { isReady, reason } = await kubernetes.health(own, { signal });
      return { apiFailure: isReady ? undefined : reason };
    },
    plan: (machine, facts) =>
      planClusterMachineStatus(machine, {
        ...facts,
        ...silenceOf(facts, facts.moment),
        ...failureTimesOf(facts, facts.moment.nowMs),
      }),
  });
}

/** Since when the machine has been down, or else has served without being ready. */
function failureTimesOf(
  { live, current, apiFailure }:
    & Pick<FactsOf<typeof INPUTS>, "live" | "current">
    & Pick<HealthFacts, "apiFailure">,
  nowMs: number,
) {
  const evidence = { live, lacksOwnApi: apiFailure !== undefined };
  const { kind, times: { unreadySince } } = decideCondition(evidence, current?.spec ?? {}, nowMs);
  const since = current?.spec.degradedSince ?? timestampFromMs(nowMs);
  return { unreadySince, degradedSince: kind === "healthy" ? since : undefined };
}

/** For how long and since when the Talos API has been unreachable. */
function silenceOf(
  facts: Pick<FactsOf<typeof INPUTS>, "live" | "current" | "machine" | "session">,
  moment: Moment,
) {
  const { live, current } = facts;
  // Otherwise every start of the server would write the status of every member twice.
  if (current?.spec.ready && !current.spec.silentSince && !isObserved(facts)) {
    return { silentMs: 0, silentSinceMs: undefined };
  }
  const since = current?.spec.silentSince ? instantMs(current.spec.silentSince) : moment.nowMs;
  return {
    silentMs: live === undefined ? Math.max(0, countedMs(moment, since, !current?.spec.ready)) : 0,
    silentSinceMs: live === undefined ? since : undefined,
  };
}

/** Derives the status. */
export function planClusterMachineStatus(
  clusterMachine: Resource<typeof ClusterMachine>,
  facts: ClusterMachineStatusFacts,
): Plan<typeof ClusterMachineStatus> {
  const { machine, config, applied, identity, silentMs, silentSinceMs, current } = facts;
  const isLeaving = isBeingRemoved(clusterMachine.metadata, facts.node?.metadata);
  const health = healthOf(facts);
  const downtime = facts.moment && findOrderedDowntime(facts, health, facts.moment);
  const ready = health.isReady && !isLeaving;
  const lastConfigError = applied?.spec.lastConfigError || config?.spec.generationError || "";
  const hasFailed = lastConfigError !== "" || facts.rollback?.spec.restored !== undefined;
  const isApplied = config !== undefined && applied !== undefined && !hasFailed &&
    applied.spec.clusterMachineConfigVersion === String(config.metadata.version) &&
    !config.spec.origin?.isFirstStep && !config.spec.origin?.heldPatches.length &&
    // A machine that is about to reboot with its configuration does not run it yet.
    applied.spec.preRebootBootId === "";
  // The configuration status is deleted first, at the end of a removal.
  const lastStep = current?.spec.removalStep;
  const finalStep = lastStep === RemovalStep.RESET ? RemovalStep.END : lastStep;
  const removalStep = applied ? applied.spec.removal?.step : finalStep;
  const nodename = identity?.spec.nodename ?? "";
  return {
    kind: "write",
    spec: {
      ready,
      stage: isLeaving
        ? Stage.DESTROYING
        : facts.node?.metadata.phase === "tearingDown"
        ? Stage.BEFORE_DESTROY
        : STAGES[health.stage] ?? Stage.UNKNOWN,
      configUpToDate: isApplied,
      lastConfigError,
      managementAddress: machine?.spec.managementAddress ?? "",
      configApplyStatus: isApplied
        ? ConfigApplyStatus.APPLIED
        : hasFailed
        ? ConfigApplyStatus.FAILED
        : ConfigApplyStatus.PENDING,
      isRemoved: isLeaving,
      removalStep: isLeaving && removalStep || RemovalStep.NONE,
      ...isLeaving && clusterMachine.metadata.phase === "running" && { isRemovalCancelable: true },
      ...outOfServiceStatusOf(clusterMachine, facts, health),
      hostname: config?.spec.hostname,
      silentSince: silentSinceMs === undefined ? undefined : timestampFromMs(silentSinceMs),
      unreadySince: facts.unreadySince,
      degradedSince: health.isReady ? undefined : facts.degradedSince,
      orderedDownSince: downtime?.since,
      ...provisionOf(facts),
    },
    labels: {
      ...clusterMachine.metadata.labels,
      ...(machine?.spec.connected === true ? { [LABEL_CONNECTED]: "" } : {}),
      ...(nodename === "" ? {} : { [LABEL_NODE_NAME]: nodename }),
    },
    annotations: annotationsOf(clusterMachine, facts, health),
    // A leaving machine need not be ready. Its removal reports its own reasons.
    ...(health.reason === undefined || isLeaving ? {} : { waiting: health.reason }),
    ...downtime && { retryAfterMs: downtime.remainingMs },
    ...(facts.apiFailure === undefined ? {} : { retryAfterMs: API_POLL_MS }),
    // No event marks the end of the grace period, so requeue for it.
    ...(silentSinceMs !== undefined && silentMs < SILENCE_MS
      ? { retryAfterMs: SILENCE_MS - silentMs }
      : {}),
  };
}

function outOfServiceStatusOf(
  clusterMachine: Resource<typeof ClusterMachine>,
  { request, current }: ClusterMachineStatusFacts,
  { isReady }: MachineHealth,
): { outOfService?: { hadFailed: boolean } } {
  const mark = request && isRequestFor(clusterMachine, request) && request.spec.outOfService;
  if (!mark) return {};
  const { outOfService, unreadySince, stage } = current?.spec ?? {};
  const reportedFailure = stage === Stage.RUNNING && unreadySince !== undefined;
  return { outOfService: { hadFailed: !isReady && (outOfService?.hadFailed ?? reportedFailure) } };
}

function provisionOf({ link }: ClusterMachineStatusFacts) {
  const { [LABEL_MACHINE_REQUEST]: requestId, [LABEL_INFRA_PROVIDER_ID]: providerId = "" } =
    link?.metadata.labels ?? {};
  return requestId === undefined ? {} : { provisionStatus: { requestId, providerId } };
}

function annotationsOf(
  clusterMachine: Resource<typeof ClusterMachine>,
  facts: ClusterMachineStatusFacts,
  { isReady, reason }: MachineHealth,
): Record<string, string> {
  const { current } = facts;
  const wasReady = isReady || current?.spec.ready === true ||
    ANNOTATION_WAS_READY in (current?.metadata.annotations ?? {});
  const isControlPlane = LABEL_CONTROL_PLANE_ROLE in clusterMachine.metadata.labels;
  return {
    ...(wasReady ? { [ANNOTATION_WAS_READY]: "" } : {}),
    ...(reason === undefined ? {} : {
      [ANNOTATION_NOT_READY_REASON]: reason.message,
      [ANNOTATION_NOT_READY_CODE]: reason.code,
    }),
    ...(isControlPlane ? { [ANNOTATION_ETCD_HEALTH]: etcdHealthOf(facts, isObserved(facts)) } : {}),
  };
}

const STAGES: Readonly<Record<MachineStage, Stage>> = {
  [MachineStage.UNKNOWN]: Stage.UNKNOWN,
  [MachineStage.BOOTING]: Stage.BOOTING,
  [MachineStage.INSTALLING]: Stage.INSTALLING,
  // A machine of a cluster that is in maintenance is about to get its configuration.
  [MachineStage.MAINTENANCE]: Stage.CONFIGURING,
  [MachineStage.RUNNING]: Stage.RUNNING,
  [MachineStage.REBOOTING]: Stage.REBOOTING,
  [MachineStage.SHUTTING_DOWN]: Stage.SHUTTING_DOWN,
  [MachineStage.RESETTING]: Stage.DESTROYING,
  [MachineStage.UPGRADING]: Stage.UPGRADING,
};
