// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's commands, except those of `membership.ts`, and what the user has asked for. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { type Content, listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import * as L from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { put } from "../../../server/changes/testing.ts";
import { EtcdDefragmentation } from "../../../resources/cluster/etcd_database.ts";
import type { Client } from "../server/client.ts";
import { isLowerVersion } from "../../../lib/lang/version.ts";
import { type Action, FIRST_VERSION, type Machine } from "../world/machine.ts";
import { CLUSTER, setOf, UNSEEN_MS, type World } from "../world/world.ts";
import { OutOfService } from "./out_of_service.ts";
import { Patches } from "./patches.ts";
import type { Profile } from "../world/profile.ts";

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

/** The option with which a command overrides guards. */
export type Urgency = "none" | "now" | "force";

/** The one user of a run. */
export class User {
  readonly profile: Profile;
  readonly patches: Patches;
  /** The option of the reboot or shutdown for whose reply the user waits. */
  urgency: Urgency = "none";
  /** The strongest option of a `cluster defragment`, if the user has run one. */
  defragmentation: Exclude<Urgency, "force"> | undefined;
  isDeletingCluster = false;
  isRestoringEtcd = false;
  /** The first maintenance window opens at this time; 0 if the cluster has none. */
  windowMs = 0;
  version: string = FIRST_VERSION;
  /** The versions from which the user has gone back to a lower or an earlier one. */
  readonly undoneVersions = new Set<string>();
  readonly #earlierVersions = new Set<string>();

  /** The machines that the user has told to leave without any guard but the quorum. */
  readonly released = new Set<Machine>();
  /** Since when the cluster is paused, and the cluster or a machine is locked. */
  readonly holds = new Map<"pause" | "lock" | Machine, number>();
  /** When each machine was last locked or being removed. */
  readonly #givenUpMs = new Map<Machine, number>();
  /** The overrides of each machine's last request, and when the request was last seen. */
  readonly #overrides = new Map<Machine, { pause: boolean; lock: boolean; seenMs: number }>();
  readonly outOfService: OutOfService;
  readonly #world: World;
  readonly #client: Client;

  #goodVersion: string = FIRST_VERSION;

  constructor(world: World, client: Client) {
    this.#world = world;
    this.#client = client;
    this.outOfService = new OutOfService(world, client);
    this.patches = new Patches(world, client);
    this.profile = world.profile;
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
    return this.profile.hasClass
      ? sizeOf(this.#world.get(MachineSet, setOf(isControlPlane)))
      : this.membersOf(isControlPlane).filter((each) => this.isStaying(each)).length;
  }

  /** Notes the machines that are being removed, because a cancellation may keep them. */
  observeRemovals(): void {
    const { machines, nowMs } = this.#world;
    for (const machine of machines) {
      if (this.nodeOf(machine)?.phase === "tearingDown") this.#givenUpMs.set(machine, nowMs);
      if (this.nodeOf(machine) === undefined) this.outOfService.forget(machine);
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
    const isRequestable = action === "cordon" || action === "evict" || action === "reboot" ||
      action === "shut down";
    const { lock = false, pause = false } = isRequestable && this.#overridesOf(machine) || {};
    if ((has("lock") || has(machine)) && !lock) return "lock";
    // A pause does not keep a new machine from joining.
    return has("pause") && !pause && machine.config !== undefined ? "pause" : undefined;
  }

  /** A call that was sent before a request ended may arrive after that. */
  #overridesOf(machine: Machine) {
    const overrides = this.#overrides.get(machine);
    const isRecent = this.#world.nowMs - (overrides?.seenMs ?? 0) <= UNSEEN_MS;
    return isRecent || this.outOfService.has(machine) || this.requestOf(machine) !== undefined
      ? overrides
      : undefined;
  }

  /** Whether a maintenance window has ever been open for this machine. */
  mayStart(machine: Machine): boolean {
    return this.#world.nowMs >= this.windowMs || this.#overridesOf(machine)?.pause === true;
  }

  /** Notes the decisions that a backup holds. The result returns to them, as its restore does. */
  checkpoint(): () => void {
    const [holds, overrides] = [new Map(this.holds), new Map(this.#overrides)];
    const rewindPatches = this.patches.checkpoint();
    const rewindOutOfService = this.outOfService.checkpoint();
    return () => {
      this.holds.clear();
      for (const [key, sinceMs] of holds) this.holds.set(key, sinceMs);
      for (const [machine, each] of overrides) this.#overrides.set(machine, each);
      rewindPatches();
      this.released.clear();
      rewindOutOfService();
      this.readVersion();
    };
  }

  /** Accepts the cluster's stored version, which a restored server adapts to its machines. */
  readVersion(): void {
    this.version = this.#world.get(Cluster).spec.talosVersion;
    if (GOOD_VERSIONS.some((each) => each === this.version)) this.#goodVersion = this.version;
  }

  /** Whether the user has asked that the machine runs no pods. */
  wantsDrained(machine: Machine): boolean {
    return this.outOfService.has(machine) || this.requestOf(machine) === Purpose.DRAIN;
  }

  /** Changes fields and annotations. An annotation that is `undefined` is removed. */
  #edit<T extends ResourceType>(
    type: T,
    fields: object,
    marks: Readonly<Record<string, string | undefined>> = {},
  ): Promise<boolean> {
    return this.#client.apply(() => {
      const { metadata, spec: stored } = this.#world.get(type);
      const annotations = Object.fromEntries(
        Object.entries({ ...metadata.annotations, ...marks })
          .filter((entry): entry is [string, string] => entry[1] !== undefined),
      );
      const spec = { ...stored, $typeName: undefined, ...fields } as Content<T>["spec"];
      return [put(type, CLUSTER, { spec, labels: metadata.labels, annotations })];
    });
  }

  async retryPatches(): Promise<void> {
    this.#world.command("retry the patches");
    const { patchAttempt } = this.#world.get(ClusterMaintenance).spec;
    await this.#edit(ClusterMaintenance, { patchAttempt: patchAttempt + 1 });
  }

  async defragment(now: boolean): Promise<void> {
    this.#world.command(`defragment${now ? " --now" : ""}`);
    if (this.defragmentation !== "now") this.defragmentation = now ? "now" : "none";
    const spec = { request: String(this.#world.commands), now };
    await this.#client.apply(() => [put(EtcdDefragmentation, CLUSTER, { spec })]);
  }

  /** `machine shutdown`, or `machine reboot --force`. Neither waits in a queue. */
  async power({ id }: Machine, method: "shutdown" | "reboot", urgency: Urgency): Promise<void> {
    this.#world.command(urgency === "none" ? method : `${method} --${urgency}`, id);
    this.urgency = urgency;
    await this.#client.send(({ machines }) =>
      machines[method]({ machine: id, now: urgency === "now", force: urgency === "force" })
    );
    this.urgency = "none";
  }

  /** Confirms the new hardware of a machine that the server refuses. */
  async readmit({ id, uuid }: Machine): Promise<void> {
    this.#world.command("readmit --as", id);
    await this.#client.insist(({ machines }) => machines.readmitAs({ machine: id, uuid }));
  }

  /** Sets a version; by default the last good one. The spec of a locked cluster cannot change. */
  async upgrade(version = this.#goodVersion): Promise<void> {
    if (this.holds.has("lock") || version === this.version) return;
    await this.suspendSource(true);
    this.#earlierVersions.add(this.version);
    for (const earlier of this.#earlierVersions) {
      const isReturn = this.#earlierVersions.has(version) || isLowerVersion(version, earlier);
      if (isReturn) this.undoneVersions.add(earlier);
    }
    const isGood = GOOD_VERSIONS.some((each) => each === version);
    this.#world.command(
      !isGood ? "bad upgrade" : this.hasBadVersion ? "rollback" : "upgrade",
      version,
    );
    if (
      !await this.#client.apply(() => ({
        case: "upgrade",
        value: { cluster: CLUSTER, talos: version },
      }))
    ) return;
    this.version = version;
    if (isGood) this.#goodVersion = version;
    else this.#world.hasHadFault = true;
  }

  /** Adds, resumes or pauses the git source. A user pauses it before a change that it would undo. */
  async suspendSource(suspended: boolean): Promise<void> {
    const stored = peekResource(this.#world.state, GitSource, CLUSTER);
    if ((stored?.spec.suspended ?? true) === suspended) return;
    this.#world.note(`the source is ${suspended ? "paused" : "resumed"}`);
    const spec = { url: "https://git.example.com/fleet.git", interval: "10m", suspended };
    await this.#client.apply(() => [put(GitSource, CLUSTER, { spec })]);
  }

  async retryUpgrade(): Promise<void> {
    this.#world.command("retry the upgrade");
    await this.#client.apply(() => ({ case: "upgrade", value: { cluster: CLUSTER, retry: true } }));
  }

  /** Sets or lifts the pause, the cluster's lock, or the lock of a worker. */
  async hold(key: "pause" | "lock" | Machine, isSet: boolean): Promise<void> {
    if (this.holds.has(key) === isSet) return;
    const [name, machine] = typeof key === "string" ? [key, ""] : ["lock a worker", key.id];
    await this.#client.connect();
    this.#world.command(isSet ? name : `undo ${name}`, machine);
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

  async unlockAll(): Promise<void> {
    for (const key of [...this.holds.keys()]) if (key !== "pause") await this.hold(key, false);
  }

  /** `machine uncordon`, which also ends a drain and the time out of service. */
  async uncordon(machine: Machine): Promise<void> {
    if (this.wantsDrained(machine)) await this.withdraw(machine);
    this.#world.command("uncordon", machine.id);
    await this.#client.insist(({ machines }) => machines.uncordon({ machine: machine.id }));
  }

  /** Ends the pause, also one that the server has set. */
  async resume(): Promise<void> {
    if (this.#world.get(ClusterMaintenance).spec.pause) this.holds.set("pause", Infinity);
    await this.hold("pause", false);
  }

  async openWindow(): Promise<void> {
    const { nowMs } = this.#world;
    this.#world.command("open a window");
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
    if (this.outOfService.has(machine)) return;
    // `cluster reboot` waits for a lock, and `machine reboot` overrides it.
    const rolling = purpose === Purpose.REBOOT && chance.happens(0.5);
    const lock = !rolling && (this.holds.has("lock") || this.holds.has(machine));
    this.#world.command(`${Purpose[purpose].toLowerCase()}${now ? " --now" : ""}`, id);
    this.#overrides.set(machine, { pause: now, lock, seenMs: nowMs });
    await this.#client.send(({ machines }) =>
      purpose === Purpose.DRAIN
        ? machines.drain({ machine: id, now })
        : machines.reboot({ machine: id, now, rolling })
    );
  }

  /** `machine out-of-service`. It overrides a lock, and with `now` the pause and the windows. */
  async takeOutOfService(machine: Machine, powerOff: boolean, now: boolean): Promise<boolean> {
    if (this.outOfService.has(machine) || this.requestOf(machine) !== undefined) return false;
    const lock = this.holds.has("lock") || this.holds.has(machine);
    this.#overrides.set(machine, { pause: now, lock, seenMs: this.#world.nowMs });
    return await this.outOfService.begin(machine, powerOff, now);
  }

  /** Withdraws a requested reboot, ends a requested drain, or returns a machine to service. */
  async withdraw(machine: Machine): Promise<void> {
    await this.#client.connect();
    const [purpose, overrides] = [this.requestOf(machine), this.#overrides.get(machine)];
    if (overrides !== undefined && this.outOfService.has(machine)) {
      overrides.seenMs = this.#world.nowMs;
      return await this.outOfService.end(machine);
    }
    if (purpose !== Purpose.DRAIN && purpose !== Purpose.REBOOT || overrides === undefined) return;
    this.#world.command("withdraw a request", machine.id);
    overrides.seenMs = this.#world.nowMs;
    const method = purpose === Purpose.DRAIN ? "uncordon" : "cancelReboot";
    await this.#client.send(({ machines }) => machines[method]({ machine: machine.id }));
  }
}
