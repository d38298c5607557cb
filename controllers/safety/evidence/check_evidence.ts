// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the cluster's health checks as part of the observation of one machine. A cluster without
 * checks costs no call.
 *
 * @module
 */

import { MachineDisruptionSpec_Step as Step } from "../../../proto/gen/batuta/disruption_pb.ts";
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
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { findKubernetesTarget } from "../../shared/kubernetes_target.ts";
import {
  type AnsweredCheck,
  baselineOfChecks,
  changeMsOf,
  countInService,
  hasFailedElsewhere,
  hasLostMachine,
  judgeChecks,
} from "./check_outcomes.ts";
import { type HealthCheck, keyOfCheck, listHealthChecks } from "./check_syntax.ts";
import type { Evidence, Observation } from "./checks.ts";
import { findLastPass, noteObservedPass } from "./later_passes.ts";
import { askCheck, type CheckPorts } from "./shared_checks.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { isExemptFromChecks } from "../../../resources/cluster/member_state.ts";
import { listDrained } from "../../../resources/maintenance/drains.ts";
import { CLUSTER_CHECK_INPUTS, findClusterChecks } from "./cluster_checks.ts";

/** The inputs of {@linkcode withHealthChecks}. */
export const HEALTH_CHECK_INPUTS = {
  ofChecks: lookup(
    Cluster,
    ClusterDisruptions,
    ClusterMachineConfigStatus,
    ClusterMachineStatus,
    MachineDisruption,
    MachineSet,
    MachineSetSlots,
  ),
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
  if (checks.length === 0) return observed;
  const target = await findKubernetesTarget(cluster, reader);
  const ask = (asked: readonly HealthCheck[], sinceMs: number): Promise<AnsweredCheck[]> =>
    Promise.all(asked.map(async (check) => ({
      check,
      ...await askCheck(ports, {
        ...{ cluster, target, check, sinceMs },
        maxAgeMs: Math.min(maxAgeMs, MAX_AGE_MS),
      }, signal),
    })));
  const listMembers = async () =>
    await reader.list(ClusterMachineStatus, { labels: { [LABEL_CLUSTER]: cluster } });
  if (before === "new") {
    const machines = countInService(await listMembers(), ports.clock.nowMs());
    const taken = baselineOfChecks(await ask(checks, 0), {
      earlier: await listEarlierBaselines(id, cluster, reader),
      boot,
      nowMs: ports.clock.nowMs(),
    });
    return { ...observed, evidence: { ...evidence, healthChecks: { ...taken, ...machines } } };
  }
  const set = await reader.find(MachineSetSlots, labels[LABEL_MACHINE_SET] ?? "");
  const holdsSlot = set?.spec.slots.some((slot) => slot.machine === id);
  const keys = [...before.passed, ...before.unanswered, ...holdsSlot ? [] : before.broken];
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
  const downSinceMs = await readDownTimes(later, reader, after.nowMs);
  const failed = all.filter(({ result }) => result.kind !== "passed");
  const keysOf = (some: readonly AnsweredCheck[]) => some.map(({ check }) => keyOfCheck(check));
  if (failed.length === 0 && all.length > 0) {
    await noteObservedPass(ports, { cluster, keys: keysOf(all), listMembers });
  }
  const members = failed.length > 0 && await listMembers();
  const isExplained = members &&
    (hasFailedElsewhere(members, { ...after, disruptions: later }) ||
      hasLostMachine(members, findLastPass(ports, { cluster, keys: keysOf(failed) }, before)));
  // The other machine may need this slot for its fix. The check then holds the unchanged machines.
  const answers = isExplained && holdsSlot ? all.filter((each) => !failed.includes(each)) : all;
  const { findings, ...rest } = judgeChecks(answers, {
    ...after,
    ...later?.grants.length ? { disruptions: later, downSinceMs } : {},
    isExplained,
  });
  return {
    ...observed,
    observation: { ...observation, ...rest, findings: [...observation.findings, ...findings] },
  };
}

/** For each requested drain: when its last pod left, or its machine went down. */
async function readDownTimes(
  disruptions: Parameters<typeof listDrained>[0],
  reader: Reader,
  nowMs: number,
): Promise<Map<string, number>> {
  const downSinceMs = new Map<string, number>();
  for (const drained of listDrained(disruptions)) {
    const member = await reader.find(ClusterMachineStatus, drained);
    if (isExemptFromChecks(member)) {
      downSinceMs.set(drained, instantMs(member?.spec.silentSince) || nowMs);
      continue;
    }
    const drain = (await reader.find(MachineDisruption, drained))?.spec;
    if (drain) {
      downSinceMs.set(drained, drain.step === Step.READY ? instantMs(drain.since) : nowMs);
    }
  }
  return downSinceMs;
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
