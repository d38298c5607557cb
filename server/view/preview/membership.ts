// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Predicts which machines join or leave machine sets, with the logic of `controllers/clusters/allocation/`.
 *
 * @module
 */

import { messageOf } from "../../../lib/base/reason.ts";
import { countMissing } from "../../../controllers/clusters/allocation/allocation_plan.ts";
import { findDemand } from "../../../controllers/clusters/allocation/candidates.ts";
import { planDepartures } from "../../../controllers/clusters/allocation/departures.ts";
import {
  inLeavingOrder,
  type SetMember,
} from "../../../controllers/clusters/allocation/members.ts";
import { findSupply, rankOf } from "../../../controllers/clusters/allocation/supply.ts";
import { allocationOf, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { isDetaching } from "../../../resources/cluster/adoption.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_INSTALLED,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
  LABEL_STATIC_MACHINE,
} from "../../../resources/labels.ts";
import { MachineAssignment } from "../../../resources/config/machine_assignment.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import type { Configs } from "./configs.ts";
import { regainsTls } from "./join_transport.ts";
import { relabel } from "./relabelling.ts";
import {
  changesToTypes,
  counted,
  derive,
  type Effect,
  metadataBeforeAndAfter,
  paceOf,
  type PreviewContext,
  readerOf,
} from "./context.ts";
import { faultTolerance } from "../../../controllers/safety/etcd/quorum.ts";
import { findMainAddress } from "../../../resources/machine/machine_names.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { predictForeignNodes } from "./foreign_nodes.ts";
import { predictForcedRemovals } from "./forced_removals.ts";
import { predictUnprotectedRemovals } from "./unprotected.ts";
import { predictMoves } from "./moves.ts";
import { disruptionOf } from "./disruptions.ts";
import { describeDisk } from "../../../resources/machine/disks.ts";
import { isRemovalCancelable } from "../../../resources/cluster/node_removal.ts";
import { membersOf, predictResize } from "./resize.ts";
import { parallelismOf } from "../../../controllers/rollout/scheduling/parallelism.ts";
import { peekHolds } from "../../../controllers/shared/holds.ts";
import { findInstallPause } from "../../../controllers/lifecycle/install/install_pause.ts";
import { describeVersionChange } from "./version_changes.ts";

/** Each address makes its own line in a plan. */
const MAX_ADDRESSES = 10;

type SetResource = Resource<typeof MachineSet>;
type Words = Omit<Effect, "ref">;

/**
 * Predicts which machines join and leave. Allocations by machine class are written to the overlay.
 */
export async function predictMembershipEffects(
  context: PreviewContext,
  configs: Configs,
): Promise<Effect[]> {
  const { before, after, nowMs } = context;
  const relabelled = await relabel(context);
  const moves = predictMoves(context);
  const moved = new Set(moves.flatMap(({ machines = [] }) => machines));
  const predicted = [
    ...moves,
    ...relabelled.predicted,
    ...predictForcedRemovals(context),
    ...predictUnprotectedRemovals(context),
    ...predictForeignNodes(context),
  ];
  for (const set of changedSets(context, relabelled.sets)) {
    await context.pause();
    const ref = refOf(Cluster, set.metadata.labels[LABEL_CLUSTER] ?? "");
    const isGone = after.peek(set.metadata) === undefined || after.peek(ref) === undefined;
    const resizing = isGone ? [] : await resize(context, set);
    const members = membersOf(before, set, nowMs);
    const [were, are] = [stayingOf(members), stayingOf(isGone ? [] : membersOf(after, set, nowMs))];
    const [coming, going] = [are.difference(were.union(moved)), were.difference(are.union(moved))];
    const kept = members.filter(({ id, node }) =>
      coming.has(id) && isRemovalCancelable(node.metadata)
    ).map(({ id }) => id);
    // The end of a set also wipes the machines whose removal was waiting. A repeat wipes no more.
    const endsNow = [set.metadata, ref].some((each) =>
      before.peek(each)?.metadata.phase === "running" && after.peek(each) === undefined
    );
    const leaving = members.filter(({ id }) => endsNow ? !moved.has(id) : going.has(id));
    const all = [
      {
        machines: kept,
        weight: Weight.NOTHING,
        text: `Cancels the removal of ${counted(kept)} from ${set.metadata.id}.`,
      },
      ...await arrivals(context, configs, set, [...coming.difference(new Set(kept))]),
      ...departures(context, set, leaving, isGone),
      ...resizing,
      ...isControlPlane(set.metadata) && !isDetaching(before.peek(ref)?.metadata)
        ? etcdWords(were.size, isGone ? 0 : Math.max(are.size, sizeOf(set)))
        : [],
    ];
    predicted.push(
      ...all.filter(({ machines }) => machines?.length !== 0).map((words) => ({ ...words, ref })),
    );
  }
  return predicted;
}

/** Lists the affected machine sets, in allocation order. */
function changedSets(context: PreviewContext, also: readonly string[]): SetResource[] {
  const { before, after, filteredView } = context;
  const idOf = ({ metadata }: SetResource): string => metadata.id;
  const classes = new Set(changesToTypes(context, MachineClass).map(({ ref }) => ref.id));
  const ids = new Set([
    ...also,
    ...changesToTypes(context, MachineSet).map(({ ref }) => ref.id),
    ...changesToTypes(context, MachineSetNode).flatMap(({ ref }) =>
      metadataBeforeAndAfter(context, ref)
    ).flatMap((
      { labels },
    ) => labels[LABEL_MACHINE_SET] ?? []),
    ...changesToTypes(context, Cluster).filter(({ ref }) => after.peek(ref) === undefined).flatMap((
      { ref },
    ) => listResources(before, MachineSet, { [LABEL_CLUSTER]: ref.id })).map(idOf),
    ...classes.size === 0
      ? []
      : listResources(after, MachineSet).filter((set) => classes.has(allocationOf(set)?.name ?? ""))
        .map(idOf),
  ]);
  return [...ids].flatMap((id) =>
    peekResource(after, MachineSet, id) ?? peekResource(before, MachineSet, id) ?? []
  )
    .filter(({ metadata }) => filteredView.has(metadata)).sort((a, b) => rankOf(a) - rankOf(b));
}

function stayingOf(members: readonly SetMember[]): Set<string> {
  return new Set(
    members.filter(({ membership: standing }) => standing === "staying").map(({ id }) => id),
  );
}

/** Simulates scaling a class-based machine set to its desired size. */
async function resize({ after, nowMs }: PreviewContext, set: SetResource): Promise<Words[]> {
  const name = allocationOf(set)?.name;
  if (name === undefined) return [];
  const { id, labels } = set.metadata;
  const [reader, size] = [readerOf(after), sizeOf(set)];
  const demand = await findDemand(set, reader);
  if ((await predictResize(after, set, nowMs)).unnamedSurplus > 0) {
    return [{
      text:
        `${id} stays larger than ${size}: locked and kept machines do not leave, and none is chosen later.`,
    }];
  }
  const count = countMissing(set, membersOf(after, set, nowMs));
  if (count === 0) return [];
  if (demand === undefined) {
    return [{ text: `${id} gets no machines: class "${name}" does not exist.` }];
  }
  const former = peekResource(after, MachineSetAllocation, id)?.spec.former ?? [];
  const { free, shortage } = await findSupply(set, { demand, count, former }, reader);
  for (const machine of free) {
    derive(after, MachineSetNode, machine, {
      spec: {},
      labels: { ...labels, [LABEL_MACHINE_SET]: id },
    });
  }
  if (size === Infinity) {
    return [{ text: `${id} also takes every machine that fits class "${name}" later.` }];
  }
  const missing = count - free.length;
  derive(after, MachineSetAllocation, id, { spec: { wanted: size, missing } });
  if (missing === 0) return [];
  const more = counted({ length: missing }, "more machine");
  return demand.isProvided
    ? [{
      text: `Asks the provider of class "${name}" for ${more} in ${id}.`,
      weight: Weight.NOTHING,
    }]
    : [{
      text: `${id} will wait for ${more}: ${
        shortage || `class "${name}" has no more free machines`
      }.`,
    }];
}

async function arrivals(
  { before, after, filteredView, pause, nowMs }: PreviewContext,
  configs: Configs,
  { metadata }: SetResource,
  ids: readonly string[],
): Promise<Words[]> {
  const cluster = metadata.labels[LABEL_CLUSTER] ?? "";
  const outcomes: { how: string; blocker: string }[] = [];
  for (const id of ids) {
    await pause();
    // Its present configuration and disks say nothing about the time after its wipe.
    if (peekResource(before, ClusterMachine, id)?.metadata.labels[LABEL_CLUSTER] === cluster) {
      outcomes.push({ how: "installs Talos and reboots", blocker: "still leaving a set" });
      continue;
    }
    // Whoever may add a free machine learns which disk that overwrites.
    const ref = refOf(MachineStatus, id);
    const isHidden = filteredView.look(ref) === "hidden";
    const status = isHidden && before.peek(refOf(ClusterMachine, id)) ? undefined : after.peek(ref);
    if (status === undefined) {
      outcomes.push({
        how: "installs Talos and reboots",
        blocker: isHidden ? "" : "not joined yet",
      });
      continue;
    }
    derive(after, ClusterMachine, id, {
      spec: {},
      labels: { ...metadata.labels, [LABEL_MACHINE_SET]: metadata.id },
    });
    const member = peekResource(after, ClusterMachine, id);
    const held = member && await findInstallPause(member, readerOf(after), nowMs);
    await configs.collectPatches(after, id);
    await configs.chooseDisk(after, id);
    const { disk = "", message = "", choice } =
      peekResource(after, MachineInstallDiskStatus, id)?.spec ??
        {};
    const { labels } = status.metadata;
    // Without a host name, the address is what tells a person which machine this is.
    const spec = peekResource(after, MachineStatus, id)?.spec;
    const address = spec && !isHidden && !spec.network?.hostname
      ? findMainAddress(spec)
      : undefined;
    const place = address === undefined || ids.length > MAX_ADDRESSES ? "" : ` at ${address}`;
    outcomes.push({
      how: LABEL_INSTALLED in labels
        ? "configures the existing Talos installation" +
          (regainsTls(after, id, cluster)
            ? ", and reboots it into an image that joins with TLS"
            : "")
        : `installs Talos, which overwrites ${
          choice?.disk ? describeDisk(choice.disk) : "a disk"
        }${place}, and reboots`,
      blocker: !(LABEL_CONNECTED in labels)
        ? "not connected"
        : disk === ""
        ? message
        : peekResource(after, MachineAssignment, id)?.spec.reason || messageOf(held),
    });
  }
  return [
    ...Map.groupBy(ids, (_, at) => outcomes[at]?.how).entries().map(([how, machines]) => ({
      machines,
      weight: Weight.REBOOTS,
      text: `Adds ${counted(machines)} to ${metadata.id}: ${how}.`,
    })),
    ...Map.groupBy(ids, (id) => describeVersionChange(after, id, cluster)).entries()
      .filter(([change]) => change).map(([change, machines]) => ({
        machines,
        weight: Weight.NOTHING,
        text: `${counted(machines)} of ${metadata.id} will be ${change}.`,
      })),
    ...Map.groupBy(ids, (_, at) => outcomes[at]?.blocker).entries().filter(([why]) => why).map((
      [why, machines],
    ) => ({ machines, text: `${counted(machines)} of ${metadata.id} will wait: ${why}.` })),
  ];
}

/** How many working machines may leave at once. */
function leaveLimit({ metadata, spec }: SetResource): number {
  if (isControlPlane(metadata)) return 1;
  return parallelismOf(spec.deleteStrategy, spec.deleteStrategyConfig) ?? Infinity;
}

function departures(
  context: PreviewContext,
  set: SetResource,
  going: readonly SetMember[],
  isGone: boolean,
): Words[] {
  const { id } = set.metadata;
  const ordered = inLeavingOrder(
    set,
    going.filter(({ id }) => context.before.peek(refOf(ClusterMachine, id))),
  );
  const machines = ordered.map(({ id }) => id);
  const cluster = peekResource(context.before, Cluster, set.metadata.labels[LABEL_CLUSTER] ?? "");
  if (isDetaching(cluster?.metadata)) {
    return [{ machines, text: `Leaves ${counted(machines)} of ${id} running, without a reset.` }];
  }
  const away = ordered.filter(({ isConnected }) => !isConnected).map(({ id }) => id);
  const labelsOf = (machine: string) =>
    context.before.peek(refOf(MachineStatus, machine))?.metadata.labels ?? {};
  const provided = machines.filter((each) => labelsOf(each)[LABEL_MACHINE_REQUEST_SET] === id);
  const lent = machines.filter((each) => LABEL_STATIC_MACHINE in labelsOf(each));
  const released = machines.filter((each) =>
    context.after.peek(refOf(NodeForceDestroyRequest, each))
  );
  const blocker = isGone || machines.length === 0 ? "" : whyNoDeparture(context, set, ordered);
  const weight = Weight.DATA_LOSS;
  const { after } = context;
  const isClusterGone =
    after.peek(refOf(Cluster, cluster?.metadata.id ?? ""))?.metadata.phase !== "running";
  const disruption = disruptionOf(
    after,
    set,
    DisruptionPurpose.REMOVAL,
    isGone ? Infinity : leaveLimit(set),
  );
  return [
    {
      machines,
      weight,
      ...!isClusterGone && { disruption },
      text: isGone
        ? `Wipes ${counted(machines)} of ${id}.`
        : `Drains and wipes ${counted(machines)} of ${id}${paceOf(disruption.atOnce, machines)}.`,
    },
    { machines: provided, weight, text: `The provider destroys ${counted(provided)} of ${id}.` },
    { machines: lent, weight, text: `The provider wipes all disks of ${counted(lent)} of ${id}.` },
    {
      machines: released,
      weight,
      text: `Skips the drain and the guards of ${counted(released, "released machine")} of ${id}.`,
    },
    { machines: away, text: `${counted(away)} of ${id} cannot be wiped while not connected.` },
    ...blocker === "" ? [] : [{ text: `The removal from ${id} will wait: ${blocker}.` }],
  ];
}

/** Simulates the removals until all machines have left or one is blocked. */
function whyNoDeparture(
  { before, after, nowMs }: PreviewContext,
  set: SetResource,
  going: readonly SetMember[],
): string {
  const cluster = set.metadata.labels[LABEL_CLUSTER] ?? "";
  const facts = {
    nowMs,
    hasEtcd: peekResource(before, ClusterBootstrapStatus, cluster)?.spec.bootstrapped === true,
    hold: findHold(peekHolds(after, cluster), "request", { nowMs }),
  };
  let members = [
    ...membersOf(after, set, nowMs),
    ...going.map((each): SetMember => ({ ...each, membership: "removed" })),
  ];
  for (;;) {
    const { admitted, reason } = planDepartures(set, { ...facts, members });
    if (admitted.length === 0) return messageOf(reason);
    members = [...new Set(members).difference(new Set(admitted))];
  }
}

function etcdWords(before: number, after: number): Words[] {
  if (before === after || after === Infinity) return [];
  if (after === 0) {
    return [{
      weight: Weight.DATA_LOSS,
      text: "Deletes etcd, with all Kubernetes data.",
    }];
  }
  const spare = faultTolerance(after);
  const text = `etcd will have ${counted({ length: after }, "member")}, of which ${
    spare || "none"
  } may fail`;
  return [
    after % 2 === 0
      ? { text: `${text}. An even count tolerates no more failures than ${after - 1}.` }
      : { text: `${text}.`, weight: Weight.NOTHING },
  ];
}
