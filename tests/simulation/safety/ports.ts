// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Talos and Kubernetes APIs as one server process calls them: slowly, or in vain. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { ConfigPort } from "../../../controllers/lifecycle/apply/cluster_machine_config_status.ts";
import type { DrainPort } from "../../../controllers/safety/disruption/drain.ts";
import type { EvidencePorts } from "../../../controllers/safety/evidence/evidence.ts";
import type { Eviction, KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { readNode, type Tree } from "../../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import type { LogCalls } from "../../../talos/logs.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import type { UpgradeCallResult, UpgradeCalls } from "../../../talos/upgrade.ts";
import { needsReboot } from "../config.ts";
import { endpointOf } from "../evidence_ports.ts";
import { REFUSED } from "../upgrade_systems.ts";
import type { ReadBackPorts } from "../../../server/restore/read_back.ts";
import type { InstallImageSource } from "../../../controllers/config/install/install_image.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import type { Disk } from "./disks.ts";
import type { Action, Machine } from "./machine.ts";
import type { PodKind } from "./nodes.ts";
import type { World } from "./world.ts";

// Made once: their stack traces would take a large part of a run's time.
const NO_ANSWER = new CodedError("unavailable", "No answer");
const TIMED_OUT = new CodedError("deadlineExceeded", "No answer in time");
const NO_ETCD = new CodedError("unavailable", "etcd is not running");
const BUSY = new CodedError("failedPrecondition", "another operation is in progress");
const NEEDS_REBOOT = new CodedError("invalidArgument", "The change cannot be applied at once");
const NO_NODE = new CodedError("notFound", "The node does not exist");

/** The longest time that a slow call takes to arrive. */
const SLOW_MS = 3_000;

/** The oracle, which hears of each destructive call before it takes effect. */
export interface Judge {
  judge(action: Action, machine: Machine, sentMs: number, cause?: string): void;
  judgeInstallation(machine: Machine, disk: Disk): void;
  judgeDataWipe(machine: Machine, disk: Disk): void;
}

/** The connections of one server process. */
export interface Network {
  readonly world: World;
  readonly oracle: Judge;
  /** Throws if the process is dead, or the message is lost. */
  readonly mayFail: (share: number) => void;
  /** Ends with the process. */
  readonly signal: AbortSignal;
}

/** What the controllers and the API of one process share. */
export interface Ports {
  readonly talos: ReturnType<typeof talosPort>;
  readonly kubernetes: ReturnType<typeof kubernetesPort>;
  readonly clock: Clock;
  readonly installImages: InstallImageSource;
}

/** Connects one process. */
export function createPorts(network: Network): Ports {
  return {
    talos: talosPort(network),
    kubernetes: kubernetesPort(network),
    clock: network.world.clock,
    installImages: { factoryHost: "", template: ({ Version }) => Version },
  };
}

/** Delivers a call. One that the receiver does not hear fails after `timeoutMs`. */
async function deliver<T>(
  { world: { clock, chance, slowRate }, mayFail, signal }: Network,
  kind: "read" | "write",
  timeoutMs: number,
  answer: (sentMs: number) => T,
  isHeard: () => boolean,
): Promise<T> {
  // The health gate reads every second, and one lost answer restarts its stabilization period.
  const [sentMs, share] = [clock.nowMs(), kind === "read" ? 0.1 : 1];
  mayFail(share);
  if (chance.happens(slowRate)) await clock.sleep(chance.below(SLOW_MS));
  if (!isHeard()) {
    if (timeoutMs > 0) await clock.sleep(timeoutMs, signal);
    throw timeoutMs > 0 ? TIMED_OUT : NO_ANSWER;
  }
  const result = answer(sentMs);
  mayFail(share);
  return result;
}

function unexpected(): Promise<never> {
  return Promise.reject(new TypeError("The simulated Talos versions have one etcd version"));
}

/** The Talos API of all machines. */
function talosPort(
  network: Network,
): ConfigPort & UpgradeCalls & LogCalls & ReadBackPorts["talos"] {
  const { world, oracle } = network;
  const { etcd } = world;
  const call =
    (kind: "read" | "write") =>
    <T>({ machineId, boot }: TalosTarget, does: (machine: Machine, sentMs: number) => T) => {
      const machine = world.machines.find(({ id }) => id === machineId);
      if (machine === undefined) throw new TypeError(`There is no machine ${machineId}`);
      const isHeard = (): boolean => machine.isReachable && machine.boot === boot;
      const timeoutMs = machine.isGoingDown || machine.boot !== boot ? 0 : 10_000;
      return deliver(network, kind, timeoutMs, (sentMs) => {
        if (kind === "write" && machine.isGoingDown) throw BUSY;
        return does(machine, sentMs);
      }, isHeard);
    };
  const [read, write] = [call("read"), call("write")];
  const componentsOf = ({ components }: Machine) => {
    if (components === undefined) throw NO_ANSWER;
    return components;
  };
  const memberOf = ({ member, isMember, components }: Machine) => {
    if (member === undefined || !isMember || !components?.runsEtcd) throw NO_ETCD;
    return member;
  };
  const listMembers = (machine: Machine) => {
    if (!memberOf(machine).isRunning || !etcd.hasQuorum) throw NO_ETCD;
    return etcd.list();
  };
  const removeMember = (asked: Machine, id: bigint, sentMs: number): void => {
    const isListed = listMembers(asked).some((member) => member.id === id);
    const owner = world.machines.find(({ member }) => member?.id === id);
    if (isListed && owner !== undefined) oracle.judge("remove member", owner, sentMs);
    etcd.remove(id).isRunning = false;
  };
  const reboot = (cause: string) => (target: TalosTarget) =>
    write(target, (machine, sentMs) => {
      oracle.judge("reboot", machine, sentMs, cause);
      machine.reboot();
    });
  const textOf = (data: Uint8Array): string => new TextDecoder().decode(data);

  return {
    readComponents: (target) => read(target, (machine) => componentsOf(machine).readComponents()),
    readServiceExits: (target) => read(target, (each) => componentsOf(each).readServiceExits()),
    readLog: (target) => read(target, () => ["it has exited"]),
    readConfiguration: (target) => read(target, ({ config }) => config),
    readDisks: (target) => read(target, ({ disks }) => disks.read()),
    readMembership: (target) =>
      read(
        target,
        ({ config, isControlPlane, isMember, member }) =>
          config === undefined
            ? undefined
            : { isControlPlane, etcdMemberId: isMember && member ? member.id : 0n },
      ),
    readSchematicId: (target) => read(target, () => ""),
    version: (target) =>
      read(target, ({ version }) => ({ tag: `v${version}`, arch: "", platform: "" })),
    probeDns: (target) => read(target, () => ""),
    tryConfiguration: (target, data) =>
      write(target, ({ config = "" }) => needsReboot(config, textOf(data)) ? "reboots" : "atOnce"),
    applyConfiguration: (target, data, options) =>
      write(target, (machine, sentMs) => {
        const [before, after] = [machine.config, textOf(data)];
        if (before === undefined || !needsReboot(before, after)) {
          oracle.judge("configure", machine, sentMs);
        } else if (options?.mayReboot === undefined) throw NEEDS_REBOOT;
        else oracle.judge("reboot", machine, sentMs, " for a patch");
        const disk = machine.disks.findInstallDisk(after);
        if (disk !== undefined) {
          oracle.judgeInstallation(machine, disk);
          disk.content = "Talos";
        }
        return machine.apply(after) ? "reboots" : "atOnce";
      }),
    reboot: reboot(""),
    reset: (target, _graceful, options) =>
      write(target, (machine, sentMs) => {
        oracle.judge("wipe", machine, sentMs);
        for (const disk of machine.disks.all) {
          if (!options?.userDisks?.includes(machine.disks.pathOf(disk))) continue;
          oracle.judgeDataWipe(machine, disk);
          disk.content = "nothing";
        }
        if (world.chance.happens(0.1)) world.record("fault: ignored reset", machine.id);
        else machine.reset();
      }),

    etcdStatus: (target) =>
      read(target, (machine) => {
        const { id, isLearner, isRunning } = memberOf(machine);
        const leader = isRunning && etcd.hasQuorum && etcd.voters.find((each) => each.isRunning);
        return { memberId: id, leader: leader ? leader.id : 0n, isLearner, errors: [] };
      }),
    etcdMembers: (target) => read(target, listMembers),
    etcdLeave: (target) =>
      write(target, (machine, sentMs) => removeMember(machine, memberOf(machine).id, sentMs)),
    etcdRemoveMember: (target, id) =>
      write(target, (machine, sentMs) => removeMember(machine, id, sentMs)),

    pullInstaller: (target) => write(target, () => {}),
    dropFallback: (target) => write(target, () => {}),
    replaceSystem: (target, { image }) =>
      write(target, (machine, sentMs): UpgradeCallResult => {
        oracle.judge("install", machine, sentMs);
        if (image === REFUSED) return { kind: "refused", words: "no space left" };
        machine.installed = image;
        if (talosMinor(machine.version) >= 13) return { kind: "installed" };
        oracle.judge("reboot", machine, sentMs, " for an upgrade");
        machine.reboot();
        return { kind: "reboots" };
      }),
    bootNewSystem: reboot(" for an upgrade"),
    etcdStorageVersion: unexpected,
    enableEtcdDowngrade: unexpected,
    cancelEtcdDowngrade: unexpected,
  };
}

/** The Kubernetes API, which the server reaches through the tunnels of the control planes. */
function kubernetesPort(
  network: Network,
):
  & DrainPort
  & EvidencePorts["kubernetes"]
  & Pick<KubernetesApi, "deleteNode" | "runJob" | "getFromService"> {
  const { world, oracle } = network;
  const { nodes, chance } = world;
  const call =
    (kind: "read" | "write") =>
    <T>({ endpoints }: KubernetesTarget, does: (sentMs: number) => T): Promise<T> => {
      const asked = world.machines.filter(({ id }) => endpoints.includes(endpointOf(id)));
      const isHeard = (): boolean =>
        asked.some(({ isReachable, components }) => isReachable && components?.servesApi);
      const timeoutMs = asked.some(({ isReachable }) => isReachable) ? 0 : 5_000;
      return deliver(network, kind, timeoutMs, does, isHeard);
    };
  const [read, write] = [call("read"), call("write")];
  const listPods: DrainPort["listLeavingPods"] = (target, name) =>
    read(target, () => nodes.get(name)?.listPods() ?? []);
  const listNodes = (): Tree[] => [...nodes.values()].map((node) => node.toObject());
  const listAllPods = (): Tree[] =>
    [...nodes.values()].flatMap((node) => [...node.listPodObjects(), ...node.listPendingObjects()]);
  const lists: Readonly<Record<string, () => Tree[]>> = {
    "/api/v1/nodes": listNodes,
    "/api/v1/pods": listAllPods,
    "/api/v1/namespaces/default/pods": listAllPods,
    "/api/v1/pods?fieldSelector=spec.nodeName%3D": () =>
      [...nodes.values()].flatMap((node) => node.listPendingObjects()),
    "/apis/longhorn.io/v1beta2/volumes": () => world.volumes.map((volume) => volume.toObject()),
    "/apis/longhorn.io/v1beta2/replicas": () => world.volumes.flatMap((v) => v.listReplicas()),
  };

  return {
    health: (target) =>
      read(target, () => ({ isReady: true, reason: "" }))
        .catch(() => ({ isReady: false, reason: "no answer" })),
    getFromService: () => Promise.reject(new Error("no simulated health check sends a request")),
    readNodeEvidence: (target, { node }) =>
      read(target, () =>
        nodes.get(node)?.components.readNodeEvidence() ??
          { ready: "", reason: "", renewTime: "", pods: {} }),
    list: (target, path) => read(target, () => lists[path]?.() ?? []),
    listNodes: (target) => read(target, () => listNodes().map(readNode)),
    listPods: (target, name = "") => listPods(target, name),
    listLeavingPods: listPods,
    runJob: (target) =>
      write(target, () => {
        if (chance.happens(0.6)) return { kind: "running" };
        return world.isJobFailing
          ? { kind: "failed", reason: "it has exited", output: "" }
          : { kind: "passed" };
      }),
    deleteNode: (target, name) => write(target, () => nodes.delete(name)),
    setUnschedulable: (target, name, isCordoned) =>
      write(target, (sentMs) => {
        const node = nodes.get(name);
        if (node === undefined) throw NO_NODE;
        if (node.isCordoned === isCordoned) return;
        if (isCordoned) oracle.judge("cordon", node.machine, sentMs);
        else world.record("call: uncordon", name);
        node.isCordoned = isCordoned;
        node.cordonedMs = world.nowMs;
      }),
    evict: (target, { node: name, name: kind, uid }) =>
      write(target, (sentMs): Eviction => {
        const node = nodes.get(name);
        const pod = node?.pods.get(kind as PodKind);
        if (node === undefined || pod?.uid !== uid) return { kind: "evicted" };
        const isBlocked = kind === "application" ? node.isProtected : world.protectsLastReplica &&
          world.volumes.some(({ serving }) => String(serving) === name);
        if (isBlocked) return { kind: "blocked", budget: kind, reason: "", retryAfterMs: 0 };
        oracle.judge("evict", node.machine, sentMs);
        pod.endsMs ??= world.nowMs + chance.below(6_000);
        return { kind: "evicted" };
      }),
  };
}
