// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Simulates thousands of machines in many clusters by writing their statuses into a server whose
 * controllers are stopped. There are no emulated machines, and user writes have no effect.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { systemClock } from "../../lib/base/clock.ts";
import type { Reason } from "../../lib/base/reason.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { poll } from "../../lib/cosi/testing_until.ts";
import { listResources, putResource, removeResource } from "../../lib/cosi/typed.ts";
import {
  ClusterMachineStatusSpec_Stage as Stage,
  ClusterStatusSpec_Phase as Phase,
  MachineSetPhase,
  MachineStatusSpec_Role as Role,
} from "../../proto/gen/omni/specs_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine, ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachineSetStatus } from "../../resources/cluster/machine_set_statuses.ts";
import * as label from "../../resources/labels.ts";
import { Machine, MachineStatus } from "../../resources/machine/machine.ts";
import { TalosSystemInformation } from "../../resources/talos_cache/hardware.ts";
import { ConfigReason } from "../../resources/reasons/config.ts";
import { MachineReason } from "../../resources/reasons/machine.ts";
import { Controller } from "../../resources/system/meta.ts";
import {
  ControllerWait,
  LABEL_ITEM_ID,
  LABEL_ITEM_TYPE,
  LABEL_OPEN_WAIT,
} from "../../resources/system/controller_wait.ts";
import type { Server } from "../../server/serve.ts";

/** The simulated machines and clusters. */
export interface LargeFleet {
  readonly ids: readonly string[];
  /** Cluster names, largest first. */
  readonly clusters: readonly string[];
  /** Simulates machine reboots until the signal aborts. Returns the number of changes. */
  churn(perSecond: number, signal: AbortSignal): Promise<number>;
}

type NamedCluster = readonly [name: string, size: number];

interface Condition {
  readonly stage: Stage;
  readonly reason?: Reason;
  readonly error?: string;
}

interface Staged {
  readonly index: number;
  readonly id: string;
  readonly name: string;
  readonly cluster: string;
  readonly site: string;
  readonly talos: string;
  readonly isControlPlane: boolean;
  readonly condition: Condition;
}

const HEALTHY: Condition = { stage: Stage.RUNNING };
const DISCONNECTED: Condition = {
  stage: Stage.RUNNING,
  reason: MachineReason.MachineDisconnected(),
};
const REBOOTING: Condition = { stage: Stage.REBOOTING, reason: MachineReason.MachineRebooting() };
const TROUBLES: readonly Condition[] = [
  DISCONNECTED,
  { stage: Stage.UPGRADING, reason: MachineReason.MachineInTransition("upgrading") },
  {
    stage: Stage.CONFIGURING,
    reason: ConfigReason.NoInstallDisk(
      "the machine has no disk that can be used: /dev/sda is too small",
    ),
  },
  { stage: Stage.INSTALLING, reason: MachineReason.MachineInTransition("installing Talos") },
  {
    ...HEALTHY,
    error: 'Cannot generate configuration: machine.network.nameservers: "10.0.0" is no IP address',
  },
  REBOOTING,
  DISCONNECTED,
];
const SITES = ["ams", "fra", "hel", "lis", "nrt", "sao", "sin", "yyz"];
const VERSIONS = ["1.13.2", "1.13.2", "1.12.6", "1.13.2", "1.11.5"];
/** Cluster kinds: name, cumulative share of the fleet, and mean size. */
const KINDS = [["prod", 0.3, 400], ["team", 0.65, 40], ["store", 0.95, 6]] as const;
const KUBERNETES = "1.34.1";

/**
 * Writes the same machines in every run. `named` gives the first clusters and their sizes;
 * then only one machine, in the second cluster, is not ready.
 */
export async function fillFleet(
  { state, stopControllers }: Pick<Server, "state" | "stopControllers">,
  count = 10_000,
  named: readonly NamedCluster[] = [],
): Promise<LargeFleet> {
  // Wait until all controllers have published their inputs and outputs; explanations need them.
  await poll(() => {
    const made = new Set(listResources(state, Controller).map(({ spec }) => spec.output?.type));
    const missing = CATALOGUE.find(({ type, writer }) =>
      writer === "controller" && !made.has(type)
    );
    if (missing) throw new Error(`No controller has declared the output type ${missing.type}`);
  });
  await stopControllers();
  const machines = planMachines(count, named);
  for (let at = 0; at < count; at += 500) {
    await Promise.all(machines.slice(at, at + 500).flatMap((each) => writeMachine(state, each)));
  }
  const clusters = Map.groupBy(machines.filter(({ cluster }) => cluster), ({ cluster }) => cluster);
  await Promise.all([...clusters].flatMap(([id, members]) => writeCluster(state, id, members)));
  const well = machines.filter(({ cluster, condition }) => cluster && condition === HEALTHY);
  return {
    ids: machines.map(({ id }) => id),
    clusters: [...clusters].sort(([, a], [, b]) => b.length - a.length).map(([id]) => id),
    churn: (perSecond, signal) => churn(state, well, perSecond, signal),
  };
}

async function churn(
  state: StateCore,
  machines: readonly Staged[],
  perSecond: number,
  signal: AbortSignal,
): Promise<number> {
  const startMs = performance.now();
  // Each reboot lasts a second, so that its two changes are not merged into one update.
  const mostAway = Math.ceil(Math.min(perSecond, machines.length) / 2);
  const away: Staged[] = [];
  let [changes, next] = [0, 0];
  while (!signal.aborted) {
    const due = Math.min(
      mostAway,
      Math.floor((performance.now() - startMs) / 1000 * perSecond) - changes,
    );
    await Promise.all(
      Array.from({ length: due }).flatMap(() => {
        const back = away.length >= mostAway ? away.shift() : undefined;
        if (back) return writeMember(state, back);
        const machine = machines[next++ * 104_729 % machines.length];
        return machine && away.push(machine)
          ? writeMember(state, { ...machine, condition: REBOOTING })
          : [];
      }),
    );
    changes += due;
    await systemClock.sleep(40, signal);
  }
  await Promise.all(away.flatMap((machine) => writeMember(state, machine)));
  return changes;
}

function planMachines(count: number, named: readonly NamedCluster[]): Staged[] {
  const random = seededRandom(23);
  const machines: Staged[] = [];
  for (let group = 0; machines.length < count; group++) {
    const [kind, , mean = 60] = KINDS.find(([, part]) => machines.length < part * count) ?? [];
    const size = named[group]?.[1] ?? Math.ceil(Math.min(mean, count / 8) * (0.4 + 1.2 * random()));
    const site = SITES[group % SITES.length] ?? "";
    const cluster = named[group]?.[0] ??
      (kind ? `${kind}-${site}-${Math.floor(group / SITES.length) + 1}` : "");
    const trouble = TROUBLES[group % TROUBLES.length] ?? DISCONNECTED;
    const hasTrouble = named.length > 0 ? group === 1 : group < 5;
    const share = named.length > 0 ? 0 : group < 5 ? 0.04 : random() < 0.06 ? 0.3 : 0.003;
    for (let at = 0; at < size && machines.length < count; at++) {
      const index = machines.length;
      const isControlPlane = cluster !== "" && at < (size < 5 ? 1 : 3);
      machines.push({
        index,
        cluster,
        site,
        isControlPlane,
        id: "xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx".replace(
          /x/g,
          () => Math.floor(random() * 16).toString(16),
        ),
        name: cluster
          ? `${cluster}-${isControlPlane ? "cp" : "w"}${at + 1}`
          : `spare-${site}-${index}`,
        talos: VERSIONS[group % VERSIONS.length] ?? "",
        condition: random() < share || hasTrouble && at === 7 ? trouble : HEALTHY,
      });
    }
  }
  return machines;
}

function setOf({ cluster, isControlPlane }: Staged): string {
  return `${cluster}-${isControlPlane ? "control-planes" : "workers"}`;
}

function placeOf(machine: Staged): Record<string, string> {
  return {
    [label.LABEL_CLUSTER]: machine.cluster,
    [label.LABEL_MACHINE_SET]: setOf(machine),
    [machine.isControlPlane ? label.LABEL_CONTROL_PLANE_ROLE : label.LABEL_WORKER_ROLE]: "",
  };
}

function writeMachine(state: StateCore, machine: Staged): Promise<void>[] {
  const { id, index, cluster, site, talos } = machine;
  const connected = machine.condition !== DISCONNECTED;
  const managementAddress = `fdae:41e4:649b:9303::${(index + 2).toString(16)}`;
  const [network, cores] = [`10.${Math.floor(index / 200)}.0`, 8 << index % 3];
  const labels = {
    ...cluster
      ? placeOf(machine)
      : { [label.LABEL_AVAILABLE]: "", ...connected && { [label.LABEL_READY_TO_USE]: "" } },
    [connected ? label.LABEL_CONNECTED : label.LABEL_DISCONNECTED]: "",
    [label.LABEL_MACHINE_ADDRESS]: managementAddress,
    [label.LABEL_TALOS_VERSION]: `v${talos}`,
    [label.LABEL_ARCH]: "amd64",
    [label.LABEL_CPU]: "amd",
    [label.LABEL_CORES]: `${cores}`,
    [label.LABEL_MEM]: `${cores * 4}GiB`,
    [label.LABEL_STORAGE]: "894GiB",
    [label.LABEL_NET]: "10Gbps",
    [label.LABEL_PLATFORM]: "metal",
    ...cluster.startsWith("team") && { [label.LABEL_INFRA_PROVIDER_ID]: "vsphere" },
    site,
    rack: `r${Math.floor(index / 40) % 30 + 1}`,
  };
  const spec = {
    talosVersion: `v${talos}`,
    managementAddress,
    connected,
    cluster,
    maintenance: cluster === "",
    role: cluster === "" ? Role.NONE : machine.isControlPlane ? Role.CONTROL_PLANE : Role.WORKER,
    network: {
      hostname: machine.name,
      addresses: [
        `${network}.${index % 200 + 10}/24`,
        ...cluster ? [`172.20.${index % 250}.1/24`] : [],
        `${managementAddress}/64`,
      ],
      defaultGateways: [`${network}.1`],
      networkLinks: [{ linuxName: "eth0", speedMbps: 10_000, linkUp: true }],
    },
    hardware: {
      arch: "amd64",
      processors: [{ coreCount: cores, threadCount: cores * 2, description: "AMD EPYC" }],
      memoryModules: [{ sizeMb: cores * 4096 }],
      blockdevices: [{
        linuxName: "/dev/nvme0n1",
        size: 960_000_000_000n,
        type: "NVME",
        systemDisk: cluster !== "",
      }],
    },
  };
  return [
    putResource(state, Machine, { id, spec: { managementAddress, connected } }),
    putResource(state, MachineStatus, { id, spec, labels }),
    putResource(state, TalosSystemInformation, {
      id: `${id}/systeminformation`,
      labels: { [label.LABEL_CACHED_MACHINE]: id },
      spec: { serialNumber: `SN${7_000_000 + index}` },
    }),
    ...cluster === "" ? [] : [
      putResource(state, MachineSetNode, { id, labels: placeOf(machine), spec: {} }),
      putResource(state, ClusterMachine, {
        id,
        labels: placeOf(machine),
        spec: { kubernetesVersion: KUBERNETES },
      }),
      ...writeMember(state, machine),
    ],
  ];
}

function writeMember(state: StateCore, machine: Staged): Promise<void>[] {
  const { id, index, condition: { stage, reason, error = "" } } = machine;
  const controller = "cluster.ClusterMachineStatusController";
  const wait = { ...ControllerWait, id: `${controller}/${id}` };
  const status = putResource(state, ClusterMachineStatus, {
    id,
    labels: {
      ...placeOf(machine),
      ...machine.condition !== DISCONNECTED && { [label.LABEL_CONNECTED]: "" },
    },
    annotations: reason === undefined ? {} : {
      [label.ANNOTATION_NOT_READY_REASON]: reason.message,
      [label.ANNOTATION_NOT_READY_CODE]: reason.code,
    },
    spec: {
      stage,
      ready: reason === undefined,
      configUpToDate: error === "",
      lastConfigError: error,
    },
  });
  if (machine.condition === HEALTHY) {
    return state.peek(wait) ? [status, removeResource(state, ControllerWait, wait.id)] : [status];
  }
  const { code, severity, message } = reason ?? ConfigReason.InvalidConfig(error);
  const since = timestampFromMs(Date.now() - index % 90 * 60_000);
  return [
    status,
    putResource(state, ControllerWait, {
      id: wait.id,
      labels: {
        [LABEL_ITEM_TYPE]: ClusterMachine.type,
        [LABEL_ITEM_ID]: id,
        [LABEL_OPEN_WAIT]: "",
      },
      spec: {
        controller,
        itemType: ClusterMachine.type,
        itemId: id,
        state: "waiting",
        code,
        severity,
        reason: message,
        since,
      },
    }),
  ];
}

function sumOf(members: readonly Staged[]) {
  const total = members.length;
  const healthy = members.filter(({ condition }) => !condition.reason).length;
  const connected = members.filter(({ condition }) => condition !== DISCONNECTED).length;
  return { ready: healthy === total, machines: { total, requested: total, healthy, connected } };
}

function writeCluster(state: StateCore, id: string, members: readonly Staged[]): Promise<void>[] {
  const spec = { talosVersion: members[0]?.talos ?? "", kubernetesVersion: KUBERNETES };
  const up = {
    available: true,
    kubernetesAPIReady: true,
    controlplaneReady: true,
    hasConnectedControlPlanes: true,
  };
  return [
    putResource(state, Cluster, { id, spec }),
    putResource(state, ClusterStatus, {
      id,
      labels: { [label.LABEL_CLUSTER]: id },
      spec: { ...spec, ...up, ...sumOf(members), phase: Phase.RUNNING },
    }),
    ...[...Map.groupBy(members, setOf)].flatMap(([id, own]) => {
      const { [label.LABEL_MACHINE_SET]: _, ...labels } = own[0] ? placeOf(own[0]) : {};
      return [
        putResource(state, MachineSet, { id, labels, spec: {} }),
        putResource(state, MachineSetStatus, {
          id,
          labels,
          spec: { ...sumOf(own), phase: MachineSetPhase.Running },
        }),
      ];
    }),
  ];
}
