// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes the resources that the server's adapters would write, as late as they would. @module */

import { hashText } from "../../../controllers/config/config_hash.ts";
import { TalosConfigHash } from "../../../resources/talos_cache/config.ts";
import type { Config } from "../world/configs.ts";
import { blockDevice } from "../../../controllers/machines/inventory/inventory.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import {
  type Content,
  peekResource,
  putResource,
  removeResource,
} from "../../../lib/cosi/typed.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import {
  LABEL_AVAILABLE,
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_READY_TO_USE,
  LABEL_TALOS_VERSION,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine as MachineResource, MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import {
  TalosEtcdMember,
  TalosIdentity,
  TalosNodename,
} from "../../../resources/talos_cache/cluster.ts";
import { TalosNodeAddress } from "../../../resources/talos_cache/network.ts";
import { TalosMachineStatus, TalosService } from "../../../resources/talos_cache/runtime.ts";
import { PEER_SILENT_MS } from "../../../server/join/link_monitor.ts";
import { withHardwareUuid } from "../../../resources/link/identity.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { Admission } from "./admission.ts";

/** The stages by the numbers of Talos. */
export const STAGES: Readonly<Record<Machine["stage"], Stage>> = {
  maintenance: Stage.MACHINE_STAGE_MAINTENANCE,
  booting: Stage.MACHINE_STAGE_BOOTING,
  running: Stage.MACHINE_STAGE_RUNNING,
  rebooting: Stage.MACHINE_STAGE_REBOOTING,
  resetting: Stage.MACHINE_STAGE_RESETTING,
  off: Stage.MACHINE_STAGE_UNKNOWN,
};

/** A session notices within this time that its machine has gone silent. */
const SESSION_SILENT_MS = 30_000;

/** The controllers have answered a write within this many microtasks. */
const MAX_TURNS = 2_000;

/** The adapters of one server process. */
export class Adapters {
  readonly admission: Admission;
  readonly #world: World;
  readonly #startedMs: number;
  readonly #heardMs = new Map<Machine, number>();
  /** What was last written about each machine. */
  readonly #written = new Map<Machine, string>();
  /** The last written content, by type and ID. */
  readonly #contents = new Map<string, string>();
  readonly #writes: Promise<void>[] = [];

  constructor(world: World) {
    this.#world = world;
    this.admission = new Admission(world);
    this.#startedMs = world.clock.nowMs();
  }

  /** Publishes what has changed. Some updates come a step late. */
  async report(lateShare = 0.2): Promise<void> {
    const { machines, chance, clock, unreported } = this.#world;
    for (const machine of machines) await this.admission.answer(machine);
    for (const machine of machines) {
      if (machine.isReachable) this.#heardMs.set(machine, clock.nowMs());
      if (unreported.has(machine)) continue;
      if (!chance.happens(lateShare)) this.#report(machine, lateShare > 0);
    }
    // In one batch, so that a controller does not run once for each resource.
    while (this.#writes.length > 0) await Promise.all(this.#writes.splice(0));
  }

  /** Sessions end with their process. */
  async close(): Promise<void> {
    const { machines, state } = this.#world;
    for (const { id } of machines) await removeResource(state, TalosSessionStatus, id);
  }

  #report(machine: Machine, isSlow: boolean): void {
    const { state, clock } = this.#world;
    const { id, boot, stage, isReachable, isGoingDown, components, version, member } = machine;
    const { config } = machine;
    const silentMs = clock.nowMs() - (this.#heardMs.get(machine) ?? this.#startedMs);
    // A machine that shuts down closes its session. Any other silence needs a timeout.
    if (!isReachable && !isGoingDown && silentMs < SESSION_SILENT_MS) return;
    const connected = silentMs < PEER_SILENT_MS || machine.isApiSilent && machine.reachesServer;
    const labels = peekResource(state, ClusterMachine, id)?.metadata.labels;
    const unmet = components?.unmetConditions().map(({ reason }) => reason);
    const contents = machine.disks.all.map(({ content }) => content);
    const summary = isReachable
      ? `${boot} ${stage} ${machine.address} ${unmet} ${contents} ${member?.id} ${machine.isMember} ${
        labels === undefined
      } ${hashOf(machine.config)}`
      : `${connected} ${labels === undefined}`;
    if (this.#written.get(machine) === summary) return;
    this.#written.set(machine, summary);

    const { nodePublicKey: known, claimants = [] } = peekResource(state, Link, id)?.spec ?? {};
    if (!isReachable && known === undefined) return;
    if (isReachable) {
      this.#put(Link, id, {
        spec: { nodePublicKey: boot, claimants },
        labels: withHardwareUuid({ id, labels: machine.origin }, machine.uuid),
      });
    }
    const isConnected = connected &&
      (isReachable || peekResource(state, MachineResource, id)?.spec.connected === true);
    this.#put(MachineResource, id, {
      spec: { managementAddress: id, connected: isConnected },
    });
    const blockdevices = machine.disks.read().map(({ name, spec, isSystemDisk, content }) => ({
      ...blockDevice(name, spec),
      systemDisk: isSystemDisk,
      content,
    }));
    const seen = {
      hardware: { blockdevices },
      maintenance: stage === "maintenance",
      talosVersion: `v${version}`,
      schematic: { fullId: machine.schematic },
    };
    const inventory = isReachable ? seen : peekResource(state, MachineStatus, id)?.spec ?? seen;
    const { maintenance, talosVersion, hardware, schematic } = inventory;
    const isFree = isConnected && maintenance;
    this.#put(MachineStatus, id, {
      spec: {
        connected: isConnected,
        maintenance,
        talosVersion,
        hardware,
        schematic,
        platformMetadata: { platform: "metal" },
        cluster: labels?.[LABEL_CLUSTER] ?? "",
        network: { hostname: machine.hostname, addresses: [`${machine.address}/24`] },
      },
      labels: {
        ...machine.isProvided ? machine.origin : machine.labels,
        [LABEL_TALOS_VERSION]: talosVersion,
        ...isConnected && { [LABEL_CONNECTED]: "" },
        ...labels ?? (isFree ? { [LABEL_AVAILABLE]: "", [LABEL_READY_TO_USE]: "" } : {}),
      },
    });
    if (isReachable) this.#reportCopies(machine);
    const putSession = (): void =>
      this.#put(TalosSessionStatus, id, {
        spec: { connected: isReachable, boot: isReachable ? boot : known ?? "" },
        labels: isReachable && components && config ? { [LABEL_CLUSTER]: config.cluster } : {},
      });
    const session = peekResource(state, TalosSessionStatus, id)?.spec;
    const isReconnected = isReachable && session?.connected === false && session.boot === boot;
    if (isSlow && isReconnected) this.#writes.push(this.#afterStatusChange(id).then(putSession));
    else putSession();
  }

  /** A session follows its tunnel. At worst, it connects while controllers act on a status without it. */
  async #afterStatusChange(id: string): Promise<void> {
    const read = () => peekResource(this.#world.state, ClusterMachineStatus, id)?.metadata.version;
    const before = read();
    for (let turn = 0; turn < MAX_TURNS && read() === before; turn++) await Promise.resolve();
  }

  #reportCopies(machine: Machine): void {
    const { id, components, member, isControlPlane, isMember, address } = machine;
    const copy = <T extends ResourceType>(type: T, name: string, spec: Content<T>["spec"]) =>
      this.#put(type, `${id}/${name}`, { spec, labels: { [LABEL_CACHED_MACHINE]: id } });
    copy(TalosMachineStatus, "machine", {
      stage: STAGES[machine.stage],
      status: { ready: machine.isReady, unmetConditions: components?.unmetConditions() ?? [] },
    });
    copy(TalosConfigHash, "v1alpha1", { sha256: hashOf(machine.config) });
    copy(TalosIdentity, "local", { nodeId: components === undefined ? "" : id });
    copy(TalosNodename, "nodename", { nodename: machine.nodeName });
    copy(TalosNodeAddress, "default", {
      addresses: [{ ip: Uint8Array.from(address.split("."), Number) }],
    });
    const healthy = isControlPlane && components?.isEtcdHealthy === true;
    copy(TalosService, "etcd", { running: isMember, healthy });
    // Talos publishes the member ID only while the member is healthy.
    copy(TalosEtcdMember, "local", { memberId: healthy && member?.id.toString(16) || "" });
  }

  #put<T extends ResourceType>(type: T, id: string, content: Content<T>): void {
    const [key, text] = [
      `${type.type} ${id}`,
      JSON.stringify(content, (_key, value) => typeof value === "bigint" ? String(value) : value),
    ];
    if (this.#contents.get(key) === text) return;
    this.#contents.set(key, text);
    this.#writes.push(putResource(this.#world.state, type, { id, ...content }));
  }
}

const HASHES = new WeakMap<Config, string>();

/** The hash of the active configuration, as a session reports it. Empty without one. */
function hashOf(config: Config | undefined): string {
  return config ? HASHES.getOrInsertComputed(config, ({ text }) => hashText(text)) : "";
}
