// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the nodes that wait for the drain rule, in the state that each operation stores. @module */

import { isCordonRequested } from "../../safety/guards/pending_operations.ts";
import {
  derived,
  every,
  first,
  group,
  type Labelled,
  lookup,
  narrowedMany,
  one,
  parent,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  type MachineRolloutStatusSpec,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachineIdentity } from "../../../resources/cluster/cluster_machine.ts";
import { waitsForReplicas } from "../../../resources/cluster/disruption_budget.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  ClusterDisruptions,
  DisruptionRequest,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";
import {
  isRolledBack,
  isUnfinished,
  keyOfChange,
  operationOf,
  queuedRollouts,
  type RolloutOperation,
} from "../../../resources/rollout/machine_rollouts.ts";
import { RiskPolicy } from "../../../resources/risk/risk.ts";
import type { Overrides } from "../../../resources/maintenance/hold.ts";
import { asGuarded, findRefusal } from "../../safety/guards/guards.ts";
import { HOLD_INPUTS, readHolds } from "../../safety/guards/holds.ts";
import {
  isCanaryDrain,
  isInPlaceChange,
  isNetworkChange,
} from "../../safety/guards/operation_ids.ts";
import { MACHINE_SETTINGS } from "../../shared/machine_settings.ts";
import { SESSION } from "../observer/verdict.ts";
import { drainRequestOf } from "./decision.ts";
import type { DrainRequest, RolloutNodes } from "./facts.ts";
import { ClusterRolloutControl } from "../../../resources/maintenance/cluster_maintenance.ts";

type ConfigStatus = Resource<typeof ClusterMachineConfigStatus>;

/** During a CA rotation a new pod may be unable to start. */
export const IS_ROTATING = derived(
  { secret: parent(ClusterSecret, LABEL_CLUSTER) },
  ({ secret }) => (secret?.spec.rotationStep ?? RotationStep.NONE) !== RotationStep.NONE,
);

/** Whether a machine waits for the drain rule, unless it is broken. */
export const WAITS_FOR_REPLICAS = quiet(derived(
  { settings: MACHINE_SETTINGS, policy: first(every(RiskPolicy)), isRotating: IS_ROTATING },
  ({ settings, policy, isRotating }) =>
    settings.drain !== "none" && waitsForReplicas(settings, policy) && !isRotating,
));

const MACHINE_INPUTS = {
  identity: one(ClusterMachineIdentity),
  records: one(MachineRolloutStatus),
  settings: MACHINE_SETTINGS,
  session: SESSION,
  waits: WAITS_FOR_REPLICAS,
};

/** The inputs, for a Cluster. */
export const REQUEST_SOURCES = unread(group({
  disruptions: narrowedMany(
    MachineDisruption,
    LABEL_CLUSTER,
    (spec) => spec && isDraining(spec) ? [spec.step, spec.hasListedPods] : undefined,
  ),
  configs: narrowedMany(
    ClusterMachineConfigStatus,
    LABEL_CLUSTER,
    (spec) => spec?.disruptionTicket || undefined,
  ),
  records: narrowedMany(MachineRolloutStatus, LABEL_CLUSTER, (spec) => spec?.desired),
  controls: one(ClusterRolloutControl),
  budget: lookup(ClusterDisruptions, Rollout),
  machine: quiet(group({ ...MACHINE_INPUTS, ...HOLD_INPUTS })),
}));

type Reader = ReaderOf<{ sources: typeof REQUEST_SOURCES }>;

const OPERATIONS: Partial<Record<Purpose, RolloutOperation>> = {
  [Purpose.CONFIG]: "config",
  [Purpose.UPGRADE]: "upgrade",
  [Purpose.REBOOT]: "reboot",
};

/** The phases in which a machine runs a change. */
const RUNNING = [Phase.VERIFYING, Phase.PASSED, Phase.FAILED, Phase.DEGRADED];

/** At most one request for each machine. */
export async function listRequests(
  cluster: string,
  reader: Reader,
  nowMs: number,
): Promise<DrainRequest[]> {
  const options = { labels: { [LABEL_CLUSTER]: cluster } };
  const requests = new Map<string, DrainRequest>();
  for (const status of await reader.list(ClusterMachineConfigStatus, options)) {
    if (isInPlaceChange(status.spec.disruptionTicket)) {
      requests.set(status.metadata.id, await ofInPlaceChange(status, reader, nowMs));
    }
  }
  for (const disruption of await reader.list(MachineDisruption, options)) {
    if (isDraining(disruption.spec)) {
      requests.set(disruption.metadata.id, await ofDisruption(disruption, reader, nowMs));
    }
  }
  const accepted = await readAccepted(cluster, reader);
  return [...requests.values()].map((request) => ({
    ...request,
    accepted: [
      ...request.accepted ?? [],
      ...request.keys.flatMap((key) => accepted.get(key) ?? []),
    ],
  }));
}

/** By key, the workloads whose downtime is accepted. A later rollout of the same change has another ID. */
async function readAccepted(cluster: string, reader: Reader): Promise<Map<string, string[]>> {
  const { rollouts = [] } = (await reader.find(ClusterRolloutControl, cluster))?.spec ?? {};
  const controls = rollouts.filter(({ acceptedWorkloads }) => acceptedWorkloads.length > 0);
  if (controls.length === 0) return new Map();
  const stored = await reader.list(Rollout, { labels: { [LABEL_CLUSTER]: cluster } });
  const keys = new Map(
    stored.flatMap(({ spec }) => spec.ended ? [] : [[spec.id, keyOfChange(spec.change)] as const]),
  );
  return new Map(
    controls.map((each) => [keys.get(each.rollout) ?? each.rollout, each.acceptedWorkloads]),
  );
}

/** Whether a disruption is emptying its node, or may have it down. */
export function isDraining({ step, purpose }: MachineDisruptionSpec): boolean {
  if (purpose === Purpose.CANARY) return false;
  // Nothing follows a requested drain, and a user may lift its cordon.
  return step === Step.DRAIN || (step === Step.READY && purpose !== Purpose.DRAIN);
}

/** How far the rollout of these changes is. It has ended if no node is pending. */
export async function readRolloutNodes(
  cluster: string,
  keys: readonly string[],
  reader: Reader,
): Promise<RolloutNodes> {
  const machines = [];
  const labels = { [LABEL_CLUSTER]: cluster };
  for (const { metadata: { id }, spec } of await reader.list(MachineRolloutStatus, { labels })) {
    const node = (await reader.find(ClusterMachineIdentity, id))?.spec.nodename;
    const all = spec.rollouts.filter(({ isSuperseded }) => !isSuperseded);
    const own = all.filter(({ change }) => keys.includes(keyOfChange(change)));
    if (node) machines.push({ machine: id, node, all, own: own.length === keys.length ? own : [] });
  }
  const pending = machines.filter(({ own }) => own.some(isPending));
  const queuedMs = Math.min(...pending.map(({ own }) => instantMs(own[0]?.queued)));
  // One change often comes as a patch for each machine or set, so those nodes are not unchanged.
  const isOfPatch = pending.some(({ own }) => own.some(isPatch));
  const isSibling = (record: MachineRollout): boolean =>
    isOfPatch && isPatch(record) && instantMs(record.received) >= queuedMs;
  const changed = machines.flatMap(({ machine, node, all, own }) => {
    const records = own.length > 0 ? own : all.filter(isSibling);
    const running = records.filter(({ phase }) => RUNNING.includes(phase));
    const sinceMs = Math.max(...running.map(({ received }) => instantMs(received)));
    // All reboots have one key.
    const isEarlierReboot = running.some(isReboot) && sinceMs < queuedMs;
    return running.length === 0 || records.some(isPending) || isEarlierReboot
      ? []
      : [[node, { machine, sinceMs }] as const];
  });
  return {
    keys,
    isRolledBack: machines.some(({ own }) => own.some(isRolledBack)),
    isPlainReboot: machines.some(({ own }) => own.length > 0 && own.every(isReboot)),
    changed: new Map(changed),
    pending: new Set(pending.map(({ node }) => node)),
  };
}

function isPending(record: MachineRollout): boolean {
  return isUnfinished(record) && !record.isSkipped && !RUNNING.includes(record.phase);
}

function isPatch({ change }: MachineRollout): boolean {
  return change?.kind === Kind.PATCH;
}

function isReboot(record: MachineRollout): boolean {
  return operationOf(record) === "reboot";
}

async function ofInPlaceChange(
  status: ConfigStatus,
  reader: Reader,
  nowMs: number,
): Promise<DrainRequest> {
  const { disruptionTicket: id, applyingSha256, trial } = status.spec;
  const { request } = await readMachine(status, id, Purpose.CONFIG, reader);
  const kind = isCanaryDrain(id) ? "canary" : "inPlace";
  if (applyingSha256 === "" || trial !== undefined) return { ...request, kind, stage: "changing" };
  return {
    ...request,
    kind,
    changesNetwork: isNetworkChange(id),
    stage: await isHeld(status, Purpose.CONFIG, reader, nowMs, { withoutReboot: true })
      ? "suspended"
      : "draining",
  };
}

async function ofDisruption(
  disruption: Resource<typeof MachineDisruption>,
  reader: Reader,
  nowMs: number,
): Promise<DrainRequest> {
  const { spec } = disruption;
  const { purpose, step } = spec;
  const { request: own, waits } = await readMachine(
    disruption,
    drainRequestOf(spec),
    purpose,
    reader,
  );
  const asked = await reader.find(DisruptionRequest, disruption.metadata.id);
  const accepted = asked?.spec.purpose === purpose ? asked.spec.acceptedWorkloads : [];
  const request = { ...own, accepted };
  // A node that a user has drained stays cordoned after any other operation.
  const staysCordoned = purpose === Purpose.DRAIN || isCordonRequested({ request: asked });
  const kind = purpose === Purpose.REMOVAL || staysCordoned ? "departure" : "reboot";
  if (step === Step.READY || spec.isBroken || !waits) {
    return { ...request, kind, stage: "changing" };
  }
  const isSuspended = await waitsForBudget(disruption, reader) ||
    await isHeld(disruption, purpose, reader, nowMs);
  if (isSuspended) return { ...request, kind, stage: "suspended" };
  return { ...request, kind, stage: spec.hasListedPods ? "draining" : "uncordoned" };
}

/** The budget stops a drain if another machine has failed since its start. */
async function waitsForBudget(
  { metadata }: Resource<typeof MachineDisruption>,
  reader: Reader,
): Promise<boolean> {
  const budget = await reader.find(ClusterDisruptions, metadata.labels[LABEL_CLUSTER] ?? "");
  const wait = budget?.spec.waits.find(({ machine }) => machine === metadata.id);
  return wait !== undefined && !wait.isDrainBlocker;
}

/** A drain that has begun outlasts its maintenance window. */
async function isHeld(
  machine: Labelled,
  purpose: Purpose,
  reader: Reader,
  nowMs: number,
  overrides?: Overrides,
): Promise<boolean> {
  const holds = await readHolds(machine, purpose, reader, nowMs, overrides);
  return findRefusal(asGuarded({ purpose, isBroken: false }), { ...holds, window: undefined }) !==
    undefined;
}

/** An upgrade whose drain has timed out is no longer queued, but must keep its rollout's baseline. */
function listKeys(
  records: MachineRolloutStatusSpec | undefined,
  operation: RolloutOperation,
): string[] {
  if (operation === "config") return queuedRollouts(records, operation).sort();
  return (records?.rollouts ?? []).filter((each) =>
    isUnfinished(each) && operationOf(each) === operation
  ).map(({ change }) => keyOfChange(change));
}

async function readMachine(
  machine: Labelled,
  id: string,
  purpose: Purpose,
  reader: Reader,
): Promise<{ request: Omit<DrainRequest, "kind" | "stage">; waits: boolean }> {
  const { identity, records, settings, session, waits } = await readInputs(
    MACHINE_INPUTS,
    machine,
    reader,
  );
  const operation = OPERATIONS[purpose];
  const keys = operation === undefined ? [] : listKeys(records?.spec, operation);
  const request = {
    machine: machine.metadata.id,
    node: identity?.spec.nodename ?? "",
    id,
    session,
    keys: keys.length > 0 ? keys : [`${machine.metadata.id}/${id}`],
    podSelector: settings.drainPodSelector,
  };
  return { request, waits };
}
