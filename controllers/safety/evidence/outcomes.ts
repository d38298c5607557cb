// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The outcome checks: whether a changed machine still does its job, and whether the change took
 * effect. They compare the machine with its baseline, item by item, and do not depend on what was
 * changed.
 *
 * Each finding describes the present, so it ends when a revert or a fix has worked.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import type { NodePod, NodeWorkloads } from "../../../adapters/kubernetes/node_workloads.ts";
import { asTree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import {
  type OutcomeBaseline,
  OutcomeBaselineSchema,
} from "../../../proto/gen/batuta/rollout_pb.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import type { MachineEvidence } from "../../../talos/outcomes.ts";
import {
  type Evidence,
  type Finding,
  MAX_MESSAGE_LENGTH,
  type Observation,
  OUTCOME_CHECKS,
  type OutcomeCheck,
} from "./checks.ts";
import {
  awaitsProbe,
  type Fault,
  findUnready,
  findWithoutRoom,
  listWorking,
  schedulingBaselineOf,
  STARTING,
} from "./workloads.ts";
import { diagnosticFaults, type MachineFault, pressureFaults } from "./machine_faults.ts";

/** The evidence about a machine that answers. */
interface Sources {
  readonly talos: MachineEvidence;
  /** A string says why they are unknown. */
  readonly workloads: NodeWorkloads | string;
  /** The machine's time, from its Lease; infinite if it is unknown. */
  readonly machineMs: number;
  readonly config: string;
  readonly isControlPlane: boolean;
}

/** Returns the faults, or why the check cannot run. */
type Run = (sources: Sources, before: OutcomeBaseline) => readonly Fault[] | string;

/**
 * The ends of a pod that do not show a fault of the node: a shutdown, the pod's own deadline, a label
 * that was removed on purpose, and a device plugin that registers late after a boot.
 */
const EXPECTED_ENDS = [
  "Terminated",
  "NodeShutdown",
  "Shutdown",
  "NodeLost",
  "DeadlineExceeded",
  "NodeAffinity",
  "UnexpectedAdmissionError",
];

/** The settings that decide a node's name, besides the HostnameConfig document. */
const NAME_SETTINGS = [
  "machine.network.hostname",
  "machine.features.stableHostname",
  "machine.kubelet.registerWithFQDN",
  "machine.kubelet.extraArgs.hostname-override",
  "registerWithFQDN",
  "extraArgs.hostname-override",
];

const CHECKS: Readonly<Record<OutcomeCheck, Run>> = {
  "node-name": ({ talos: { nodename, registersNode }, config }, before) => {
    if (nodename === "") return "the machine has no node name";
    // A configuration that asks for another name has passed the risk check.
    if (
      !registersNode || nodename === before.nodeName ||
      nameSettingsOf(config) !== before.nameSettings
    ) return [];
    return [{
      item: nodename,
      message:
        `the node name has changed from "${before.nodeName}" to "${nodename}" without a patch`,
    }];
  },
  "settings": ({ talos: { staticPods, outcomes } }) => [
    ...staticPods.flatMap(({ name, missingFlags = [] }) =>
      missingFlags.map((flag) => ({
        item: `${name}/${flag}`,
        message: `Talos cannot render ${name} with --${flag}`,
      }))
    ),
    ...(outcomes?.staleAddresses ?? []).map((item) => ({
      item,
      message:
        `no address matches the node IP subnets; the kubelet keeps ${item} only until a reboot`,
    })),
  ],
  "node-settings": withWorkloads(({ settings }, { talos }) =>
    (talos.outcomes?.nodeSettings ?? []).filter((each) => !settings.includes(each))
      // A value may come from a secret.
      .map((each) => ({
        item: hashOf(each),
        message: `the Node lacks the configured ${each.split("=")[0]}`,
      }))
  ),
  "diagnostics": ({ talos }) => diagnosticFaults(talos.outcomes?.diagnostics ?? []).map(asFault),
  "controllers": ({ talos, machineMs }) => {
    const { controllers = [] } = talos.outcomes ?? {};
    if (typeof controllers === "string") return controllers;
    return controllers.filter(({ untilMs }) => untilMs >= machineMs)
      .map(({ name }) => ({ item: name, message: `the Talos controller ${name} fails` }));
  },
  "pressure": withWorkloads(({ pressure }) => pressureFaults(pressure).map(asFault)),
  "pods": withWorkloads((workloads, sources, before) => {
    const ranBefore = ({ uid }: NodePod): boolean => before.pods.includes(hashOf(uid));
    const context = { ...sources, before, ranBefore };
    return [
      ...findLostPods(workloads, sources, before),
      ...findUnready(workloads, context),
      ...findWithoutRoom(workloads, context),
    ];
  }),
  "daemon-sets": withWorkloads(({ pods, downElsewhere }, { machineMs }, before) =>
    before.daemonSets.flatMap((item) => {
      const own = pods.filter(({ daemonSet }) => daemonSet === item);
      const [pod] = own;
      // Without a pod, the DaemonSet was deleted or redeployed, or no longer selects the node.
      if (pod === undefined || own.some(({ isReady }) => isReady)) return [];
      const isDown = downElsewhere.includes(item);
      const isInconclusive = isDown || awaitsProbe(pod, machineMs);
      const message = `the pod of DaemonSet ${pod.owner} is not ready` +
        (pod.reason && ` (${pod.reason})`) +
        (isDown ? ", as on most other nodes" : "");
      return { item, message, isInconclusive, isStarting: STARTING.includes(pod.reason) };
    })
  ),
};

function asFault({ reason: { message }, ...rest }: MachineFault): Fault {
  return { ...rest, message };
}

function withWorkloads(
  run: (workloads: NodeWorkloads, sources: Sources, before: OutcomeBaseline) => Fault[],
): Run {
  return (sources, before) =>
    typeof sources.workloads === "string"
      ? sources.workloads
      : run(sources.workloads, sources, before);
}

/** A Failed pod stays in the API, so it counts only while its cause may remain. */
function findLostPods(
  workloads: NodeWorkloads,
  sources: Sources,
  before: OutcomeBaseline,
): Fault[] {
  const { pods, pressure } = workloads;
  const ranBefore = ({ uid }: NodePod): boolean => before.pods.includes(hashOf(uid));
  // A new pod of a new or failing controller may be rejected for reasons of its own.
  const belongsHere = (pod: NodePod): boolean =>
    ranBefore(pod) || before.owners.includes(hashOf(pod.owner));
  const isReplacedHere = ({ owner }: NodePod): boolean =>
    owner !== "" &&
    pods.some((pod) => pod.owner === owner && pod.phase === "Running" && !ranBefore(pod));
  return pods.flatMap((pod) => {
    const { name, phase, reason } = pod;
    if (
      phase !== "Failed" || !pod.isEndedByKubelet || EXPECTED_ENDS.includes(reason) ||
      !belongsHere(pod)
    ) return [];
    if (reason === "Evicted") {
      // Without pressure, a pod is evicted only for exceeding its own limits.
      const isNew = pressure.some((type) => !before.faults.includes(`pressure/${type}`));
      return isNew ? { item: name, message: `the kubelet has evicted pod ${name}` } : [];
    }
    if (admissionOf(sources) === before.admission || pod.hasCapacityGrown || isReplacedHere(pod)) {
      return [];
    }
    return { item: name, message: `the kubelet has rejected pod ${name} (${reason})` };
  });
}

/** Records what works on a machine; `undefined` if the machine does not answer. */
export function baselineOf(evidence: Evidence): OutcomeBaseline | undefined {
  const sources = sourcesOf(evidence);
  if (sources === undefined) return undefined;
  const { talos, workloads, machineMs, config } = sources;
  const pods = typeof workloads === "string" ? [] : workloads.pods;
  const { ended = [], present = [] } = Object.groupBy(
    pods,
    ({ phase }) => phase === "Failed" || phase === "Succeeded" ? "ended" : "present",
  );
  const failing = ended.filter(({ isEndedByKubelet }) => isEndedByKubelet).map(({ owner }) =>
    owner
  );
  const owners = new Set(present.map(({ owner }) => owner)).difference(new Set(["", ...failing]));
  const working = pods
    .filter(({ isReady, unstableUntilMs }) => isReady && unstableUntilMs < machineMs);
  const baseline = create(OutcomeBaselineSchema, {
    healthChecks: evidence.healthChecks,
    nodeName: talos.nodename,
    nameSettings: nameSettingsOf(config),
    daemonSets: [...new Set(working.flatMap(({ daemonSet }) => daemonSet || []))],
    pods: present.map(({ uid }) => hashOf(uid)),
    owners: [...owners].map(hashOf),
    admission: admissionOf(sources),
    applications: listWorking(pods, machineMs),
    leaders: typeof workloads === "string" ? [] : [...workloads.leaders],
    ...typeof workloads === "object" && !evidence.acceptsMisfits &&
      { scheduling: schedulingBaselineOf(workloads, machineMs) },
  });
  for (const check of OUTCOME_CHECKS) {
    const faults = CHECKS[check](sources, baseline);
    if (typeof faults === "string") continue;
    baseline.checks.push(check);
    baseline.faults.push(...faults.map(({ item }) => `${check}/${item}`));
  }
  return baseline;
}

/** Whether one of the calls that only the outcome checks need has failed. */
export function hasFailedCall({ components, node }: Evidence): boolean {
  return typeof components === "object" && typeof components.outcomes?.controllers === "string" ||
    typeof node === "object" && typeof node.workloads === "string";
}

/** Adds the faults that the baseline does not have. A check that cannot run is inconclusive. */
export function withOutcomes(
  observation: Observation,
  evidence: Evidence,
  before: OutcomeBaseline,
): Observation {
  const sources = sourcesOf(evidence);
  if (sources === undefined) return observation;
  const findings = OUTCOME_CHECKS.filter((check) => before.checks.includes(check)).flatMap(
    (check): Finding[] => {
      const faults = CHECKS[check](sources, before);
      if (typeof faults !== "string") {
        return faults.filter(({ item }) => !before.faults.includes(`${check}/${item}`)).map((
          fault,
        ) => ({ check, ...fault }));
      }
      return sources.talos.registersNode || check === "controllers"
        ? [{ check, message: `the outcome is unknown: ${faults}`, isInconclusive: true }]
        : [];
    },
  ).map((finding) => ({ ...finding, message: finding.message.slice(0, MAX_MESSAGE_LENGTH) }));
  const restarts = (typeof sources.workloads === "string" ? [] : sources.workloads.pods)
    .filter(({ daemonSet }) => before.daemonSets.includes(daemonSet))
    .map(({ uid, restarts }) => `${uid} ${restarts}`);
  // Talos's diagnostics name the cause of other findings.
  const { causes = [], others = [] } = Object.groupBy(
    findings,
    ({ check }) => check === "diagnostics" ? "causes" : "others",
  );
  return {
    ...observation,
    findings: [...causes, ...observation.findings, ...others],
    instances: { ...observation.instances, "daemon-sets": restarts.sort().join() },
  };
}

function sourcesOf(evidence: Evidence): Sources | undefined {
  const { components: talos, node, config = "", isControlPlane } = evidence;
  if (typeof talos === "string" || talos.outcomes === undefined) return undefined;
  const known = { talos, config, isControlPlane };
  if (typeof node === "string") return { ...known, workloads: node, machineMs: Infinity };
  const { workloads = "the machine has no Node", renewTime = "" } = node ?? {};
  return { ...known, workloads, machineMs: Date.parse(renewTime) || Infinity };
}

function admissionOf({ talos, workloads }: Sources): string {
  if (typeof workloads === "string") return "";
  return hashOf([talos.kubeletSpec?.rendered, workloads.allocatable, workloads.osImage]);
}

function nameSettingsOf(config: string): string {
  return hashOf(
    parseDocuments(config).flatMap(({ kind, value }) =>
      kind === "HostnameConfig"
        ? [value]
        : NAME_SETTINGS.flatMap((path) => valueAt(value, ...path.split(".")) ?? [])
    ),
  );
}

/** Talos sends the keys of a map in any order. */
function hashOf(value: unknown): string {
  const text = JSON.stringify(
    value,
    (_key, inner) =>
      asTree(inner) === inner ? Object.keys(inner).sort().map((key) => [key, inner[key]]) : inner,
  );
  return createHash("sha256").update(text).digest("base64url").slice(0, 8);
}
