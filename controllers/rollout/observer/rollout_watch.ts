// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Relates the failures that the observer finds after the health gate to the patches and upgrades
 * that a cluster has got lately. It calls no machine and holds no slot, so it delays nothing.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  type FactsOf,
  lookup,
  many,
  narrowedMany,
  one,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { type SuspectPatch, type WatchedMachine } from "../../../proto/gen/batuta/incident_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  AppliedPatches,
  ConfigRollback,
  pinsAllPatches,
} from "../../../resources/config/config_rollback.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  lastPatchChange,
  patchOfVersion,
  versionsOfChange,
} from "../../../resources/config/patch_versions.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import type { HistoryPort } from "../../shared/change_port.ts";
import { BOOT } from "../../shared/talos_target.ts";
import { findSuspects } from "./suspects.ts";
import { findUpgradeReport, hasWorkloadFailure } from "./upgrade_suspects.ts";
import { MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";
import { planWatch, type WatchFacts } from "./watch_plan.ts";
import { machineOf, type Member, updateSample } from "./watch_sample.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";
import { type Clock } from "../../../lib/base/clock.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { MachineProblems } from "../../../resources/machine/machine_problems.ts";
import { CONFIG_PURPOSE } from "../../safety/guards/slot_state.ts";

/** The external dependencies of this controller. */
export interface WatchPorts {
  readonly clock: Pick<Clock, "nowMs">;
  readonly history: HistoryPort;
  readonly patchText: (patch: Resource<typeof ConfigPatch>) => string;
}

const INPUTS = {
  current: quiet(one(RolloutWatch)),
  applied: many(AppliedPatches, LABEL_CLUSTER),
  rollbacks: many(ConfigRollback, LABEL_CLUSTER),
  maintenance: one(ClusterMaintenance),
  observations: unread(
    narrowedMany(
      MachineObservation,
      LABEL_CLUSTER,
      (spec) => spec?.failure && [spec.phase, spec.fault],
    ),
  ),
  others: lookup(
    MachineProblems,
    ClusterMachineConfigStatus,
    ClusterMachineStatus,
    MachineDisruption,
    MachineRolloutStatus,
    MachineSetSlots,
    Rollout,
  ),
  boot: unread(quiet(BOOT)),
};

type Inputs = FactsOf<typeof INPUTS>;
type Reader = ReaderOf<typeof INPUTS>;

export function rolloutWatchController(ports: WatchPorts): Controller {
  return defineController({
    name: "incident.RolloutWatchController",
    primary: Cluster,
    inputs: INPUTS,
    output: RolloutWatch,
    keepsPrimary: false,
    isEager: true,
    gather: async (cluster, reader, { inputs }): Promise<WatchFacts> => {
      const { machines: stored = [], failures = [] } = inputs.current?.spec ?? {};
      const members = await readMembers(inputs, reader);
      const boots = new Map<string, string>();
      for (const machine of stored.map(machineOf)) {
        const subject = { metadata: { id: machine, labels: {} } };
        boots.set(machine, (await readInputs({ boot: BOOT }, subject, reader)).boot);
      }
      const nowMs = ports.clock.nowMs();
      return {
        sample: updateSample(stored, { members, boots, nowMs }),
        stored: failures,
        members,
        policy: inputs.maintenance?.spec,
        suspectsOf: (machine, entry) => suspectsOf(ports, machine, entry, inputs),
        afterUpgrade: await readUpgradeReport(cluster.metadata.id, reader),
        nowMs,
      };
    },
    plan: (_cluster, facts) => planWatch(facts),
  });
}

/** The machines of the cluster; none while nothing is watched and no machine is in the health gate. */
async function readMembers(
  { current, applied, rollbacks }: Inputs,
  reader: Reader,
): Promise<Map<string, Member>> {
  const members = new Map<string, Member>();
  const cluster = applied[0]?.metadata.labels[LABEL_CLUSTER];
  if (!cluster || !current && !applied.some(({ spec }) => spec.pending)) return members;
  const options = { labels: { [LABEL_CLUSTER]: cluster } };
  const byId = <R extends Pick<Resource<typeof Cluster>, "metadata">>(all: readonly R[]) =>
    new Map(all.map((each) => [each.metadata.id, each]));
  const statuses = byId(await reader.list(ClusterMachineConfigStatus, options));
  const summaries = byId(await reader.list(ClusterMachineStatus, options));
  const disruptions = byId(await reader.list(MachineDisruption, options));
  const restored = byId(rollbacks.filter(({ spec }) => pinsAllPatches(spec)));
  const observations = byId(await reader.list(MachineObservation, options));
  const problems = byId(await reader.list(MachineProblems, options));
  for (const { metadata: { id, labels }, spec } of applied) {
    const [status, summary] = [statuses.get(id)?.spec, summaries.get(id)?.spec];
    const set = labels[LABEL_MACHINE_SET] ?? "";
    const isPending = spec.pending !== undefined;
    const slots = isPending ? (await reader.find(MachineSetSlots, set))?.spec.slots : undefined;
    members.set(id, {
      set,
      observation: observations.get(id)?.spec,
      problems: problems.get(id)?.spec.problems.map(({ item }) => item),
      unreadySinceMs: summary?.unreadySince && instantMs(summary.unreadySince),
      applied: spec,
      isReady: summary?.ready === true,
      silentSinceMs: summary?.silentSince && instantMs(summary.silentSince),
      isInGate: isPending || Boolean(status?.gate),
      isDisrupted: disruptions.has(id) ||
        summary !== undefined && !staysInCluster({ spec: summary }),
      isRolledBack: restored.has(id),
      hasDrift: status?.drift !== undefined,
      changes: isPending ? versionsOfChange(lastPatchChange({ ...spec, earlier: undefined })) : [],
      slot: slots?.find(({ machine, purpose }) => machine === id && purpose === CONFIG_PURPOSE),
    });
  }
  return members;
}

async function readUpgradeReport(
  cluster: string,
  reader: Reader,
): Promise<WatchFacts["afterUpgrade"]> {
  const options = { labels: { [LABEL_CLUSTER]: cluster } };
  const failed = (await reader.list(MachineObservation, options)).filter(hasWorkloadFailure);
  if (failed.length === 0) return undefined;
  return findUpgradeReport({
    failed,
    records: await reader.list(MachineRolloutStatus, options),
    rollouts: await reader.list(Rollout, options),
    members: await reader.list(ClusterMachineStatus, options),
    isDisrupted: (await reader.list(MachineDisruption, options)).length > 0,
  }) ?? {};
}

/** The latest change of each patch that the machine has got. */
function suspectsOf(
  { history, patchText }: WatchPorts,
  machine: string,
  entry: WatchedMachine,
  { applied }: Inputs,
): SuspectPatch[] {
  const metadata = applied.find(({ metadata }) => metadata.id === machine)?.metadata;
  const changedMs = instantMs(entry.slot?.since);
  return metadata === undefined ? [] : findSuspects({
    machine: metadata,
    history: history.list(),
    goodMs: changedMs,
    changedMs,
    diff: "",
    changed: entry.changes.map(patchOfVersion),
    earlier: [],
    textOf: (bytes) => patchText({ metadata, spec: fromBinary(ConfigPatch.schema, bytes) }),
  });
}
