// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the cluster's health checks as part of the observation of one machine. A cluster without
 * checks costs no call.
 *
 * @module
 */

import { lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import { instantMs, type Metadata } from "../../../lib/cosi/resource.ts";
import type {
  HealthCheckBaseline,
  MachineSlot,
  OutcomeBaseline,
} from "../../../proto/gen/batuta/rollout_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { KubernetesHealthCheck } from "../../../resources/kubernetes/health_check.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { findKubernetesTarget } from "../../shared/kubernetes_target.ts";
import { type AnsweredCheck, baselineOfChecks, changeMsOf, judgeChecks } from "./check_outcomes.ts";
import { type HealthCheck, keyOfCheck, listHealthChecks } from "./check_syntax.ts";
import type { Evidence, Observation } from "./checks.ts";
import {
  hashOtherMachines,
  hasOtherChange,
  isSlotAwaited,
  OTHER_CHANGE_SOURCES,
} from "./other_changes.ts";
import { askCheck, type CheckPorts } from "./shared_checks.ts";
import { CLUSTER_CHECK_INPUTS, findClusterChecks } from "./cluster_checks.ts";

/** The inputs of {@linkcode withHealthChecks}. */
export const HEALTH_CHECK_INPUTS = {
  ofChecks: lookup(
    Cluster,
    ClusterDisruptions,
    ClusterMachineConfigStatus,
    KubernetesHealthCheck,
    MachineSet,
    MachineSetSlots,
  ),
  ofOtherChanges: OTHER_CHANGE_SOURCES,
  ...CLUSTER_CHECK_INPUTS,
};

type Reader = ReaderOf<typeof HEALTH_CHECK_INPUTS>;

/** What is known about a machine without the health checks. */
interface Observed {
  readonly evidence: Evidence;
  readonly observation: Observation;
  readonly boot: string;
}

/** The machine that is observed. */
export interface CheckedMachine extends Pick<Metadata, "id" | "labels"> {
  readonly baseline: OutcomeBaseline | "new" | undefined;
  /** With 0, the observation may let the machine pass. */
  readonly maxAgeMs: number;
}

/** An observation that lets no machine pass accepts a passed check of this age, in ms. */
const MAX_AGE_MS = 5_000;

/** Adds the baseline of the health checks to the evidence, or their findings to the observation. */
export async function withHealthChecks<T extends Observed>(
  ports: CheckPorts,
  observed: T,
  machine: CheckedMachine,
  reader: Reader,
  signal: AbortSignal,
): Promise<T> {
  const { evidence, observation, boot } = observed;
  const { id, labels, baseline, maxAgeMs } = machine;
  const before = baseline === "new" ? baseline : baseline?.healthChecks;
  if (before === undefined || typeof evidence.components === "string") return observed;
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const healthChecks = await findClusterChecks(await reader.find(Cluster, cluster), reader);
  const checks = listHealthChecks(healthChecks);
  // The probes run the Jobs, whose failure is compared with this baseline too.
  const jobs = before === "new"
    ? await reader.list(KubernetesHealthCheck, { labels: { [LABEL_CLUSTER]: cluster } })
    : [];
  if (checks.length + jobs.length === 0) return observed;
  const target = await findKubernetesTarget(cluster, reader);
  const ask = (asked: readonly HealthCheck[], sinceMs: number): Promise<AnsweredCheck[]> =>
    Promise.all(asked.map(async (check) => ({
      check,
      ...await askCheck(ports, {
        ...{ cluster, target, check, sinceMs },
        maxAgeMs: Math.min(maxAgeMs, MAX_AGE_MS),
      }, signal),
    })));
  if (before === "new") {
    const otherMachines = await hashOtherMachines({ machine: id, cluster }, reader);
    const taken = baselineOfChecks(await ask(checks, 0), {
      earlier: await listEarlierBaselines(id, cluster, reader),
      boot,
      nowMs: ports.clock.nowMs(),
    });
    return { ...observed, evidence: { ...evidence, healthChecks: { ...taken, otherMachines } } };
  }
  const set = await reader.find(MachineSetSlots, labels[LABEL_MACHINE_SET] ?? "");
  const holdsSlot = set?.spec.slots.some((slot) => slot.machine === id);
  const keys = [...before.passed, ...holdsSlot ? [] : before.broken];
  const after = {
    ...{ machine: id, cluster, before, boot },
    configuredMs: instantMs(
      (await reader.find(ClusterMachineConfigStatus, id))?.spec.lastChange?.time,
    ),
    disruptions: (await reader.find(ClusterDisruptions, cluster))?.spec,
    nowMs: ports.clock.nowMs(),
  };
  const judged = checks.filter((check) => keys.includes(keyOfCheck(check)));
  const all = await ask(judged, changeMsOf(after));
  // A machine may have gone down while the checks ran.
  const later = (await reader.find(ClusterDisruptions, cluster))?.spec;
  const { findings, awaited } = judgeChecks(all, {
    ...after,
    ...later?.grants.length ? { disruptions: later } : {},
  });
  const isUncertain = holdsSlot && findings.length > 0 &&
    await hasOtherChange(after, before, reader);
  // The cause may be a machine that needs this slot for its fix. The failure then counts after the
  // gate, where it stops the rollout too.
  const isDeferred = isUncertain && await isSlotAwaited(after, labels, reader, "any");
  const counted = isDeferred ? [] : findings.map((each) => ({ ...each, isUncertain }));
  // A broken machine that an operation has taken down may not come back without that fix either.
  const isOtherDown = later?.grants.some((grant) => grant.machine !== id) === true;
  const holdsUpFix = holdsSlot && awaited !== undefined && isOtherDown &&
    await isSlotAwaited(after, labels, reader, "failing");
  const rest = awaited === undefined || holdsUpFix ? {} : { awaited };
  return {
    ...observed,
    observation: { ...observation, ...rest, findings: [...observation.findings, ...counted] },
  };
}

/** The baselines of the machines that are being changed, and of this machine's change in its rollout. */
async function listEarlierBaselines(
  id: string,
  cluster: string,
  reader: Reader,
): Promise<HealthCheckBaseline[]> {
  const held: MachineSlot[] = [];
  for (const set of await reader.list(MachineSet, { labels: { [LABEL_CLUSTER]: cluster } })) {
    const { slots = [], changed = [] } =
      (await reader.find(MachineSetSlots, set.metadata.id))?.spec ?? {};
    held.push(...slots, ...changed.filter(({ machine }) => machine === id));
  }
  return held.flatMap(({ baseline }) => baseline?.healthChecks ?? []);
}
