// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The condition of a machine: healthy, broken or unknown. Only `broken` waives a guard.
 *
 * Broken needs a statement of the machine or of its cluster. A call without an answer states
 * nothing. The start of a failure is stored, but counts only while the failure is seen again.
 *
 * @module
 */

import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { EtcdMemberStatus } from "../../../talos/etcd_member.ts";
import {
  type Labelled,
  lookup,
  one,
  quiet,
  type ReaderOf,
  readInputs,
} from "../../../lib/cosi/inputs.ts";
import {
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { BROKEN_MS, ETCD_DOWN_MS } from "../timers.ts";
import { isBooted } from "./checks.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { TARGET } from "../../shared/talos_target.ts";
import { LIVE_STATUS, type LiveStatus } from "../../shared/live_status.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import type { EvidencePorts } from "./evidence.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import { instantMs, type Resource, type SpecOf, writtenMs } from "../../../lib/cosi/resource.ts";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { codeOf } from "../../../lib/base/errors.ts";
import type { MachineDisruptionSpec } from "../../../proto/gen/batuta/disruption_pb.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";

/** Since when a machine has reported each failure without interruption. */
export type FailureTimes = Pick<MachineDisruptionSpec, "unreadySince" | "etcdDownSince">;

/** A machine whose failure has not lasted yet is `unknown`. */
export interface Condition {
  readonly kind: "healthy" | "broken" | "unknown";
  /** Its etcd member has had no vote for longer than an election takes. */
  readonly isEtcdDown: boolean;
  readonly times: FailureTimes;
}

/** What a machine and its cluster report now. */
export interface ConditionEvidence {
  readonly live: LiveStatus | undefined;
  /** The start of the failure according to the machine's status, which outlives an operation. */
  readonly unreadySince?: FailureTimes["unreadySince"];
  /** Its last change has stopped a component, or has failed otherwise and is being corrected. */
  readonly hasFailedChange?: boolean;
  /** For a control plane. `etcd` is absent if the call failed. */
  readonly controlPlane?: { readonly etcd: EtcdMemberStatus | undefined; readonly hasApi: boolean };
  /** The control plane's own API server is not ready. */
  readonly lacksOwnApi?: boolean;
  /** For an unreachable machine: whether its Node's Lease has expired, then those of other nodes. */
  readonly expiredLeases?: readonly boolean[];
}

/** The components that Kubernetes needs, as Talos lists them in the reason of an unmet condition. */
const VITAL_COMPONENTS =
  /(^|, )((kubelet|cri|etcd) |kube-system\/kube-(apiserver|controller-manager|scheduler)-)/;

/**
 * Whether the Node is Ready and the Kubernetes components run. Talos's own readiness also waits for
 * every static pod and extension service, and one such service can keep it booting.
 */
export function isServing(live: LiveStatus | undefined): boolean {
  return hasWorkingKubelet(live) &&
    !live?.status?.unmetConditions.some(({ reason }) => VITAL_COMPONENTS.test(reason));
}

/** Whether the Node is Ready, and the kubelet can stop its pods. */
export function hasWorkingKubelet(live: LiveStatus | undefined): boolean {
  const { ready = false, unmetConditions: unmet = [] } = live?.status ?? {};
  return isBooted(live) && (ready || unmet.length > 0) &&
    !unmet.some(({ name, reason }) => name === "nodeReady" || /(^|, )(kubelet|cri) /.test(reason));
}

/** Whether Talos itself reports that etcd does not run: it is starting, or a condition names etcd. */
export function reportsEtcdDown(live: LiveStatus | undefined): boolean {
  return live?.stage === Stage.MACHINE_STAGE_BOOTING && !isServing(live) ||
    (live?.status?.unmetConditions ?? []).some(({ reason }) => /(^|, )etcd /.test(reason));
}

/** Decides the condition from the evidence, and the times of the previous decision. */
export function decideCondition(
  evidence: ConditionEvidence,
  before: FailureTimes,
  nowMs: number,
): Condition {
  const { live, hasFailedChange, controlPlane, expiredLeases: [isExpired, ...others] = [] } =
    evidence;
  const { etcd, hasApi } = controlPlane ?? {};
  const lacksVote = controlPlane !== undefined &&
    (etcd ? etcd.leader === 0n : reportsEtcdDown(live));
  const isReady = isServing(live) && !evidence.lacksOwnApi;
  // Talos can be ready without an API server. The answer of etcd shows that the tunnel works.
  const isFailing = live !== undefined && (!isReady || etcd !== undefined && !hasApi);
  const now = timestampFromMs(nowMs);
  const unreadySince = isFailing ? before.unreadySince ?? evidence.unreadySince ?? now : undefined;
  const etcdDownSince = lacksVote ? before.etcdDownSince ?? now : undefined;
  const isEtcdDown = lacksVote && nowMs - instantMs(etcdDownSince) >= ETCD_DOWN_MS;
  const isBroken = live === undefined
    ? isExpired && others.filter(Boolean).length * 2 < others.length
    : hasFailedChange || live.stage === Stage.MACHINE_STAGE_MAINTENANCE ||
      isFailing && nowMs - instantMs(unreadySince) >= BROKEN_MS;
  const kind = isBroken ? "broken" : live === undefined || isFailing ? "unknown" : "healthy";
  return { kind, isEtcdDown, times: { unreadySince, etcdDownSince } };
}

/**
 * The condition that a machine's status shows without a call. Queues order machines by it, and the
 * final check decides again. An unreachable machine is `unknown` here.
 */
export function storedCondition(
  { ready, silentSince, unreadySince }: SpecOf<typeof ClusterMachineStatus>,
  nowMs: number,
): Condition["kind"] {
  if (ready && silentSince === undefined) return "healthy";
  return unreadySince && nowMs - instantMs(unreadySince) >= BROKEN_MS ? "broken" : "unknown";
}

/** The inputs of {@linkcode readConditionEvidence}. */
export const CONDITION_INPUTS = {
  live: LIVE_STATUS,
  target: quiet(TARGET),
  failure: one(HealthGateFailure),
  config: one(ClusterMachineConfigStatus),
  found: lookup(ClusterMachineIdentity, ClusterMachineStatus, ConfigPatch, ConfigRollback),
  ...KUBERNETES_TARGET_INPUTS,
};

/** How many other nodes are compared with an unreachable one. */
const COMPARED_NODES = 4;
const CALL_MS = 5_000;

/** Reads the evidence about a ClusterMachine. A reachable worker costs no call. */
export async function readConditionEvidence(
  { talos, kubernetes }: EvidencePorts,
  machine: Labelled,
  reader: ReaderOf<typeof CONDITION_INPUTS>,
  signal: AbortSignal,
): Promise<ConditionEvidence> {
  const { id, labels } = machine.metadata;
  const { live, target, failure, config } = await readInputs(CONDITION_INPUTS, machine, reader);
  const cluster = await findKubernetesTarget(labels[LABEL_CLUSTER] ?? "", reader);
  const unanswered = (error: unknown): undefined => {
    if (codeOf(error) === undefined || signal.aborted) throw error;
  };
  if (live === undefined || target === undefined) {
    const names = await listComparedNodes(id, labels[LABEL_CLUSTER] ?? "", reader);
    const nodes = cluster && await Promise.all(
      names.map((node) => kubernetes.readNodeEvidence(cluster, { node, pods: [] }, { signal })),
    ).catch(unanswered);
    // Kubernetes sets `Unknown` when a Lease expires, so no clocks are compared here.
    const expiredLeases = (nodes ?? []).filter(({ ready }, at) => at === 0 || ready !== "")
      .map(({ ready }) => ready === "Unknown" || ready === "");
    return { live: undefined, expiredLeases };
  }
  // The record loses its hash when the fix begins. A timeout that names nothing is no evidence.
  // Neither is a health check: degraded storage needs the budget and the drain most.
  const hasFailedChange = failure !== undefined && !failure.spec.isOfCluster &&
    Boolean(failure.spec.configSha256 || config?.spec.applyingSha256) &&
    (failure.spec.evidence === Evidence.OUTCOME || failure.spec.evidence === Evidence.PROBE
      ? await isBeingCorrected(failure, reader)
      : failure.spec.evidence !== Evidence.TIMEOUT || failure.spec.component !== "");
  const unreadySince = (await reader.find(ClusterMachineStatus, id))?.spec.unreadySince;
  const own = { live, hasFailedChange, unreadySince };
  if (!(LABEL_CONTROL_PLANE_ROLE in labels) || !isBooted(live)) return own;
  const etcd = await talos.etcdStatus(target, { signal, timeoutMs: CALL_MS }).catch(unanswered);
  const hasApi = !etcd || !cluster || (await kubernetes.health(cluster, { signal })).isReady;
  return { ...own, controlPlane: { etcd, hasApi } };
}

/**
 * Whether a suspect patch was rolled back, edited or deleted after the failure. A machine that fails
 * a probe or an outcome check may still serve pods, so no other change skips its drain.
 */
async function isBeingCorrected(
  { metadata: { id }, spec: { patches, detected } }: Resource<typeof HealthGateFailure>,
  reader: ReaderOf<typeof CONDITION_INPUTS>,
): Promise<boolean> {
  const rollback = (await reader.find(ConfigRollback, id))?.spec;
  if (rollback?.restored !== undefined && !rollback.isComplete) return true;
  for (const suspect of patches) {
    const patch = (await reader.find(ConfigPatch, suspect.id))?.metadata;
    if (patch?.phase !== "running" || writtenMs(patch) > instantMs(detected)) return true;
  }
  return false;
}

/** The machine's node, then a few others, control planes first. Empty if it has no node. */
async function listComparedNodes(
  id: string,
  cluster: string,
  reader: ReaderOf<typeof CONDITION_INPUTS>,
): Promise<string[]> {
  const own = (await reader.find(ClusterMachineIdentity, id))?.spec.nodename;
  if (!own) return [];
  const all = await reader.list(ClusterMachineIdentity, { labels: { [LABEL_CLUSTER]: cluster } });
  const names = [...all.filter(({ spec }) => spec.etcdMemberId), ...all].map(({ spec }) =>
    spec.nodename
  );
  return [...new Set([own, ...names.filter(Boolean)])].slice(0, 1 + COMPARED_NODES);
}
