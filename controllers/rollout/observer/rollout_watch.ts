// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps checking machines after a patch has passed their health gate, against the same baseline.
 * The watch holds no slot, so it delays nothing. A cluster without a recent change is not called.
 *
 * @module
 */

import { create, fromBinary } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  type FactsOf,
  lookup,
  many,
  one,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import {
  LateFailure_Verdict as Verdict,
  type SuspectPatch,
  type WatchedMachine,
  WatchedMachineSchema,
} from "../../../proto/gen/batuta/incident_pb.ts";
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
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import type { HistoryPort } from "../../shared/change_port.ts";
import { BOOT } from "../../shared/talos_target.ts";
import { baselineOf } from "../../safety/evidence/outcomes.ts";
import { toleratedOf } from "../../safety/guards/slot_state.ts";
import { HEALTH_SOURCES, type HealthPorts, observe, WATCHED_MS } from "../gate/gate.ts";
import { findSuspects } from "./suspects.ts";
import { planWatch, WATCH_POLL_MS, type WatchFacts } from "./watch_plan.ts";
import {
  hasReachedAll,
  isDisturbed,
  machineOf,
  type Member,
  type SampleFacts,
  selectUnchanged,
  updateSample,
} from "./watch_sample.ts";
import { advanceSymptoms, hasLeftNode, type Symptoms } from "./watch_symptoms.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";

/** The external dependencies of this controller. */
export interface WatchPorts extends HealthPorts {
  readonly history: HistoryPort;
  readonly patchText: (patch: Resource<typeof ConfigPatch>) => string;
}

// A watch is polled. These inputs only start it, and follow its verdict.
const INPUTS = {
  current: quiet(one(RolloutWatch)),
  applied: many(AppliedPatches, LABEL_CLUSTER),
  rollbacks: many(ConfigRollback, LABEL_CLUSTER),
  maintenance: one(ClusterMaintenance),
  others: lookup(
    ClusterMachineConfigStatus,
    ClusterMachineStatus,
    MachineDisruption,
    MachineSetSlots,
  ),
  boot: unread(quiet(BOOT)),
  health: HEALTH_SOURCES,
};

type Inputs = FactsOf<typeof INPUTS>;
type Reader = ReaderOf<typeof INPUTS>;
type Seen = ReadonlyMap<string, Symptoms & { readonly key: string }>;

interface Observing extends SampleFacts {
  readonly ports: WatchPorts;
  readonly reader: Reader;
  readonly signal: AbortSignal;
}

export function rolloutWatchController(ports: WatchPorts): Controller {
  const startedMs = ports.clock.nowMs();
  const seen = new Map<string, Seen>();
  return defineController({
    name: "incident.RolloutWatchController",
    primary: Cluster,
    inputs: INPUTS,
    output: RolloutWatch,
    keepsPrimary: false,
    isEager: true,
    gather: async ({ metadata: { id } }, reader, { inputs, signal }): Promise<WatchFacts> => {
      const { machines: stored = [], failure } = inputs.current?.spec ?? {};
      const suspect = failure?.verdict === Verdict.SUSPECTED ? failure : undefined;
      const members = await readMembers(inputs, reader);
      const boots = new Map<string, string>();
      for (const machine of stored.map(machineOf)) {
        const subject = { metadata: { id: machine, labels: {} } };
        boots.set(machine, (await readInputs({ boot: BOOT }, subject, reader)).boot);
      }
      const nowMs = ports.clock.nowMs();
      const observing = { ports, reader, signal, members, boots, suspect: suspect?.machine, nowMs };
      const sample = updateSample(stored, observing);
      const [symptoms, added] = await Promise.all([
        observeSample(sample, seen.get(id), observing, { startedMs, fault: suspect?.fault }),
        Promise.all(
          selectUnchanged(sample, observing).map((each) => takeBaseline(each, observing)),
        ),
      ]);
      if (symptoms.size > 0) seen.set(id, symptoms);
      else seen.delete(id);
      const late = inputs.rollbacks.filter(({ spec }) => spec.isLate);
      return {
        sample: [...sample, ...added.flat()],
        failure,
        members,
        symptoms,
        lateRollbacks: new Map(late.map(({ metadata, spec }) => [metadata.id, spec])),
        restoredMs: await findRestoredMs(
          late.find(({ metadata }) => metadata.id === suspect?.machine),
          reader,
        ),
        policy: inputs.maintenance?.spec,
        suspectsOf: (entry) => suspectsOf(ports, entry, inputs),
        startedMs,
        nowMs: ports.clock.nowMs(),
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
  for (const { metadata: { id, labels }, spec } of applied) {
    const [status, summary] = [statuses.get(id)?.spec, summaries.get(id)?.spec];
    const set = labels[LABEL_MACHINE_SET] ?? "";
    const isPending = spec.pending !== undefined;
    const slots = isPending ? (await reader.find(MachineSetSlots, set))?.spec.slots : undefined;
    members.set(id, {
      set,
      isControlPlane: LABEL_CONTROL_PLANE_ROLE in labels,
      applied: spec,
      isReady: summary?.ready === true,
      silentSinceMs: summary?.silentSince && instantMs(summary.silentSince),
      isInGate: isPending || Boolean(status?.gate),
      isDisrupted: disruptions.has(id) ||
        summary !== undefined && !staysInCluster({ spec: summary }),
      isRolledBack: restored.has(id),
      changes: isPending ? versionsOfChange(lastPatchChange({ ...spec, earlier: undefined })) : [],
      slot: slots?.find(({ machine, purpose }) => machine === id && purpose === ""),
    });
  }
  return members;
}

/** Observes the machines of the sample that have passed the health gate. */
async function observeSample(
  sample: readonly WatchedMachine[],
  before: Seen | undefined,
  { ports, reader, signal, members, suspect, nowMs }: Observing,
  { startedMs, fault }: { readonly startedMs: number; readonly fault: string | undefined },
): Promise<Seen> {
  const observed = sample.filter(({ boot }) => boot !== "").map(async (entry) => {
    const { slot, configSha256, boot } = entry;
    const [id, key] = [machineOf(entry), `${boot} ${configSha256}`];
    const last = before?.get(id)?.key === key ? before.get(id) : undefined;
    // Each machine that a large rollout changes triggers a reconcile.
    if (last && Math.abs(nowMs - last.observedMs) < WATCH_POLL_MS / 2) return [id, last] as const;
    // Watches are enough to find a fault. Calls must confirm it, and that it has healed.
    const maxAgeMs = last?.faults.size || id === suspect ? 0 : WATCHED_MS;
    // The health gate has judged the room. Later, only users and other changes take it away.
    const baseline = slot?.baseline && { ...slot.baseline, scheduling: undefined };
    const { evidence, observation } = await observe(
      ports,
      id,
      reader,
      signal,
      baseline,
      maxAgeMs,
    );
    const symptoms = advanceSymptoms(last, observation, {
      tolerated: slot ? toleratedOf(slot) : [],
      isDisturbed: id !== suspect && isDisturbed(entry, members),
      hasReachedAll: hasReachedAll(entry, sample, { members, suspect }),
      isResumed: instantMs(slot?.since) < startedMs,
      ...id === suspect && fault !== undefined &&
        { suspected: fault, hasLeft: hasLeftNode(fault, evidence, baseline) },
      nowMs: ports.clock.nowMs(),
    });
    return [id, { ...symptoms, key }] as const;
  });
  return new Map(await Promise.all(observed));
}

/** The entry of an unchanged machine; none if it does not answer. */
async function takeBaseline(
  machine: string,
  { ports, reader, signal, members, nowMs }: Observing,
): Promise<WatchedMachine[]> {
  const { evidence, observation, boot } = await observe(ports, machine, reader, signal, "new");
  const tolerated = observation.findings.map(({ check }) => check);
  if (tolerated.includes("talos-api")) return [];
  const slot = {
    machine,
    tolerated,
    wasWell: tolerated.length === 0,
    baseline: baselineOf(evidence),
    since: timestampFromMs(nowMs),
  };
  const configSha256 = members.get(machine)?.applied.configSha256 ?? "";
  return [create(WatchedMachineSchema, { slot, boot, configSha256 })];
}

async function findRestoredMs(
  rollback: Resource<typeof ConfigRollback> | undefined,
  reader: Reader,
): Promise<number | undefined> {
  if (rollback?.spec.restored === undefined) return undefined;
  const status = (await reader.find(ClusterMachineConfigStatus, rollback.metadata.id))?.spec;
  return status?.lastChange &&
      status.clusterMachineConfigSha256 !== rollback.spec.failure?.configSha256
    ? instantMs(status.lastChange.time)
    : undefined;
}

/** The latest change of each patch that the machine has got. */
function suspectsOf(
  { history, patchText }: WatchPorts,
  entry: WatchedMachine,
  { applied }: Inputs,
): SuspectPatch[] {
  const metadata = applied.find(({ metadata }) => metadata.id === machineOf(entry))?.metadata;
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
