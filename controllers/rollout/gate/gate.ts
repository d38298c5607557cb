// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * One observation of a machine, by the checks of the health gate. It keeps no history.
 *
 * Evidence is collected on demand, so a machine that is not part of an operation costs nothing.
 * Watches supply it, but an observation that lets a machine pass needs answers from the machine and
 * from the API server, because a silent watch may be dead.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import {
  group,
  lookup,
  one,
  parent,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { AppliedPatches } from "../../../resources/config/config_rollback.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import { LIVE_STATUS } from "../../shared/live_status.ts";
import { TARGET } from "../../shared/talos_target.ts";
import {
  evaluate,
  type Evidence,
  type Finding,
  type Observation,
} from "../../safety/evidence/checks.ts";
import { HEALTH_CHECK_INPUTS, withHealthChecks } from "../../safety/evidence/check_evidence.ts";
import type { CheckCalls } from "../../safety/evidence/health_checks.ts";
import {
  collectEvidence,
  type EvidencePorts,
  type Subject,
} from "../../safety/evidence/evidence.ts";
import { withOutcomes } from "../../safety/evidence/outcomes.ts";
import { hasHadGoodPatches } from "./restored_patches.ts";
import type { ClusterMaintenanceSpec } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { isRevisionOf } from "../../safety/evidence/workloads.ts";

/** The external dependencies of the health gate. */
export interface HealthPorts extends EvidencePorts {
  readonly kubernetes: EvidencePorts["kubernetes"] & CheckCalls;
  readonly clock: Pick<Clock, "nowMs">;
}

const INPUTS = {
  member: one(ClusterMachine),
  machine: one(Machine),
  cluster: parent(Cluster, LABEL_CLUSTER),
  applied: one(ClusterMachineConfigStatus),
  failure: one(HealthGateFailure),
  patches: one(AppliedPatches),
  secret: parent(ClusterSecret, LABEL_CLUSTER),
  live: LIVE_STATUS,
  target: TARGET,
  maintenance: parent(ClusterMaintenance, LABEL_CLUSTER),
  risks: lookup(ClusterRiskStatus, RiskAcknowledgement),
  ...KUBERNETES_TARGET_INPUTS,
  ...HEALTH_CHECK_INPUTS,
};

/** The input that lets a controller's `gather` use the gate. It triggers no reconciliation. */
export const HEALTH_SOURCES = unread(quiet(group(INPUTS)));

/** Reads {@linkcode HEALTH_SOURCES}. */
export type HealthReader = ReaderOf<typeof INPUTS>;

/** The interval at which a caller repeats a check that has not passed, in ms. */
export const HEALTH_POLL_MS = 1_000;

/** How long watches alone stand for an observation that lets no machine pass, in ms. */
export const WATCHED_MS = 15_000;

/** What a caller lends to an observation. */
export interface Observing {
  readonly ports: HealthPorts;
  readonly reader: HealthReader;
  readonly signal: AbortSignal;
}

/** The result of {@linkcode observe}. */
export interface Observed {
  readonly evidence: Evidence;
  readonly observation: Observation;
  readonly boot: string;
  readonly maintenance: ClusterMaintenanceSpec | undefined;
}

/**
 * The checks that fail now. An unreachable machine fails them, and causes no exception. A caller that
 * only reports them passes {@linkcode WATCHED_MS}.
 */
export async function inspect(
  id: string,
  observing: Observing,
  maxAgeMs = 0,
): Promise<readonly Finding[]> {
  return (await observe(id, observing, { maxAgeMs })).observation.findings;
}

async function acceptsMisfits(cluster: string, reader: HealthReader): Promise<boolean> {
  for (const { id, code } of (await reader.find(ClusterRiskStatus, cluster))?.spec.risks ?? []) {
    if (code !== RiskReason.WorkloadWithoutRoom.code) continue;
    if (await reader.find(RiskAcknowledgement, id)) return true;
  }
  return false;
}

/** Observes a machine once, without recording anything. */
export async function observe(
  id: string,
  { ports, reader, signal }: Observing,
  options: Partial<Pick<Subject, "baseline" | "maxAgeMs" | "onChange">> = {},
): Promise<Observed> {
  const { baseline: before, maxAgeMs = 0, onChange } = options;
  const { labels = {} } = (await reader.find(ClusterMachine, id))?.metadata ?? {};
  const facts = await readInputs(INPUTS, { metadata: { id, labels } }, reader);
  const isControlPlane = LABEL_CONTROL_PLANE_ROLE in labels;
  // In this step of a Kubernetes CA rotation no pod trusts the API. The next step restarts them.
  const isCutOff = facts.secret?.spec.rotationStep === RotationStep.ISSUE_FIRST &&
    facts.secret.spec.extraCerts?.k8s !== undefined;
  const isRestored = hasHadGoodPatches({
    failure: facts.failure?.spec,
    patches: facts.patches?.spec,
    changedMs: instantMs(facts.applied?.spec.lastChange?.time),
    nowMs: ports.clock.nowMs(),
  });
  const { exemptWorkloads } = settingsOf(facts.cluster?.metadata);
  const isJudged = (revision: string): boolean =>
    !isCutOff && !isRestored && !isRevisionOf(revision, exemptWorkloads);
  const baseline = typeof before === "object"
    ? {
      ...before,
      applications: before.applications.filter(isJudged),
      ...isCutOff && { daemonSets: [] },
    }
    : before;
  const collected = await collectEvidence(ports, {
    baseline,
    maxAgeMs,
    onChange,
    isControlPlane,
    live: facts.machine?.spec.connected === true ? facts.live : undefined,
    target: facts.target,
    cluster: await findKubernetesTarget(labels[LABEL_CLUSTER] ?? "", reader),
  }, signal);
  const evidence = {
    ...collected,
    config: facts.applied?.spec.redactedCurrentMachineConfig,
    acceptsMisfits: before === "new" && await acceptsMisfits(labels[LABEL_CLUSTER] ?? "", reader),
  };
  const observation = evaluate(evidence);
  const observed = {
    evidence,
    observation: typeof baseline === "object"
      ? withOutcomes(observation, evidence, baseline)
      : observation,
    boot: facts.target?.boot ?? "",
    maintenance: facts.maintenance?.spec,
  };
  return withHealthChecks(ports, observed, { id, labels, baseline, maxAgeMs }, reader, signal);
}
