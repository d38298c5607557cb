// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The health checks of one machine, as a pure function of the evidence.
 *
 * A check passes only on positive evidence. Talos's own "ready" is necessary but not sufficient: it
 * holds before Talos has seen any static pod, and for a while after a component got a fatal flag.
 * A machine's timestamps are compared only with each other.
 *
 * @module
 */

import type { KubernetesHealth } from "../../../adapters/kubernetes/api.ts";
import type { NodeEvidence } from "../../../adapters/kubernetes/node_evidence.ts";
import type { HealthCheckBaseline } from "../../../proto/gen/batuta/rollout_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { EtcdMemberStatus } from "../../../talos/etcd_member.ts";
import type { MachineComponents, StaticPod } from "../../../talos/components.ts";
import type { MachineEvidence } from "../../../talos/outcomes.ts";
import type { LiveStatus } from "../../shared/live_status.ts";
import { serviceFaults } from "./machine_faults.ts";

/** The checks that a machine may fail before a change, causes before symptoms. Names are stored. */
export const TOLERABLE_CHECKS = [
  "kubelet",
  "kubelet-config",
  "etcd",
  "etcd-config",
  "static-pod-config",
  "kube-apiserver",
  "kube-apiserver-readyz",
  "kube-controller-manager",
  "kube-scheduler",
  "services",
  "static-pods",
  "talos",
  "node",
  "node-lease",
] as const;

/** The checks of `outcomes.ts`, causes before symptoms. Names are stored. */
export const OUTCOME_CHECKS = [
  "node-name",
  "settings",
  "node-settings",
  "diagnostics",
  "controllers",
  "pressure",
  "pods",
  "daemon-sets",
] as const;

/** A check that compares a machine with its baseline. */
export type OutcomeCheck = (typeof OUTCOME_CHECKS)[number];

/** A health check. A failure of `talos-api` is never tolerated. */
export type Check =
  | "talos-api"
  | (typeof TOLERABLE_CHECKS)[number]
  | OutcomeCheck
  | "health-checks";

/** A failed check. */
export interface Finding {
  readonly check: Check;
  /** Names the component, for example `kubelet is not running`. */
  readonly message: string;
  /** In an outcome check: the pod, condition, controller or setting that is at fault. */
  readonly item?: string;
  /** The mirror pod is ready, but Talos has not read the static pod's status from the kubelet yet. */
  readonly isUnpolled?: boolean;
  /** A slow start looks the same. */
  readonly isStarting?: boolean;
  /** Only the readiness probe of a pod fails, while its other replicas serve. */
  readonly hasReadyReplicas?: boolean;
  /** A call failed, or an outage elsewhere explains the finding. The machine may well be healthy. */
  readonly isInconclusive?: boolean;
  /** A health check fails, and something else has changed since its baseline. */
  readonly isUncertain?: boolean;
  /** The server has no session with the machine. */
  readonly isUnreachable?: boolean;
  /** The alarm `CORRUPT` names the machine's own etcd member. */
  readonly isCorrupt?: boolean;
}

/**
 * The data collected about a machine. A string is a call's error; an absent field does not apply.
 */
export interface Evidence {
  readonly isControlPlane: boolean;
  readonly live: LiveStatus | undefined;
  readonly components: MachineEvidence | string;
  /** The applied configuration, without secrets. */
  readonly config?: string | undefined;
  /** A user has acknowledged that a pending change leaves a workload no room. */
  readonly acceptsMisfits?: boolean;
  readonly etcd?: EtcdMemberStatus | string | undefined;
  readonly node?: NodeEvidence | string | undefined;
  /** `/readyz` of the machine's own API server. */
  readonly readyz?: KubernetesHealth | undefined;
  /** For a new baseline, in a cluster with health checks. */
  readonly healthChecks?: HealthCheckBaseline | undefined;
}

/** The result of all checks at one moment. */
export interface Observation {
  readonly findings: readonly Finding[];
  /** By check, a value that changes whenever the component restarts or is reconfigured. */
  readonly instances: Readonly<Partial<Record<Check, string>>>;
  /** The last renewal of the node's Lease; absent if the machine has no Node. */
  readonly heartbeat: string | undefined;
  /** The running kubelet has not renewed the Lease yet. */
  readonly awaitsFirstHeartbeat?: boolean;
  /** Since when the Node is ready; absent if it is not. */
  readonly readySince?: string | undefined;
  /** Why one of the cluster's health checks cannot judge the change yet. */
  readonly awaited?: string | undefined;
}

const POD_CHECKS = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"] as const;

/** The checks that Talos's own readiness conditions count toward. */
const CONDITION_CHECKS: ReadonlyMap<string, Check> = new Map([
  ["services", "services"],
  ["staticPods", "static-pods"],
  ["nodeReady", "node"],
]);

/** Limits stored messages, because parts of them come from machines and clusters. */
export const MAX_MESSAGE_LENGTH = 240;

/** Whether the machine runs its configuration, as opposed to rebooting or being in maintenance. */
export function isBooted(live: LiveStatus | undefined): live is LiveStatus {
  return live?.stage === Stage.MACHINE_STAGE_RUNNING || live?.stage === Stage.MACHINE_STAGE_BOOTING;
}

/** Runs all checks. */
export function evaluate(evidence: Evidence): Observation {
  const { live, components, node } = evidence;
  if (!isBooted(live) || typeof components === "string") {
    const message = live === undefined
      ? "the Talos API is unreachable"
      : isBooted(live)
      ? `the Talos API failed: ${components}`.slice(0, MAX_MESSAGE_LENGTH)
      : "Talos is not running its configuration";
    const isUnreachable = live === undefined;
    const isInconclusive = isUnreachable || isBooted(live);
    const finding = { check: "talos-api", message, isInconclusive, isUnreachable } as const;
    return { findings: [finding], instances: {}, heartbeat: undefined };
  }
  const failures: Partial<Record<Check, string | undefined>> = {
    ...talosFailures(live, components),
    ...kubeletFailures(components),
    ...nodeFailures(components, node),
    ...(evidence.isControlPlane ? controlPlaneFailures(components, evidence) : {}),
  };
  const known = typeof node === "string" ? undefined : node;
  const pods = components.staticPods.map(({ name, versions, status }) => {
    // Without mirror pods, only the kubelet's count shows a crash between two observations.
    const instance = node === undefined ? status?.restarts : known?.pods[name]?.instance;
    return [name, JSON.stringify([Object.entries(versions).sort(), instance])];
  });
  const unknown = inconclusiveChecks(components, evidence);
  const unpolled = unpolledChecks(components, known);
  return {
    findings: TOLERABLE_CHECKS.flatMap((check) => {
      const message = failures[check]?.slice(0, MAX_MESSAGE_LENGTH);
      if (message === undefined) return [];
      if (check === "etcd" && isCorrupt(evidence.etcd)) return { check, message, isCorrupt: true };
      if (unpolled.includes(check)) return { check, message, isUnpolled: true };
      return { check, message, ...unknown.includes(check) && { isInconclusive: true } };
    }),
    instances: {
      kubelet: `${components.kubelet?.startedMs} ${components.kubeletSpec?.updatedMs}`,
      ...components.etcdProcess && { etcd: String(components.etcdProcess.startedMs) },
      ...Object.fromEntries(pods),
    },
    heartbeat: known?.renewTime,
    ...Date.parse(known?.renewTime ?? "") < (components.kubelet?.startedMs ?? 0) &&
      { awaitsFirstHeartbeat: true },
    ...known?.ready === "True" && known.transitionTime && { readySince: known.transitionTime },
  };
}

/** The findings that are not tolerated. A failure of `talos-api` always counts. */
export function regressions(findings: readonly Finding[], tolerated: readonly string[]): Finding[] {
  return findings.filter(({ check }) => check === "talos-api" || !tolerated.includes(check));
}

/** The first findings as one text. The others are usually their symptoms. */
export function describeFindings(findings: readonly Finding[]): string {
  return [...new Set(findings.map(({ message }) => message))].slice(0, 2).join("; ");
}

/** Whether a control plane with these findings serves the Kubernetes API. */
export function servesApi(findings: readonly Finding[]): boolean {
  return findings.every(({ check }) => check !== "talos-api" && check !== "kube-apiserver-readyz");
}

/**
 * Whether a control plane may be serving the Kubernetes API. One failed call must not make the last
 * API server look safe to remove.
 */
export function mayServeApi(findings: readonly Finding[]): boolean {
  return servesApi(findings) ||
    findings.some(({ check, isInconclusive, isUnreachable }) =>
      (check === "talos-api" || check === "kube-apiserver-readyz") && isInconclusive &&
      !isUnreachable
    );
}

/** The checks whose call has failed, unless Talos itself reports the component as down. */
function inconclusiveChecks(
  { staticPods, podFiles, isEtcdHealthy }: MachineComponents,
  { etcd, node, readyz }: Evidence,
): Check[] {
  const ready = POD_CHECKS.filter((name) =>
    staticPods.some((pod) => pod.name === name && !podFailure(pod, undefined, podFiles?.rendered))
  );
  const checks: Check[] = typeof node === "string" ? ["node", "node-lease", ...ready] : [];
  if (typeof etcd === "string" && isEtcdHealthy !== false) checks.push("etcd");
  if (readyz?.isUnanswered && ready.includes("kube-apiserver")) {
    checks.push("kube-apiserver-readyz");
  }
  return checks;
}

/** The static pods that lack nothing but their status in Talos, and its condition if all others run. */
function unpolledChecks(
  { staticPods, podFiles }: MachineComponents,
  node: NodeEvidence | undefined,
): Check[] {
  if (node === undefined) return [];
  const runs = (pod: StaticPod): boolean =>
    pod.status?.isReady !== false && !renderFailure(pod, podFiles?.rendered) &&
    !mirrorFailure(pod, node);
  const names = staticPods.filter((pod) => !pod.status && runs(pod)).map(({ name }) => name);
  const checks = POD_CHECKS.filter((name) => names.includes(name));
  return checks.length > 0 && staticPods.every(runs) ? [...checks, "static-pods"] : checks;
}

function talosFailures(
  { stage, status }: LiveStatus,
  { pendingServices = [] }: MachineEvidence,
): Partial<Record<Check, string>> {
  const unmet = status?.unmetConditions ?? [];
  const failures = Object.fromEntries(
    unmet.map(({ name, reason }) => [CONDITION_CHECKS.get(name) ?? "talos", `${name}: ${reason}`]),
  );
  if (stage === Stage.MACHINE_STAGE_BOOTING) {
    const waits = serviceFaults(pendingServices).map(({ reason }) => reason.message);
    return { talos: waits.join("; ") || "Talos is booting", ...failures };
  }
  return status?.ready === true || unmet.length > 0 ? failures : { talos: "Talos is not ready" };
}

function kubeletFailures({ kubelet, kubeletSpec }: MachineComponents) {
  const { unrendered = [] } = kubeletSpec ?? {};
  return {
    "kubelet": kubeletFailure(kubelet, kubeletSpec),
    "kubelet-config": unrendered.length === 0
      ? undefined
      : `Talos cannot render the kubelet configuration with ${unrendered.join(", ")}`,
  };
}

function kubeletFailure(
  kubelet: MachineComponents["kubelet"],
  spec: MachineComponents["kubeletSpec"],
): string | undefined {
  if (spec === undefined) return "kubelet has no configuration";
  if (kubelet === undefined) return "kubelet is not running";
  // A kubelet cannot start before its first spec exists. If the timestamps say so, the machine's
  // clock was set back during boot and they cannot be compared. The stabilization period still
  // detects a restart.
  const isOrdered = kubelet.startedMs >= spec.createdMs;
  if (isOrdered && kubelet.startedMs < spec.updatedMs) {
    return "kubelet has not restarted with its new configuration";
  }
  return kubelet.isHealthy ? undefined : "kubelet is not healthy";
}

function nodeFailures(
  { nodename, kubelet }: MachineComponents,
  node: Evidence["node"],
): Partial<Record<Check, string>> {
  if (node === undefined) return {};
  if (typeof node === "string" || node.ready === "") {
    const message = typeof node === "string"
      ? `node status is unknown: ${node}`
      : `node "${nodename}" is not registered`;
    return { "node": message, "node-lease": message };
  }
  // A Node stays Ready for 40 seconds or more after its kubelet has died.
  const isSilent = kubelet?.isHealthy !== true || node.ready === "Unknown" || node.renewTime === "";
  return {
    ...(node.ready === "True" ? {} : { node: `node "${nodename}" is not ready: ${node.reason}` }),
    ...(isSilent ? { "node-lease": `node "${nodename}" sends no heartbeats` } : {}),
  };
}

function controlPlaneFailures(
  { staticPods, podFiles, etcdProcess }: MachineComponents,
  { etcd, node, readyz }: Evidence,
) {
  const apiServer = staticPods.find(({ name }) => name === "kube-apiserver");
  const pods = POD_CHECKS.map((name) => {
    const pod = staticPods.find((each) => each.name === name);
    // The controller manager and the scheduler can be disabled. That shows only beside an API
    // server, because Talos defines no pod at all while etcd is unhealthy.
    const missing = apiServer === undefined ? "has no static pod" : undefined;
    const failure = pod === undefined ? missing : podFailure(pod, node, podFiles?.rendered);
    return [name, failure && `${name} ${failure}`] as const;
  });
  return {
    ...Object.fromEntries(pods),
    "etcd": etcdFailure(etcd),
    "etcd-config": etcdProcess?.missingSettings.length
      ? `etcd has not restarted with ${etcdProcess.missingSettings.join(", ")}`
      : undefined,
    "static-pod-config": podFiles?.rendered === podFiles?.wanted
      ? undefined
      : "Talos cannot render the audit policy, or the admission, authorization or scheduler " +
        "configuration; the kernel log has its error",
    "kube-apiserver-readyz": readyz?.isReady === false
      ? `kube-apiserver fails /readyz: ${readyz.reason}`
      : undefined,
  };
}

function podFailure(
  pod: StaticPod,
  node: Evidence["node"],
  files: string | undefined,
): string | undefined {
  const { status } = pod;
  const unrendered = renderFailure(pod, files);
  if (unrendered !== undefined) return unrendered;
  // The mirror pod may be left from an earlier boot, and the status may be that of the previous pod.
  // Only both together prove that the current pod runs.
  if (status === undefined) return "has no status from the kubelet";
  if (!status.isReady) return `is not ready${status.reason === "" ? "" : ` (${status.reason})`}`;
  if (node === undefined) return undefined;
  if (typeof node === "string") return "cannot be verified without the machine's API server";
  return mirrorFailure(pod, node);
}

function renderFailure(
  { versions, isRendered }: StaticPod,
  files: string | undefined,
): string | undefined {
  const { "talos.dev/config-file-version": ownFiles = files } = versions;
  const isCurrent = isRendered && (files === undefined || ownFiles === files);
  return isCurrent ? undefined : "has no static pod for its new configuration";
}

function mirrorFailure(
  { name, image, versions }: StaticPod,
  node: NodeEvidence,
): string | undefined {
  const mirror = node.pods[name];
  const isCurrent = mirror?.image === image &&
    Object.entries(versions).every(([key, version]) => mirror.annotations[key] === version);
  if (!isCurrent) return "has not restarted with its new configuration";
  return mirror.isReady ? undefined : "is not ready";
}

function isCorrupt(etcd: Evidence["etcd"]): boolean {
  if (typeof etcd !== "object") return false;
  const { memberId: own, alarms = [] } = etcd;
  return alarms.some(({ memberId, type }) => memberId === own && type === "CORRUPT");
}

function etcdFailure(etcd: Evidence["etcd"]): string | undefined {
  if (etcd === undefined) return undefined;
  if (typeof etcd === "string") return `etcd is not healthy: ${etcd}`;
  if (etcd.leader === 0n) return "etcd has no leader";
  if (etcd.isLearner) return "etcd member is still a learner";
  return etcd.errors.length === 0 ? undefined : `etcd reports ${etcd.errors.join(", ")}`;
}
