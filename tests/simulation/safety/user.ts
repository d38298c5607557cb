// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's commands, except those of `membership.ts`, and what the user has asked for. @module */

import { instantMs } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import * as L from "../../../resources/labels.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { put } from "../../../server/changes/testing.ts";
import { EtcdDefragmentation } from "../../../resources/cluster/etcd_database.ts";
import type { Client } from "../server/client.ts";
import type { Action, Machine } from "../world/machine.ts";
import { CLUSTER, labelsOf, setOf, UNSEEN_MS, type World } from "../world/world.ts";
import { OutOfService } from "./out_of_service.ts";
import type { Terminal } from "./commands.ts";
import { type Hold, Holds, type ROLLOUTS } from "./holds.ts";
import { GOOD_KUBERNETES, WantedVersion } from "./versions.ts";
import { Patches } from "./patches.ts";
import type { Profile } from "../world/profile.ts";

/** A machine that is silent for this long counts as lost. */
const LOST_MS = 14 * 60_000;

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
  readonly talos: WantedVersion;
  readonly kubernetes: WantedVersion;
  /** A rollout may pass the windows. */
  hasUrgentRollout = false;
  hasRotatedCa = false;

  /** The machines that the user has told to leave without any guard but the quorum. */
  readonly released = new Set<Machine>();
  readonly holds: Holds;
  /** The Talos version whose upgrade the user has paused, and the machines that lacked it. */
  #pausedUpgrade: { readonly version: string; readonly machines: readonly Machine[] } | undefined;
  /** When each machine was last locked or being removed. */
  readonly #givenUpMs = new Map<Machine, number>();
  /** The overrides of each machine's last request, and when the request was last seen. */
  readonly #overrides = new Map<Machine, { pause: boolean; lock: boolean; seenMs: number }>();
  /** The machines that had a request at the last step. */
  readonly #requested = new Set<Machine>();
  /** When the server could last reach a member of etcd. */
  #reachedEtcdMs = 0;
  readonly outOfService: OutOfService;
  readonly #world: World;
  readonly #client: Client;
  readonly #terminal: Terminal;

  constructor(terminal: Terminal) {
    const { world, client } = this.#terminal = terminal;
    this.#world = world;
    this.#client = client;
    this.outOfService = new OutOfService(world, client);
    this.patches = new Patches(world, client);
    this.holds = new Holds(terminal);
    this.profile = world.profile;
    const readSpec = () => peekResource(world.state, Cluster, CLUSTER)?.spec;
    this.talos = new WantedVersion(world.profile.talos.good, () => readSpec()?.talosVersion);
    this.kubernetes = new WantedVersion(GOOD_KUBERNETES, () => readSpec()?.kubernetesVersion);
  }

  /** The wanted Talos version. */
  get version(): string {
    return this.talos.wanted;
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

  /** Notes the machines that are locked or being removed, because the user may take that back. */
  observe(): void {
    const { machines, nowMs } = this.#world;
    if (machines.some((each) => each.isMember && each.isReachable)) this.#reachedEtcdMs = nowMs;
    this.#world.hasHadFault ||= this.talos.isBad || this.kubernetes.isBad;
    for (const machine of machines) {
      // The end of a request gives the next operation its turn, also if no call was needed.
      if (this.requestOf(machine) !== undefined) this.#requested.add(machine);
      else if (this.#requested.delete(machine)) this.#world.advancedMs = nowMs;
      if (this.nodeOf(machine)?.phase === "tearingDown" || this.holds.has(machine)) {
        this.#givenUpMs.set(machine, nowMs);
      }
      if (this.nodeOf(machine) !== undefined) continue;
      this.outOfService.forget(machine);
      this.holds.forget(machine);
    }
  }

  /** Whether the machine has been removed or locked since this time. */
  isGivenUp(machine: Machine, sinceMs: number): boolean {
    return !this.isStaying(machine) || this.holds.has(machine) ||
      (this.#givenUpMs.get(machine) ?? 0) >= sinceMs;
  }

  /** The lock or pause from before this time that forbids an action, unless it is overridden. */
  findHold(action: Action, machine: Machine, beforeMs: number): "lock" | "pause" | undefined {
    const has = (hold: Hold): boolean => this.holds.predates(hold, beforeMs);
    const isRequestable = action === "cordon" || action === "evict" || action === "reboot" ||
      action === "shut down";
    const { lock = false, pause = false } = isRequestable && this.#overridesOf(machine) || {};
    // A template can create a locked machine, which still gets its first configuration.
    const isLocked = has("lock") || has(machine) && machine.config !== undefined;
    if (isLocked && !lock) return "lock";
    const { version, machines = [] } = has("talos") && this.#pausedUpgrade || {};
    if (action === "install" && version === this.version && machines.includes(machine)) {
      return "pause";
    }
    // Only the global pause keeps a new machine from joining.
    const isPaused = machine.config === undefined
      ? has("global pause") && !this.#mayNeedForRestore(machine)
      : this.holds.isPaused(beforeMs, machine);
    return isPaused && !pause ? "pause" : undefined;
  }

  /** A control plane may join if it was added after all members of etcd went out of reach, or long after that. */
  #mayNeedForRestore(machine: Machine): boolean {
    const addedMs = instantMs(this.nodeOf(machine)?.created);
    const lostMs = Math.max(addedMs + UNSEEN_MS, this.#world.nowMs - LOST_MS);
    return this.membersOf(true).includes(machine) && this.#reachedEtcdMs <= lostMs;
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
    return this.#world.nowMs >= this.windowMs || this.hasUrgentRollout ||
      this.#overridesOf(machine)?.pause === true;
  }

  /** Notes the decisions that a backup holds. The result returns to them, as its restore does. */
  checkpoint(): () => void {
    const overrides = new Map(this.#overrides);
    const rewindHolds = this.holds.checkpoint();
    const rewindPatches = this.patches.checkpoint();
    const rewindOutOfService = this.outOfService.checkpoint();
    return () => {
      rewindHolds();
      this.#pausedUpgrade = undefined;
      for (const [machine, each] of overrides) this.#overrides.set(machine, each);
      rewindPatches();
      this.released.clear();
      rewindOutOfService();
    };
  }

  /** Whether the user has asked that the machine runs no pods. */
  wantsDrained(machine: Machine): boolean {
    return this.outOfService.has(machine) || this.requestOf(machine) === Purpose.DRAIN;
  }

  /** Runs the words after `batuta ctl`. Returns whether the server has accepted the command. */
  async run(name: string, args: readonly string[], file?: string): Promise<boolean> {
    await this.suspendSource(true);
    this.#world.command(name, args.join(" "));
    return await this.#terminal.ctl(args, file) !== undefined;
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

  /** Sets a version; by default the last good one. */
  async upgrade(
    product: "talos" | "kubernetes",
    version = this[product].lastGood,
    mode: "plain" | "now" | "staged" = "plain",
  ): Promise<void> {
    const { wanted, isBad } = this[product];
    if (version === wanted) return;
    const kind = !this[product].works(version) ? "bad upgrade" : isBad ? "rollback" : "upgrade";
    this.hasUrgentRollout ||= mode === "now";
    const command = mode === "staged"
      ? [
        "fleet",
        "upgrade",
        "--name",
        `up-${this.#world.commands}`,
        "--cluster",
        CLUSTER,
        "--soak=0",
      ]
      : ["cluster", "upgrade", CLUSTER, ...mode === "now" ? ["--now"] : []];
    const args = [...command, `--${product}`, version, "--no-wait"];
    await this.run(`${kind} (${product}, ${mode})`, args);
  }

  /** Adds, resumes or pauses the git source. A user pauses it before a change that it would undo. */
  async suspendSource(suspended: boolean): Promise<void> {
    const stored = peekResource(this.#world.state, GitSource, CLUSTER);
    if ((stored?.spec.suspended ?? true) === suspended) return;
    this.#world.note(`the source is ${suspended ? "paused" : "resumed"}`);
    const spec = { url: "https://git.example.com/fleet.git", interval: "10m", suspended };
    await this.#client.apply(() => [put(GitSource, CLUSTER, { spec })]);
  }

  /** Pauses one rollout, if it exists. */
  async pauseRollout(name: typeof ROLLOUTS[number]): Promise<void> {
    const { version, holds } = this;
    if (holds.has(name) || !await holds.set(name) || name !== "talos") return;
    // The pause ends with the rollout, which does not wait for a locked worker.
    const machines = [true, false].flatMap((set) => this.staying(set)).filter((each) =>
      each.config !== undefined && each.installed !== version && !holds.has(each)
    );
    this.#pausedUpgrade = { version, machines };
  }

  /** `machine uncordon`, which also ends a drain and the time out of service. */
  async uncordon(machine: Machine): Promise<void> {
    if (this.wantsDrained(machine)) await this.withdraw(machine);
    this.#world.command("uncordon", machine.id);
    await this.#client.insist(({ machines }) => machines.uncordon({ machine: machine.id }));
  }

  /** Runs a command that opens a maintenance window. */
  openWindow(args: readonly string[]): Promise<boolean> {
    this.windowMs = Math.min(this.windowMs, this.#world.nowMs);
    return this.run("open a window", args);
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
