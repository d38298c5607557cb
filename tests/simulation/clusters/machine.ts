// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A simulated machine that joins a cluster and is reset, and the resources that the server's
 * adapters would write for it.
 *
 * @module
 */

import type { ResourceType } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import {
  type Content,
  peekResource,
  putResource,
  removeResource,
} from "../../../lib/cosi/typed.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
  LABEL_READY_TO_USE,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import {
  TalosEtcdMember,
  TalosIdentity,
  TalosNodename,
} from "../../../resources/talos_cache/cluster.ts";
import { TalosMachineStatus, TalosService } from "../../../resources/talos_cache/runtime.ts";
import { TalosNodeAddress } from "../../../resources/talos_cache/network.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import type { Chance } from "../chance.ts";
import { Components } from "../components.ts";
import { INITIAL_SETTINGS } from "../config.ts";
import type { Etcd, Member } from "../world/etcd.ts";

/** The cluster and role that a configuration assigns to a machine. */
export interface Role {
  readonly text: string;
  readonly cluster: string;
  readonly etcd: Etcd;
  readonly isControlPlane: boolean;
}

/** One machine. */
export class SimulatedMachine {
  readonly id: string;
  readonly address: string;
  role: Role | undefined;
  /** The member in the machine's etcd data. It stays set after the member is removed. */
  member: Member | undefined;
  power: "on" | "booting" | "off" | "lost" = "on";
  /** Absent in maintenance mode. */
  components: Components | undefined;
  /** Whether its API server has ever been ready since the machine got its role. */
  hasServedApi = false;
  /**
   * Whether its API server was ready when its removal was allowed. Until then, the current value.
   */
  wasServingApi = false;
  /** Whether it has ever lost power. */
  hasFailed = false;
  #boots = 1;
  /** The last written content of each resource type. */
  readonly #reported = new Map<ResourceType, string>();
  #summary = "";

  constructor(number: number) {
    this.id = `m${number}`;
    this.address = `10.0.0.${number}`;
  }

  get boot(): string {
    return `${this.id}-${this.#boots}`;
  }

  get isMember(): boolean {
    return this.role?.etcd.members.some((each) => each === this.member) === true;
  }

  get isEtcdHealthy(): boolean {
    return this.power === "on" && this.role?.etcd.hasQuorum === true && this.isMember &&
      this.member?.isLearner === false;
  }

  /** Whether Talos reports ready, which does not prove that the API server is up. */
  get isReady(): boolean {
    return this.power === "on" && this.components?.unmetConditions().length === 0 &&
      (this.isEtcdHealthy || !this.role?.isControlPlane);
  }

  goDown(power: "booting" | "off" | "lost"): void {
    this.power = power;
    this.hasFailed ||= power !== "booting";
    this.components?.powerOff();
    if (this.member !== undefined) this.member.isRunning = false;
  }

  /** Advances the machine. At random it boots, joins etcd, or is promoted to a voter. */
  live(chance: Chance, nowMs: number, hasApi: boolean): void {
    this.components?.advance(nowMs, { hasApi, hasQuorum: this.isEtcdHealthy });
    this.hasServedApi ||= this.components?.servesApi === true;
    if (!chance.happens(0.7)) return;
    if (this.power === "booting") {
      this.power = "on";
      this.#boots++;
      this.components ??= this.role &&
        new Components(this.id, this.role.isControlPlane, INITIAL_SETTINGS.flags, chance, nowMs);
      this.components?.powerOn();
      // A machine that has left etcd joins again after its next boot.
      if (!this.isMember) this.member = undefined;
      if (this.member !== undefined) this.member.isRunning = true;
    } else if (this.power === "on" && this.role?.isControlPlane) {
      const { etcd } = this.role;
      if (this.member !== undefined) this.member.isLearner &&= !etcd.hasQuorum;
      else if (etcd.takesMember) this.member = etcd.add(this.id, this.address, true);
    }
  }

  /** Writes the changed resources, as the adapters and the inventory would. */
  async report(state: StateCore): Promise<void> {
    const { id, boot, role, member, power, isMember, isReady: ready, isEtcdHealthy } = this;
    const unmet = this.components?.unmetConditions().map(({ reason }) => reason);
    const inCluster = peekResource(state, ClusterMachine, id)?.metadata.labels;
    const summary = [
      boot,
      power,
      member?.id,
      isMember,
      ready,
      isEtcdHealthy,
      unmet,
      inCluster?.[LABEL_MACHINE_SET],
    ]
      .join();
    if (summary === this.#summary) return;
    this.#summary = summary;
    const connected = power === "on" || power === "booting";
    await this.#put(state, Link, { spec: { nodePublicKey: boot } });
    await this.#put(state, Machine, { spec: { managementAddress: id, connected } });
    await this.#put(state, MachineStatus, {
      spec: { connected, maintenance: role === undefined, talosVersion: "v1.12.11" },
      labels: { pool: "", ...inCluster ?? (connected ? { [LABEL_READY_TO_USE]: "" } : {}) },
    });
    if (power === "on") await this.#reportCopies(state);
    await this.#put(state, TalosSessionStatus, {
      spec: { connected: power === "on", boot },
      labels: role === undefined ? {} : { [LABEL_CLUSTER]: role.cluster },
    });
  }

  async #reportCopies(state: StateCore): Promise<void> {
    const { id, role, member, isMember, isReady: ready, isEtcdHealthy: healthy, components } = this;
    const copy = <T extends ResourceType>(type: T, name: string, spec: Content<T>["spec"]) =>
      this.#put(state, type, { spec, labels: { [LABEL_CACHED_MACHINE]: id } }, `${id}/${name}`);
    const running = ready || components?.areServicesHealthy
      ? Stage.MACHINE_STAGE_RUNNING
      : Stage.MACHINE_STAGE_BOOTING;
    await copy(TalosMachineStatus, "machine", {
      stage: role === undefined ? Stage.MACHINE_STAGE_MAINTENANCE : running,
      status: { ready, unmetConditions: components?.unmetConditions() ?? [] },
    });
    await copy(TalosIdentity, "local", { nodeId: role === undefined ? "" : id });
    await copy(TalosNodename, "nodename", { nodename: id });
    await copy(TalosNodeAddress, "default", {
      addresses: [{ ip: Uint8Array.from(this.address.split("."), Number) }],
    });
    await copy(TalosService, "etcd", { running: isMember, healthy });
    // Talos publishes the member ID only while the member is healthy.
    await copy(TalosEtcdMember, "local", {
      memberId: healthy ? member?.id.toString(16) ?? "" : "",
    });
  }

  async #put<T extends ResourceType>(
    state: StateCore,
    type: T,
    content: Content<T>,
    id = this.id,
  ): Promise<void> {
    const text = JSON.stringify(content);
    if (this.#reported.get(type) === text) return;
    this.#reported.set(type, text);
    await putResource(state, type, { id, ...content });
  }

  /** The server was killed: its session has ended. */
  async forget(state: StateCore): Promise<void> {
    this.#summary = "";
    if (this.#reported.delete(TalosSessionStatus)) {
      await removeResource(state, TalosSessionStatus, this.id);
    }
  }
}
