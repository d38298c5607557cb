// SPDX-License-Identifier: AGPL-3.0-or-later

/** The machines, etcd, Nodes and volumes of one run. They outlive the server. @module */

import { hardwareUuidOf } from "../../../resources/link/identity.ts";
import { Link } from "../../../resources/link/link.ts";
import type { StoredBackup } from "../../../adapters/backups/archive.ts";
import { commitOf } from "../../../adapters/git/testing_checkout.ts";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import { createState, type StateCore } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import * as L from "../../../resources/labels.ts";
import { Chance } from "../chance.ts";
import { Etcd } from "./etcd.ts";
import { VirtualClock } from "../virtual_clock.ts";
import { ServerClock } from "./server_clock.ts";
import { sandboxError } from "../../../lab/kubernetes/containerd.ts";
import { BarePodTable } from "../../../lab/kubernetes/bare_pods.ts";
import { Machine, mediaFor, withShortIds } from "./machine.ts";
import { FIRST_VERSION } from "./versions.ts";
import { Node } from "./nodes.ts";
import type { Volume } from "./volumes.ts";
import { Databases } from "./databases.ts";
import { drawProfile, type Profile } from "./profile.ts";

/** The name of the cluster. Only some simulations add others. */
export const CLUSTER = "one";

/** The ID of a machine set. */
export function setOf(isControlPlane: boolean, cluster = CLUSTER): string {
  return `${cluster}-${isControlPlane ? "control-planes" : "workers"}`;
}

/** The labels of the machines of a set. */
export function labelsOf(isControlPlane: boolean, cluster = CLUSTER): Record<string, string> {
  return {
    [L.LABEL_CLUSTER]: cluster,
    [L.LABEL_MACHINE_SET]: setOf(isControlPlane, cluster),
    [isControlPlane ? L.LABEL_CONTROL_PLANE_ROLE : L.LABEL_WORKER_ROLE]: "",
  };
}

/** The Job of a health check. */
export const JOB = "spec: {template: {spec: {containers: [{image: check}]}}}";

/** The virtual time of one step. */
export const STEP_MS = 2_000;

/** From a live answer to the effect of a call: the evidence is kept for 5 s, and calls are slow. */
export const UNSEEN_MS = 20_000;

const ETCD_PEER_PORT = 2380;

/** A backup of the cluster with this UUID. */
export interface EtcdBackup extends StoredBackup {
  readonly uuid: string;
  readonly content: number;
}

/** The state of one run. */
export class World {
  readonly clock = new VirtualClock();
  readonly serverClock = new ServerClock(this.clock);
  state: StateCore = createState({ store: openMemoryStore(), clock: this.serverClock }, []);
  readonly chance: Chance;
  /** The newest etcd of each cluster. */
  readonly etcds = new Map<string, Etcd>();
  readonly profile: Profile;
  readonly databases = new Databases();
  /** The oldest is first. */
  etcdBackups: EtcdBackup[] = [];
  readonly probePods = new BarePodTable();
  readonly machines: Machine[] = [];
  /** The server's statuses of these machines stay as they are. */
  readonly unreported = new Set<Machine>();
  /** By the UUID of their machine. */
  readonly nodes = new Map<string, Node>();
  volumes: Volume[] = [];
  /** Further Kubernetes objects, by the path of their collection. */
  readonly objects = new Map<string, Tree[]>();
  /** As with Longhorn's default, a PodDisruptionBudget keeps the last replica from a drain. */
  readonly protectsLastReplica: boolean;
  /** The next server stores its waits, which `explain` needs and which takes time. */
  publishesWaits = false;
  /** The health check Job fails. */
  isJobFailing = false;
  /** Why no Kubernetes image can be pulled. */
  registryError = "";
  /** The control planes list their bootstrap manifests. */
  rendersManifests = true;
  /** The server's watches of Nodes and static pods have no answer. */
  areWatchesBroken = false;
  /** The probability that a call, or its answer, is lost. */
  lossRate = 0;
  /** The probability that a call takes seconds. */
  slowRate = 0;
  /** The probability that a reconcile starts a step late. */
  lagRate = 0;
  /** The probability that a new machine reboots in a step. */
  renameRate = 0;
  /** When the server or the user last changed something. */
  changedMs = 0;
  /** The same, without the calls that the server may repeat for ever. */
  advancedMs = 0;
  /** The last commit of the git repository. */
  head = commitOf({});
  /** The schematics of the image factory, by ID. */
  readonly schematics = new Map<string, string>();
  /** How many commands the user has run. */
  commands = 0;
  /** A fault has struck, or the user has made a bad change. */
  hasHadFault = false;

  readonly trace: string[] = [];
  readonly problems: string[] = [];
  readonly counts = new Map<string, number>();

  constructor(seed: number, fixed: Partial<Profile> = {}) {
    this.chance = new Chance(seed);
    this.profile = drawProfile(this.chance, fixed);
    this.protectsLastReplica = this.chance.happens(0.5);
  }

  get nowMs(): number {
    return this.clock.nowMs();
  }

  get etcd(): Etcd {
    return this.etcdIn(CLUSTER);
  }

  etcdIn(cluster: string): Etcd {
    return this.etcds.getOrInsertComputed(cluster, () => new Etcd());
  }

  get hasApi(): boolean {
    return this.hasApiIn(CLUSTER);
  }

  /** Whether any API server is ready, and etcd accepts its writes. */
  hasApiIn(cluster: string | undefined): boolean {
    return this.databases.alarms.size === 0 &&
      this.machines.some(({ config, components }) =>
        config?.cluster === cluster && components?.servesApi
      );
  }

  /** The machines that have a configuration of this cluster. */
  machinesIn(cluster: string | undefined): Machine[] {
    return this.machines.filter(({ config }) => config !== undefined && config.cluster === cluster);
  }

  nodesIn(cluster: string): Node[] {
    return [...this.nodes.values()].filter((node) => node.cluster === cluster);
  }

  /** A resource that must exist. */
  get<T extends ResourceType>(type: T, id = CLUSTER): Resource<T> {
    const stored = peekResource(this.state, type, id);
    if (stored === undefined) throw new TypeError(`There is no ${type.type} ${id}`);
    return stored;
  }

  /** A machine that must exist, by its UUID or its host name. */
  machine(id: string): Machine {
    const machine = this.machines.find((each) => each.id === id || each.hostname === id);
    if (machine === undefined) throw new TypeError(`There is no machine ${id}`);
    return machine;
  }

  /** The Node with this name. */
  findNode(name: string): Node | undefined {
    return this.nodes.values().find(({ machine }) => machine.nodeName === name);
  }

  /** Replaces the state. Sessions are in no backup. */
  async restore(backup: readonly RawResource[]): Promise<void> {
    await this.state.close();
    for (const machine of this.machines) machine.claimedSinceMs = undefined;
    const stored = backup.filter(({ metadata }) => metadata.type !== TalosSessionStatus.type);
    this.state = createState({ store: openMemoryStore(), clock: this.serverClock }, stored);
  }

  /** Boots a machine that can install this Talos version. */
  addMachine(version = FIRST_VERSION): Machine {
    const { clock, chance } = this;
    const findEtcd = ({ config }: Machine): Etcd | undefined =>
      this.machinesIn(config?.cluster).find(({ etcd }) => etcd?.takesMember)?.etcd;
    const onWiped = ({ id }: Machine): void => {
      this.note(`${id} is empty`);

      this.loseReplicas(id);
    };
    const machine = new Machine(this.machines.length + 1, { clock, chance, findEtcd, onWiped });
    machine.version = machine.installed = mediaFor(version);
    this.machines.push(machine);
    this.probePods.hosts.add({
      get address() {
        return machine.address;
      },
      nodeName: () => machine.isServing ? machine.nodeName : undefined,
      documents: () => machine.config?.documents ?? [],
      sandboxError: () => sandboxError(machine.config?.documents ?? []),
      pull: (image) => Promise.resolve(machine.config?.effects.pullError(image)),
      connects: (address, port) =>
        this.machines.some((peer) =>
          peer.address === address && peer.stage !== "off" && !peer.isIsolated &&
          peer.admits(machine, port)
        ),
    });
    return machine;
  }

  /** The data of a machine is gone for good. */
  loseReplicas(id: string): void {
    for (const volume of this.volumes) volume.erase(id);
    this.nodes.get(id)?.pods.delete("storage");
    // The oracle has reported a lost volume, unless the user gave it up.
    this.volumes = this.volumes.filter(({ current }) => current.size > 0);
  }

  /** Whether the server has had the time to see that two computers claim to be this machine. */
  isInDoubt({ id, uuid, isRefused, claimedSinceMs = Infinity }: Machine): boolean {
    const link = peekResource(this.state, Link, id)?.metadata;
    // The user's confirmation counts before the machine's next join request.
    const isReadmitted = isRefused && link !== undefined && hardwareUuidOf(link) === uuid;
    return this.nowMs - claimedSinceMs > UNSEEN_MS && !isReadmitted;
  }

  /** One of the items at random. */
  draw<T>(items: readonly T[]): T | undefined {
    return items[this.chance.below(items.length)];
  }

  /** Lets everything catch up with the clock. */
  advance(): void {
    const { nowMs, nodes, chance } = this;
    const clusters = new Set(this.machines.map(({ config }) => config?.cluster));
    const withApi = new Set(clusters.values().filter((cluster) => this.hasApiIn(cluster)));
    for (const machine of this.machines) {
      const hasApi = withApi.has(machine.config?.cluster);
      machine.hasEtcdPeers ||= this.#reachesEtcdPeer(machine);
      machine.advance(hasApi);
      const { id, components } = machine;
      if (!hasApi || !machine.isServing || components === undefined) continue;
      const known = nodes.get(id);
      if (known?.components === components || components.isNodeDeleted) continue;
      // A kubelet takes over the Node with its name.
      const node = new Node(machine, components);
      node.isCordoned = known?.isCordoned === true && known.cluster === node.cluster;
      nodes.set(id, node);
    }
    for (const node of nodes.values()) node.advance(nowMs, withApi.has(node.cluster));
    for (const volume of this.volumes) {
      const before = String(volume.serving);
      volume.advance(nodes, nowMs, chance);
      if (String(volume.serving) !== before) this.note(`${volume.name} is on [${volume.serving}]`);
    }
  }

  #reachesEtcdPeer(machine: Machine): boolean {
    const peers = this.machinesIn(machine.config?.cluster)
      .filter((each) => each !== machine && each.isControlPlane);
    return peers.length === 0 ||
      peers.some((peer) =>
        peer.admits(machine, ETCD_PEER_PORT) || machine.admits(peer, ETCD_PEER_PORT)
      );
  }

  note(text: string): void {
    this.trace.push(`${new Date(this.nowMs).toISOString().slice(11, 19)} ${withShortIds(text)}`);
  }

  count(kind: string): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
  }

  /** Counts an event by its kind, and adds it to the trace. */
  record(kind: string, detail = ""): void {
    this.count(kind);
    this.note(`${kind} ${detail}`);
  }

  fault(name: string, detail = ""): void {
    this.hasHadFault = true;
    this.record(`fault: ${name}`, detail);
  }

  /** Records a command of the user. */
  command(name: string, detail = ""): void {
    this.commands++;
    this.changedMs = this.advancedMs = this.nowMs;
    this.record(`user: ${name}`, detail);
  }

  violate(invariant: string, text: string): void {
    this.record(`VIOLATION ${invariant}`, text);
    this.problems.push(`${invariant}: ${withShortIds(text)}`);
  }
}
