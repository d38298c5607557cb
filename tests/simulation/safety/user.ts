// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's commands, as the resources that they write, and what the user has asked for. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { refOf, type ResourceType } from "../../../lib/cosi/resource.ts";
import {
  type Content,
  createResource,
  draftOf,
  listResources,
  peekResource,
  replaceResource,
} from "../../../lib/cosi/typed.ts";
import type { Program } from "../../../lab/kubernetes/flags.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import { isRemovalCancelable, withoutRemoval } from "../../../resources/cluster/node_removal.ts";
import { sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import * as L from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { INITIAL_SETTINGS, renderConfig, type Settings } from "../config.ts";
import { type Action, FIRST_VERSION, type Machine } from "./machine.ts";
import { CLUSTER, type World } from "./world.ts";

/** The Talos versions that work. */
export const GOOD_VERSIONS = [FIRST_VERSION, "1.12.12", "1.13.9"] as const;

/** The labels of the machines of a set. */
export function labelsOf(isControlPlane: boolean): Record<string, string> {
  return {
    [L.LABEL_CLUSTER]: CLUSTER,
    [L.LABEL_MACHINE_SET]: isControlPlane ? "planes" : "workers",
    [isControlPlane ? L.LABEL_CONTROL_PLANE_ROLE : L.LABEL_WORKER_ROLE]: "",
  };
}

/** The one user of a run. */
export class User {
  readonly budget: number;
  readonly isStrict: boolean;
  /** The sets take their machines from a class. */
  readonly hasClass: boolean;
  readonly hasRepair: boolean;
  /** The workers have no limit of their own, and get their changes in waves. */
  readonly hasWaves: boolean;
  /** The first maintenance window opens at this time; 0 if the cluster has none. */
  windowMs = 0;
  version: string = FIRST_VERSION;
  /** The patch that breaks a component, on top of the settings. */
  badPatch: Partial<Settings> | undefined;
  /** The machines that the user has told to leave without any guard but the quorum. */
  readonly released = new Set<Machine>();
  /** Since when the cluster is paused, and the cluster or a machine is locked. */
  readonly holds = new Map<"pause" | "lock" | Machine, number>();
  readonly #unlockedMs = new Map<Machine, number>();
  /** The overrides of each machine's last request, and when the request was last seen. */
  readonly #overrides = new Map<Machine, { pause: boolean; lock: boolean; seenMs: number }>();
  readonly #world: World;
  #settings = INITIAL_SETTINGS;
  #goodVersion: string = FIRST_VERSION;
  #serial = 0;

  constructor(world: World, hasWaves = false) {
    const { chance } = world;
    this.#world = world;
    this.budget = chance.pick([1, 1, 1, 2]);
    this.isStrict = chance.happens(0.75);
    this.hasClass = chance.happens(0.5);
    this.hasRepair = chance.happens(0.5);
    this.hasWaves = hasWaves;
  }

  /** The desired configuration. */
  get config(): string {
    const { flags, udev } = this.#settings;
    const bad = this.badPatch;
    return renderConfig({
      ...this.#settings,
      udev: bad?.udev === undefined ? udev : -1 - udev,
      flags: { ...flags, ...bad?.flags },
    });
  }

  get hasBadVersion(): boolean {
    return this.version !== this.#goodVersion;
  }

  /** How many control planes the cluster has, including those that join or leave. */
  get controlPlanes(): number {
    return listResources(this.#world.state, ClusterMachine, labelsOf(true)).length;
  }

  nodeOf({ id }: Machine) {
    return peekResource(this.#world.state, MachineSetNode, id)?.metadata;
  }

  requestOf({ id }: Machine): Purpose | undefined {
    const request = peekResource(this.#world.state, DisruptionRequest, id);
    return request?.metadata.phase === "running" ? request.spec.purpose : undefined;
  }

  isStaying(machine: Machine): boolean {
    return this.nodeOf(machine)?.phase === "running";
  }

  /** The machines of a set that are not being removed or replaced. */
  staying(isControlPlane: boolean): Machine[] {
    return this.#world.machines.filter((machine) => {
      const { phase, labels = {}, annotations = {} } = this.nodeOf(machine) ?? {};
      return phase === "running" && !(L.ANNOTATION_REPLACE in annotations) &&
        L.LABEL_CONTROL_PLANE_ROLE in labels === isControlPlane;
    });
  }

  /** Whether the machine is removed, or has been locked since this time. */
  isGivenUp(machine: Machine, sinceMs: number): boolean {
    return !this.isStaying(machine) || this.holds.has(machine) ||
      (this.#unlockedMs.get(machine) ?? 0) >= sinceMs;
  }

  /** The lock or pause from before this time that forbids an action, unless it is overridden. */
  findHold(action: Action, machine: Machine, beforeMs: number): "lock" | "pause" | undefined {
    const has = (key: "pause" | "lock" | Machine) => (this.holds.get(key) ?? Infinity) < beforeMs;
    const isRequestable = action === "cordon" || action === "evict" || action === "reboot";
    const { lock = false, pause = false } = isRequestable && this.#overridesOf(machine) || {};
    if ((has("lock") || has(machine)) && !lock) return "lock";
    // A pause does not keep a new machine from joining.
    return has("pause") && !pause && machine.config !== undefined ? "pause" : undefined;
  }

  /** A call that was sent before a request ended may arrive after that. */
  #overridesOf(machine: Machine) {
    const overrides = this.#overrides.get(machine);
    const isRecent = this.#world.nowMs - (overrides?.seenMs ?? 0) <= 20_000;
    return isRecent || this.requestOf(machine) !== undefined ? overrides : undefined;
  }

  /** Whether a maintenance window has ever been open for this machine. */
  mayStart(machine: Machine): boolean {
    return this.#world.nowMs >= this.windowMs || this.#overridesOf(machine)?.pause === true;
  }

  #command(name: string, detail = ""): void {
    this.#world.changedMs = this.#world.nowMs;
    this.#world.record(`user: ${name}`, detail);
  }

  /** Changes fields and annotations. An annotation that is `undefined` is removed. */
  async #edit<T extends ResourceType>(
    type: T,
    id: string,
    fields: object,
    marks: Readonly<Record<string, string | undefined>> = {},
  ): Promise<void> {
    const stored = peekResource(this.#world.state, type, id);
    if (stored === undefined) throw new TypeError(`There is no ${type.type} ${id}`);
    const annotations = Object.fromEntries(
      Object.entries({ ...stored.metadata.annotations, ...marks })
        .filter((entry): entry is [string, string] => entry[1] !== undefined),
    );
    const spec = { ...stored.spec, $typeName: undefined, ...fields } as Content<T>["spec"];
    await replaceResource(this.#world.state, type, stored, { spec, annotations });
  }

  /** Changes a setting: `udev` reboots, a flag restarts its component, and the others do neither. */
  async patch(kind: "udev" | "sysctl" | "label" | Exclude<Program, "etcd">): Promise<void> {
    const number = ++this.#serial;
    const changed = kind === "udev" || kind === "sysctl" || kind === "label"
      ? { [kind]: number }
      : { flags: { ...this.#settings.flags, [kind]: `v: ${number}` } };
    this.#settings = { ...this.#settings, ...changed };
    await this.#publish(kind === "udev" ? "patch with a reboot" : "patch", kind);
  }

  async breakComponent(program: Program, reboots: boolean): Promise<void> {
    if (this.badPatch !== undefined) return;
    const flags = { [program]: `no-such-flag-${++this.#serial}: x` } as Settings["flags"];
    this.badPatch = { flags, ...reboots && { udev: 1 } };
    await this.#publish(reboots ? "bad patch with a reboot" : "bad patch", program);
  }

  async revert(): Promise<void> {
    if (this.badPatch === undefined) return;
    this.badPatch = undefined;
    await this.#publish("revert");
  }

  async #publish(command: string, detail = ""): Promise<void> {
    this.#command(command, detail);
    await this.#edit(ConfigPatch, CLUSTER, { data: this.config });
  }

  /** Sets a version; by default the last good one. The spec of a locked cluster cannot change. */
  async upgrade(version = this.#goodVersion): Promise<void> {
    if (this.holds.has("lock") || version === this.version) return;
    const isGood = GOOD_VERSIONS.some((each) => each === version);
    this.#command(!isGood ? "bad upgrade" : this.hasBadVersion ? "rollback" : "upgrade", version);
    this.version = version;
    if (isGood) this.#goodVersion = version;
    await this.#edit(Cluster, CLUSTER, { talosVersion: version });
  }

  async retryUpgrade(): Promise<void> {
    this.#command("retry the upgrade");
    await this.#edit(Cluster, CLUSTER, {}, { [SETTINGS.upgradeAttempt.key]: `${++this.#serial}` });
  }

  /** Sets or lifts the pause, the cluster's lock, or the lock of a worker. */
  async hold(key: "pause" | "lock" | Machine, isSet: boolean): Promise<void> {
    if (this.holds.has(key) === isSet) return;
    const [name, id] = typeof key === "string" ? [key, ""] : ["lock a worker", key.id];
    this.#command(isSet ? name : `undo ${name}`, id);
    if (isSet) this.holds.set(key, this.#world.nowMs);
    else this.holds.delete(key);
    const mark = isSet ? "" : undefined;
    if (key === "pause") {
      await this.#edit(ClusterMaintenance, CLUSTER, { pause: isSet ? {} : undefined });
    } else if (key === "lock") {
      await this.#edit(Cluster, CLUSTER, {}, { [L.ANNOTATION_CLUSTER_LOCKED]: mark });
    } else {
      this.#unlockedMs.set(key, this.#world.nowMs);
      await this.#edit(MachineSetNode, id, {}, { [L.ANNOTATION_MACHINE_LOCKED]: mark });
    }
  }

  async openWindow(): Promise<void> {
    const { nowMs } = this.#world;
    this.#command("open a window");
    this.windowMs = Math.min(this.windowMs, nowMs);
    await this.#edit(ClusterMaintenance, CLUSTER, { openUntil: timestampFromMs(nowMs + 3.6e6) });
  }

  /** Requests a reboot or a drain. `now` overrides the pause and the windows. */
  async request(machine: Machine, purpose: Purpose, now: boolean): Promise<void> {
    const { state, nowMs } = this.#world;
    const { id } = machine;
    const isMember = peekResource(state, ClusterMachine, id)?.metadata.phase === "running";
    if (!isMember || peekResource(state, DisruptionRequest, id) !== undefined) return;
    const overridesLock = this.holds.has("lock") || this.holds.has(machine);
    const boot = peekResource(state, Link, id)?.spec.nodePublicKey ?? "";
    this.#command(`${Purpose[purpose].toLowerCase()}${now ? " --now" : ""}`, id);
    this.#overrides.set(machine, { pause: now, lock: overridesLock, seenMs: nowMs });
    const spec = { purpose, ticket: `request-${++this.#serial}`, boot, now, overridesLock };
    await createResource(state, DisruptionRequest, id, { spec });
  }

  /** Withdraws a requested reboot, or ends a requested drain. */
  async withdraw(machine: Machine): Promise<void> {
    const overrides = this.#overrides.get(machine);
    if (this.requestOf(machine) === undefined || overrides === undefined) return;
    this.#command("withdraw a request", machine.id);
    overrides.seenMs = this.#world.nowMs;
    await this.#world.state.teardown(refOf(DisruptionRequest, machine.id));
  }

  #mayRemove(machine: Machine): boolean {
    return this.isStaying(machine) && !this.holds.has("lock") && !this.holds.has(machine);
  }

  async remove(machine: Machine): Promise<void> {
    if (!this.#mayRemove(machine)) return;
    this.#command(machine.isControlPlane ? "remove a control plane" : "remove", machine.id);
    await this.#world.state.teardown(refOf(MachineSetNode, machine.id));
  }

  /** Cancels a removal that has taken no irreversible step, or a replacement. */
  async keep(machine: Machine): Promise<void> {
    const { state } = this.#world;
    const node = peekResource(state, MachineSetNode, machine.id);
    const isReplaced = this.isStaying(machine) &&
      L.ANNOTATION_REPLACE in (node?.metadata.annotations ?? {});
    if (node === undefined || !isReplaced && !isRemovalCancelable(node.metadata)) return;
    if (this.released.has(machine)) return;
    const set = peekResource(state, MachineSet, node.metadata.labels[L.LABEL_MACHINE_SET] ?? "");
    // The command refuses a machine that its set would remove again, and says to raise the size.
    if (set !== undefined && L.ANNOTATION_SCALED_DOWN in node.metadata.annotations) {
      const machineCount = Math.max(sizeOf(set), this.staying(machine.isControlPlane).length + 1);
      await this.#edit(MachineSet, set.metadata.id, {
        machineAllocation: { name: "pool", machineCount },
      });
    }
    this.#command(isReplaced ? "cancel a replacement" : "cancel a removal", machine.id);
    await state.update(draftOf(MachineSetNode, withoutRemoval(node.metadata), node));
  }

  async replace(machine: Machine): Promise<void> {
    const isAsked = L.ANNOTATION_REPLACE in (this.nodeOf(machine)?.annotations ?? {});
    if (!this.#mayRemove(machine) || isAsked) return;
    const role = machine.isControlPlane ? " control plane" : " worker";
    this.#command(`replace a${machine.isDead ? " dead" : ""}${role}`, machine.id);
    const successor = this.hasClass ? "" : this.#world.addMachine().id;
    await this.#edit(MachineSetNode, machine.id, {}, { [L.ANNOTATION_REPLACE]: successor });
  }

  /** Adds a new machine to a set without a class. */
  async add(isControlPlane: boolean): Promise<void> {
    const { id } = this.#world.addMachine();
    this.#command("add", id);
    const labels = labelsOf(isControlPlane);
    await createResource(this.#world.state, MachineSetNode, id, { spec: {}, labels });
  }

  /** Forces the removal of a machine that is being removed. */
  async release(machine: Machine): Promise<void> {
    if (this.nodeOf(machine)?.phase !== "tearingDown" || this.released.has(machine)) return;
    this.#command("release", machine.id);
    this.released.add(machine);
    await createResource(this.#world.state, NodeForceDestroyRequest, machine.id, { spec: {} });
  }
}
