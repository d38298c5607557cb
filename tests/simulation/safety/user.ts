// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's commands, except those of `membership.ts`, and what the user has asked for. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { type Content, listResources, peekResource } from "../../../lib/cosi/typed.ts";
import type { Program } from "../../../lab/kubernetes/flags.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import * as L from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { put } from "../../../server/changes/testing.ts";
import { INITIAL_SETTINGS, renderConfig, type Settings } from "../config.ts";
import { applyPlan, type Client, planWork, type Work } from "./client.ts";
import { type Action, FIRST_VERSION, type Machine } from "./machine.ts";
import { CLUSTER, setOf, type World } from "./world.ts";

/** The Talos versions that work. */
export const GOOD_VERSIONS = [FIRST_VERSION, "1.12.12", "1.13.9"] as const;

/** The labels of the machines of a set. */
export function labelsOf(isControlPlane: boolean): Record<string, string> {
  return {
    [L.LABEL_CLUSTER]: CLUSTER,
    [L.LABEL_MACHINE_SET]: setOf(isControlPlane),
    [isControlPlane ? L.LABEL_CONTROL_PLANE_ROLE : L.LABEL_WORKER_ROLE]: "",
  };
}

/** The one user of a run. */
export class User {
  readonly budget: number;
  readonly isStrict: boolean;
  /** The sets take their machines from a class. */
  readonly hasClass: boolean;
  /** A provider makes the workers. */
  readonly hasProvider: boolean;
  readonly hasAutoscaler: boolean;
  readonly hasGit: boolean;
  /** What happens to an only disk with an old operating system. */
  readonly oldSystems: "overwritten" | "class consents" | "confirmed";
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
  /** When each machine was last locked or being removed. */
  readonly #givenUpMs = new Map<Machine, number>();
  /** The overrides of each machine's last request, and when the request was last seen. */
  readonly #overrides = new Map<Machine, { pause: boolean; lock: boolean; seenMs: number }>();
  readonly #world: World;
  readonly #client: Client;
  #settings = INITIAL_SETTINGS;
  #goodVersion: string = FIRST_VERSION;
  #serial = 0;

  constructor(world: World, client: Client, hasWaves: boolean) {
    const { chance } = world;
    this.#world = world;
    this.#client = client;
    this.budget = chance.pick([1, 1, 1, 2]);
    this.isStrict = chance.happens(0.75);
    this.hasClass = chance.happens(0.65);
    this.hasProvider = this.hasClass && chance.happens(0.35);
    this.hasAutoscaler = this.hasClass && chance.happens(0.35);
    this.hasGit = this.hasClass && !this.hasAutoscaler && chance.happens(0.4);
    this.hasRepair = chance.happens(0.5);
    this.oldSystems = chance.pick(["overwritten", "class consents", "confirmed"]);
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

  /** The machines of a set, with those that are being removed. */
  membersOf(isControlPlane: boolean): Machine[] {
    return this.#world.machines.filter((machine) =>
      this.nodeOf(machine)?.labels[L.LABEL_MACHINE_SET] === setOf(isControlPlane)
    );
  }

  /** The machines of a set that are not being removed or replaced. */
  staying(isControlPlane: boolean): Machine[] {
    return this.membersOf(isControlPlane).filter((machine) => {
      const { phase, annotations = {} } = this.nodeOf(machine) ?? {};
      return phase === "running" && !(L.ANNOTATION_REPLACE in annotations);
    });
  }

  /** The size of a set, as `cluster scale` counts it. */
  sizeOf(isControlPlane: boolean): number {
    return this.hasClass
      ? sizeOf(this.#world.get(MachineSet, setOf(isControlPlane)))
      : this.membersOf(isControlPlane).filter((each) => this.isStaying(each)).length;
  }

  /** Notes the machines that are being removed, because a cancellation may keep them. */
  observeRemovals(): void {
    const { machines, nowMs } = this.#world;
    for (const machine of machines) {
      if (this.nodeOf(machine)?.phase === "tearingDown") this.#givenUpMs.set(machine, nowMs);
    }
  }

  /** Whether the machine has been removed or locked since this time. */
  isGivenUp(machine: Machine, sinceMs: number): boolean {
    return !this.isStaying(machine) || this.holds.has(machine) ||
      (this.#givenUpMs.get(machine) ?? 0) >= sinceMs;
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
    this.#world.command(name, detail);
    this.#world.backup = undefined;
  }

  /** Plans and applies. Returns whether the server has accepted the work. */
  #apply(describe: () => Work): Promise<boolean> {
    return this.#client.insist(async (api) => {
      const work = describe();
      await applyPlan(api, work, await planWork(api, work));
    });
  }

  /** Changes fields and annotations. An annotation that is `undefined` is removed. */
  #edit<T extends ResourceType>(
    type: T,
    fields: object,
    marks: Readonly<Record<string, string | undefined>> = {},
  ): Promise<boolean> {
    return this.#apply(() => {
      const { metadata, spec: stored } = this.#world.get(type);
      const annotations = Object.fromEntries(
        Object.entries({ ...metadata.annotations, ...marks })
          .filter((entry): entry is [string, string] => entry[1] !== undefined),
      );
      const spec = { ...stored, $typeName: undefined, ...fields } as Content<T>["spec"];
      return [put(type, CLUSTER, { spec, labels: metadata.labels, annotations })];
    });
  }

  /** Changes a setting: `udev` reboots, a flag restarts its component, and the others do neither. */
  async patch(kind: "udev" | "sysctl" | "label" | Exclude<Program, "etcd">): Promise<void> {
    const number = ++this.#serial;
    const changed = kind === "udev" || kind === "sysctl" || kind === "label"
      ? { [kind]: number }
      : { flags: { ...this.#settings.flags, [kind]: `v: ${number}` } };
    this.#command(kind === "udev" ? "patch with a reboot" : "patch", kind);
    await this.#publish({ ...this.#settings, ...changed }, this.badPatch);
  }

  async breakComponent(program: Program, reboots: boolean): Promise<void> {
    if (this.badPatch !== undefined) return;
    const flags = { [program]: `no-such-flag-${++this.#serial}: x` } as Settings["flags"];
    this.#command(reboots ? "bad patch with a reboot" : "bad patch", program);
    await this.#publish(this.#settings, { flags, ...reboots && { udev: 1 } });
  }

  async revert(): Promise<void> {
    if (this.badPatch === undefined) return;
    this.#command("revert");
    await this.#publish(this.#settings, undefined);
  }

  async #publish(settings: Settings, badPatch: Partial<Settings> | undefined): Promise<void> {
    const before = [this.#settings, this.badPatch] as const;
    [this.#settings, this.badPatch] = [settings, badPatch];
    if (!await this.#edit(ConfigPatch, { data: this.config })) {
      [this.#settings, this.badPatch] = before;
    }
  }

  /** Sets a version; by default the last good one. The spec of a locked cluster cannot change. */
  async upgrade(version = this.#goodVersion): Promise<void> {
    if (this.holds.has("lock") || version === this.version) return;
    await this.suspendSource(true);
    const isGood = GOOD_VERSIONS.some((each) => each === version);
    this.#command(!isGood ? "bad upgrade" : this.hasBadVersion ? "rollback" : "upgrade", version);
    if (
      !await this.#apply(() => ({ case: "upgrade", value: { cluster: CLUSTER, talos: version } }))
    ) return;
    this.version = version;
    if (isGood) this.#goodVersion = version;
  }

  /** Adds, resumes or pauses the git source. A user pauses it before a change that it would undo. */
  async suspendSource(suspended: boolean): Promise<void> {
    const stored = peekResource(this.#world.state, GitSource, CLUSTER);
    if ((stored?.spec.suspended ?? true) === suspended) return;
    this.#world.note(`the source is ${suspended ? "paused" : "resumed"}`);
    const spec = { url: "https://git.example.com/fleet.git", interval: "10m", suspended };
    await this.#apply(() => [put(GitSource, CLUSTER, { spec })]);
  }

  async retryUpgrade(): Promise<void> {
    this.#command("retry the upgrade");
    await this.#apply(() => ({ case: "upgrade", value: { cluster: CLUSTER, retry: true } }));
  }

  /** Sets or lifts the pause, the cluster's lock, or the lock of a worker. */
  async hold(key: "pause" | "lock" | Machine, isSet: boolean): Promise<void> {
    if (this.holds.has(key) === isSet) return;
    const [name, machine] = typeof key === "string" ? [key, ""] : ["lock a worker", key.id];
    await this.#client.connect();
    this.#command(isSet ? name : `undo ${name}`, machine);
    // Until the reply, the hold may or may not be in effect.
    this.holds.set(key, Infinity);
    const isAccepted = key === "pause"
      ? await this.#edit(ClusterMaintenance, { pause: isSet ? {} : undefined })
      : key === "lock"
      ? await this.#edit(Cluster, {}, { [L.ANNOTATION_CLUSTER_LOCKED]: isSet ? "" : undefined })
      : await this.#client.insist(({ machines }) =>
        machines[isSet ? "lock" : "unlock"]({ machine })
      );
    if (typeof key !== "string" && isAccepted) this.#givenUpMs.set(key, this.#world.nowMs);
    if (isSet === isAccepted) this.holds.set(key, this.#world.nowMs);
    else this.holds.delete(key);
  }

  /** Ends the pause, also one that the server has set. */
  async resume(): Promise<void> {
    if (this.#world.get(ClusterMaintenance).spec.pause) this.holds.set("pause", Infinity);
    await this.hold("pause", false);
  }

  async openWindow(): Promise<void> {
    const { nowMs } = this.#world;
    this.#command("open a window");
    this.windowMs = Math.min(this.windowMs, nowMs);
    await this.#edit(ClusterMaintenance, { openUntil: timestampFromMs(nowMs + 3.6e6) });
  }

  /** Requests a reboot or a drain. `now` overrides the pause and the windows. */
  async request(machine: Machine, purpose: Purpose, now: boolean): Promise<void> {
    await this.#client.connect();
    const { state, nowMs, chance } = this.#world;
    const { id } = machine;
    const isMember = peekResource(state, ClusterMachine, id)?.metadata.phase === "running";
    if (!isMember || peekResource(state, DisruptionRequest, id) !== undefined) return;
    // `cluster reboot` waits for a lock, and `machine reboot` overrides it.
    const rolling = purpose === Purpose.REBOOT && chance.happens(0.5);
    const lock = !rolling && (this.holds.has("lock") || this.holds.has(machine));
    this.#command(`${Purpose[purpose].toLowerCase()}${now ? " --now" : ""}`, id);
    this.#overrides.set(machine, { pause: now, lock, seenMs: nowMs });
    await this.#client.send(({ machines }) =>
      purpose === Purpose.DRAIN
        ? machines.drain({ machine: id, now })
        : machines.reboot({ machine: id, now, rolling })
    );
  }

  /** Withdraws a requested reboot, or ends a requested drain. */
  async withdraw(machine: Machine): Promise<void> {
    await this.#client.connect();
    const [purpose, overrides] = [this.requestOf(machine), this.#overrides.get(machine)];
    if (purpose !== Purpose.DRAIN && purpose !== Purpose.REBOOT || overrides === undefined) return;
    this.#command("withdraw a request", machine.id);
    overrides.seenMs = this.#world.nowMs;
    const method = purpose === Purpose.DRAIN ? "uncordon" : "cancelReboot";
    await this.#client.send(({ machines }) => machines[method]({ machine: machine.id }));
  }
}
