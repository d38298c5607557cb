// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records the lasting problems of each cluster machine.
 *
 * The evidence comes from watches that the server has in any case. Only a machine whose boot waits
 * for a service is called. No controller reads the result, so a problem neither waives a guard nor
 * holds back the change that fixes it.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  type FactsOf,
  lookup,
  many,
  narrowed,
  one,
  parent,
  partitioned,
  quiet,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Identified, ReaderOf } from "../../../lib/cosi/inputs.ts";
import type { Resource, SpecOf } from "../../../lib/cosi/resource.ts";
import { formatIp } from "../../../lib/lang/ip.ts";
import { MachineUpgradeSpec_Standing as Upgrade } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { EtcdRoster } from "../../../resources/cluster/control_plane.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import {
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineProblems, MachineVarUsage } from "../../../resources/machine/machine_problems.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { TalosVolumeStatus } from "../../../resources/talos_cache/hardware.ts";
import { TalosNodeAddress } from "../../../resources/talos_cache/network.ts";
import {
  TalosDiagnostic,
  TalosService,
  TalosVersion,
} from "../../../resources/talos_cache/runtime.ts";
import { volumeErrorOf } from "../../../resources/talos_cache/volume_error.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { localId } from "../../machines/inventory/inventory.ts";
import { LIVE_STATUS } from "../../shared/live_status.ts";
import { BOOT, TARGET } from "../../shared/talos_target.ts";
import { waitsForServices } from "../evidence/machine_faults.ts";
import { type Outages, trackOutages } from "./outages.ts";
import { planProblems, type ProblemFacts } from "./problem_plan.ts";

/** The end of a boot is watched. The call is repeated only for a new text, or after a failure. */
const SERVICES_MS = { known: 5 * 60_000, unknown: 15_000 };
const CALL_MS = 5_000;

const ENDS_BOOT: ReadonlySet<Stage | undefined> = new Set([
  undefined,
  Stage.UNKNOWN,
  Stage.CONFIGURING,
  Stage.INSTALLING,
  Stage.UPGRADING,
  Stage.REBOOTING,
  Stage.SHUTTING_DOWN,
  Stage.DESTROYING,
]);

const INPUTS = {
  current: quiet(one(MachineProblems)),
  live: LIVE_STATUS,
  target: quiet(TARGET),
  boot: BOOT,
  member: narrowed(ClusterMachineStatus, (spec) => ENDS_BOOT.has(spec?.stage)),
  disruption: quiet(one(MachineDisruption)),
  identity: one(ClusterMachineIdentity),
  nodes: unread(
    partitioned(KubernetesStatus, LABEL_CLUSTER, (spec) => ({ shared: pressed(spec), own: [] })),
  ),
  diagnostics: many(TalosDiagnostic, LABEL_CACHED_MACHINE),
  volumes: many(TalosVolumeStatus, LABEL_CACHED_MACHINE),
  usage: one(MachineVarUsage),
  upgrade: narrowed(MachineUpgrade, keptImageOf),
  roster: parent(EtcdRoster, LABEL_MACHINE_SET),
  services: unread(many(TalosService, LABEL_CACHED_MACHINE)),
  addresses: unread(many(TalosNodeAddress, LABEL_CACHED_MACHINE)),
  versions: lookup(TalosVersion),
};

type Reader = ReaderOf<typeof INPUTS>;

export function machineProblemsController(
  { talos, clock }: {
    readonly talos: Pick<TalosApi, "readComponents">;
    readonly clock: Pick<Clock, "nowMs">;
  },
): Controller {
  // After a restart of the server the count begins again.
  const histories = new Map<string, Outages>();
  return defineController({
    name: "incident.MachineProblemsController",
    primary: ClusterMachine,
    inputs: INPUTS,
    outputs: MachineProblems,
    primaryLabel: LABEL_MACHINE,
    keepsPrimary: false,
    // A boot changes the services many times.
    debounceMs: 1_000,
    gather: async (machine, reader, { inputs, signal }) => {
      const { live, target, boot, member, disruption } = inputs;
      const { id } = machine.metadata;
      const outages = trackOutages(histories.get(id), {
        boot,
        isConnected: LABEL_CONNECTED in (member?.metadata.labels ?? {}),
        isLive: live !== undefined,
        // The event that announces a reboot can be lost.
        isLeavingBoot: ENDS_BOOT.has(member?.spec.stage) || disruption !== undefined,
      }, clock.nowMs());
      if (member?.spec.isRemoved) histories.delete(id);
      else histories.set(id, outages);
      const options = { signal, timeoutMs: CALL_MS, withPendingServices: true };
      const pendingServices = target && waitsForServices(live)
        ? (await talos.readComponents(target, false, options).catch(() => signal.throwIfAborted()))
          ?.pendingServices
        : [];
      const known = await readFacts(machine, inputs, reader);
      return { facts: { ...known, pendingServices, outages, nowMs: clock.nowMs() } };
    },
    plan: ({ metadata: { id, labels } }, { facts }) => {
      const { problems, dueInMs } = planProblems(facts);
      const pollMs = facts.pendingServices?.length ? SERVICES_MS.known : SERVICES_MS.unknown;
      const retryAfterMs = waitsForServices(facts.live)
        ? Math.min(dueInMs ?? pollMs, pollMs)
        : dueInMs;
      const output = {
        spec: { problems },
        labels: { [LABEL_CLUSTER]: labels[LABEL_CLUSTER] ?? "" },
      };
      return {
        kind: "write",
        outputs: new Map(problems.length > 0 ? [[id, output]] : []),
        ...retryAfterMs !== undefined && { retryAfterMs },
      };
    },
  });
}

const pressureByStatus = new WeakMap<object, ReadonlyMap<string, readonly string[]>>();

/** The nodes that have pressure. All machines of a cluster share one pass over its nodes. */
function pressed(
  spec: SpecOf<typeof KubernetesStatus> | undefined,
): ReadonlyMap<string, readonly string[]> {
  if (spec === undefined) return new Map();
  const found = pressureByStatus.get(spec) ?? new Map(
    spec.nodes.filter(({ pressure }) => pressure.length > 0)
      .map(({ nodename, pressure }) => [nodename, pressure]),
  );
  pressureByStatus.set(spec, found);
  return found;
}

/** The image that counts as installed on a machine that no upgrade will bring to it. */
function keptImageOf(spec: SpecOf<typeof MachineUpgrade> | undefined) {
  const isKept = spec?.standing === Upgrade.CURRENT &&
    (spec.adopted || spec.externalVersion !== "");
  return isKept ? spec.installed : undefined;
}

async function readFacts(
  machine: Resource<typeof ClusterMachine>,
  { live, current, identity, diagnostics, volumes, usage, upgrade, roster }: FactsOf<typeof INPUTS>,
  reader: Reader,
): Promise<Omit<ProblemFacts, "pendingServices" | "nowMs">> {
  const { id, labels } = machine.metadata;
  const nodes = await reader.find(KubernetesStatus, labels[LABEL_CLUSTER] ?? "");
  const desired = keptImageOf(upgrade?.spec);
  const [version] = desired ? await reader.list(TalosVersion, copiesOf(machine)) : [];
  const member = roster?.spec.members.find((each) => each.machine === id);
  return {
    live,
    stored: current?.spec.problems ?? [],
    pressure: pressed(nodes?.spec).get(identity?.spec.nodename ?? "") ?? [],
    diagnostics: diagnostics.map(({ metadata, spec: { message } }) => (
      { id: localId(metadata.id), message }
    )),
    failedVolumes: volumes.flatMap(({ metadata, spec }) => {
      const error = volumeErrorOf(localId(metadata.id), spec);
      return error === undefined ? [] : { id: localId(metadata.id), error };
    }),
    varPercent: usage?.spec.usedPercent,
    etcd: member && await readUnhealthyEtcd(machine, member.peerUrls, reader),
    keptImage: desired &&
      {
        desired,
        talos: version?.spec.version.replace(/^v/, "") ?? upgrade?.spec.externalVersion ?? "",
      },
  };
}

function copiesOf({ metadata }: Identified) {
  return { labels: { [LABEL_CACHED_MACHINE]: metadata.id } };
}

async function readUnhealthyEtcd(
  machine: Identified,
  peerUrls: readonly string[],
  reader: Reader,
): Promise<ProblemFacts["etcd"]> {
  const { id } = machine.metadata;
  const etcd = (await reader.find(TalosService, `${id}/etcd`))?.spec;
  // A member that reaches a quorum passes its first health check.
  if (etcd === undefined || etcd.healthy || etcd.unknown) return undefined;
  const listed = async (list: string): Promise<string[]> =>
    (await reader.find(TalosNodeAddress, `${id}/${list}`))?.spec.addresses
      .map(({ ip }) => formatIp(ip)) ?? [];
  return { peerUrls, addresses: await listed("current"), routed: await listed("routed-no-k8s") };
}
