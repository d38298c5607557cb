// SPDX-License-Identifier: AGPL-3.0-or-later

/** A simulated machine: it joins, reboots, upgrades, fails and is wiped. @module */

import { admits } from "../../../lab/network/firewall.ts";
import { hasEtcdControllers } from "../../../lab/versions.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import type { Chance } from "../chance.ts";
import { type Etcd, etcdOf, type Member } from "./etcd.ts";
import { Components, type Flags } from "../components.ts";

import { BAD_RELEASES, FIRST_VERSION, hasFault } from "./versions.ts";
import type { VirtualClock } from "../virtual_clock.ts";
import { Disks, LAYOUTS } from "./disks.ts";
import { type Config, needsReboot, VERBOSE_FLAG } from "./configs.ts";
import { NO_DATA_DISK } from "./config_effects.ts";

const ID_PREFIX = "00000000-0000-4000-8000-";
const ID = new RegExp(`${ID_PREFIX}(\\d{12})`, "g");

/** The version of the boot media from which a machine can install this version. */
export function mediaFor(version: string): string {
  return talosMinor(version) >= 13 ? "1.13.9" : FIRST_VERSION;
}

/** The UUIDs of the machines that a text mentions. */
export function idsIn(text: string): string[] {
  return text.match(ID) ?? [];
}

/** Shortens the UUIDs in a text to `m1`, `m2` and so on. */
export function withShortIds(text: string): string {
  return text.replace(ID, (_id, number) => `m${Number(number)}`);
}

/** The stage that Talos reports, or `off`. */
export type Stage = "maintenance" | "booting" | "running" | "rebooting" | "resetting" | "off";

/** What a call does to a machine. */
export type Action =
  | "configure"
  | "cordon"
  | "evict"
  | "install"
  | "reboot"
  | "remove member"
  | "restart etcd"
  | "restart pod"
  | "shut down"
  | "wipe";

/** What all machines share. */
export interface Surroundings {
  readonly clock: VirtualClock;
  readonly chance: Chance;
  /** The etcd that a control plane without data can join now. */
  readonly findEtcd: (machine: Machine) => Etcd | undefined;
  /** Called when a reset has erased the disk. */
  readonly onWiped: (machine: Machine) => void;
}

/** One machine. Time passes only by {@linkcode Machine.advance}. */
export class Machine {
  readonly id: string;
  hostname: string;
  /** The name of its Node. It has nothing in common with the UUID or the host name. */
  readonly nodeName: string;
  address: string;
  disks: Disks;
  stage: Stage = "maintenance";
  /** Absent in maintenance mode, like the components. */
  config: Config | undefined;
  components: Components | undefined;
  /** The member in its etcd data. It stays set after the member is removed. */
  member: Member | undefined;
  version: string = FIRST_VERSION;
  /** The version that boots next. */
  installed: string = FIRST_VERSION;
  /** The schematic of the running system, and of the one that boots next. Empty without extensions. */
  schematic = "";
  installedSchematic = "";
  /** It has accepted a reboot or a reset, and has not started again. */
  isGoingDown = false;
  /** Its kubelet crashes until the next boot. */
  isHung = false;
  /** It never gets power again. */
  isDead = false;
  /** The user has released it, and does not expect its wipe. */
  isScrapped = false;
  /** It stays off until the user switches it on. */
  isSwitchedOff = false;
  /** Until then the server cannot reach it. */
  tunnelCutUntilMs = 0;
  /** Until then the other machines cannot reach it. */
  isolatedUntilMs = 0;
  /** Its tunnel is up, but its API does not answer. */
  isApiSilent = false;
  /** Its WireGuard key is the same in every boot. */
  keepsKey = false;
  /** The labels of its provider and its request, if a provider has made it. */
  origin: Readonly<Record<string, string>> = {};
  /** The labels that its owner has set. A server reads them when it first hears of the machine. */
  labels: Readonly<Record<string, string>> = { pool: "" };
  /** It has been in the cluster. */
  wasUsed = false;
  boots = 1;
  /** The UUID of its mainboard. */
  uuid: string;
  /** The server refuses it, because the user has not confirmed its UUID. */
  isRefused = false;
  /** Until then a copy of it runs, and presents its node token. */
  copiedUntilMs = 0;
  /** Since when a server has heard the join requests of its copy, or of its new mainboard. */
  claimedSinceMs: number | undefined;
  /** Why no service has started in this boot. */
  bootError: string | undefined;
  /** A firewall has let its etcd member connect in this boot. The connections then stay open. */
  hasEtcdPeers = true;
  /** The join URL at which the tunnel was set up. It stays up without further lookups. */
  #joinedAt: string | undefined;
  /** In try mode, the configuration on the disk, and when the machine returns to it. */
  #trial: { readonly stored: Config; readonly endsMs: number } | undefined;
  #hasTunnel = true;
  #hasFullLogs = false;
  #next: { readonly atMs: number; readonly run: () => void } | undefined;
  readonly #around: Surroundings;

  constructor(number: number, around: Surroundings) {
    this.id = this.uuid = ID_PREFIX + String(number).padStart(12, "0");
    this.hostname = `host-${number}`;
    this.nodeName = `node-${number}`;
    this.address = `10.0.0.${number}`;
    this.#around = around;
    this.disks = new Disks(this.id, around.chance.pick(LAYOUTS));
  }

  /** The WireGuard key of the current boot. */
  get boot(): string {
    return this.keepsKey ? this.id : `${this.id}-${this.boots}`;
  }

  get isControlPlane(): boolean {
    return this.config?.isControlPlane === true;
  }

  get isProvided(): boolean {
    return Object.keys(this.origin).length > 0;
  }

  get isReachable(): boolean {
    return this.reachesServer && !this.isRefused && !this.isApiSilent;
  }

  get reachesServer(): boolean {
    return this.stage !== "off" && this.#hasTunnel &&
      this.#around.clock.nowMs() >= this.tunnelCutUntilMs;
  }

  get isIsolated(): boolean {
    return this.#around.clock.nowMs() < this.isolatedUntilMs;
  }

  /** The etcd whose data it has. */
  get etcd(): Etcd | undefined {
    return etcdOf(this.member);
  }

  get isMember(): boolean {
    return this.etcd?.members.some((each) => each === this.member) === true;
  }

  /** Whether its node can run pods. */
  get isServing(): boolean {
    return this.components?.isKubeletUp === true && !this.isIsolated;
  }

  /** Whether Talos reports ready. */
  get isReady(): boolean {
    return this.components?.unmetConditions().length === 0;
  }

  /** The configuration that the next boot uses. */
  get stored(): Config | undefined {
    return this.#trial?.stored ?? this.config;
  }

  /** Whether its firewall lets another machine open a connection. */
  admits(from: Machine, port: number): boolean {
    return admits(this.config?.documents ?? [], from.address, port);
  }

  /** Stores or tries a configuration. Returns whether the machine reboots for it. */
  apply(config: Config, trialMs?: number, reboots = needsReboot(this.config, config)): boolean {
    const { stored } = this;
    this.#trial = trialMs === undefined
      ? undefined
      : stored && { stored, endsMs: this.#around.clock.nowMs() + trialMs };
    this.config = config;
    if (reboots) this.reboot();
    else this.components?.apply(this.#flagsOf(config), this.#around.clock.nowMs(), config);
    this.#join();
    return reboots;
  }

  /** From now on, a verbose kubelet crashes. */
  fillLogs(): void {
    this.#hasFullLogs = true;
    if (this.config !== undefined) this.apply(this.config);
  }

  #flagsOf({ settings: { flags }, images }: Config): Flags {
    const isOutOfSpace = this.#hasFullLogs && flags.kubelet === VERBOSE_FLAG;
    const kubeletCrashes = isOutOfSpace || images.kubelet?.endsWith(BAD_RELEASES.kubelet);
    const schedulerCrashes = images["kube-scheduler"]?.endsWith(BAD_RELEASES.scheduler);
    const fatal = "log-flush-frequency: no-such-value";
    return {
      ...flags,
      ...kubeletCrashes && { kubelet: fatal },
      ...schedulerCrashes && { "kube-scheduler": fatal },
    };
  }

  #join(): void {
    const effects = this.config?.effects;
    if (effects?.joinError === undefined) this.#joinedAt = effects?.joinUrl;
    this.#hasTunnel = this.#joinedAt === effects?.joinUrl;
  }

  /** Talos keeps trying what has failed. Only module parameters need another boot. */
  #retryBoot(): void {
    const { components, config, bootError } = this;
    if (components === undefined || config === undefined) return;
    components.startsPods ||= config.effects.podError === undefined;
    if (this.stage !== "booting" || bootError === undefined || bootError === NO_DATA_DISK) return;
    if (config.effects.bootError !== undefined) return;
    this.bootError = undefined;
    components.powerOn();
  }

  /** Its disks boot under another UUID. */
  replaceMainboard(): void {
    this.uuid = String(this.boots).padStart(8, "f") + this.id.slice(8);
    this.cutPower(10_000);
  }

  /** Erases the volume of etcd, and reboots. */
  wipeEtcd(): void {
    this.#goDown("rebooting", 3_000, () => {
      this.member = undefined;
      if (this.components !== undefined) this.components.hasCorruptEtcdData = false;
    });
  }

  /** After it has replied, the machine still looks healthy for a moment. */
  reboot(): void {
    this.#goDown("rebooting", 3_000, () => {});
  }

  shutDown(): void {
    this.isSwitchedOff = true;
    this.reboot();
  }

  switchOn(): void {
    if (!this.isSwitchedOff) return;
    this.isSwitchedOff = false;
    if (this.stage === "off") this.cutPower(5_000);
  }

  /** Talos stops its services first and wipes last, so a power cut can leave the disk intact. */
  reset(): void {
    this.#goDown("resetting", 15_000, () => this.#erase());
  }

  /** Its provider deletes it with its disks. */
  destroy(): void {
    this.isDead = true;
    this.cutPower(Infinity);
    this.#erase();
  }

  #erase(): void {
    this.#trial =
      this.config =
      this.components =
      this.member =
        undefined;
    this.version = this.installed = mediaFor(this.version);
    this.#around.onWiped(this);
  }

  #goDown(stage: Stage, longestMs: number, finish: () => void): void {
    const { chance } = this.#around;
    this.isGoingDown = true;
    this.#after(chance.below(2_000), () => {
      this.stage = stage;
      this.#stopServices();
      this.#after(chance.below(longestMs), () => {
        finish();
        this.cutPower(5_000 + chance.below(15_000));
      });
    });
  }

  /** Switches the machine off. It starts again after this time. */
  cutPower(ms: number): void {
    this.stage = "off";
    this.#stopServices();
    this.#after(this.isDead || this.isSwitchedOff ? Infinity : ms, () => this.start());
  }

  #stopServices(): void {
    this.components?.powerOff();
    if (this.member !== undefined) this.member.isRunning = false;
  }

  #after(ms: number, run: () => void): void {
    this.#next = { atMs: this.#around.clock.nowMs() + ms, run };
  }

  /** Boots now. */
  start(): void {
    const { clock, chance } = this.#around;
    this.boots++;
    this.disks.probe(chance);
    this.#next = undefined;
    this.isGoingDown = this.isHung = this.hasEtcdPeers = false;
    this.config = this.stored;
    this.#trial = this.#joinedAt = undefined;
    this.#join();
    this.stage = this.config === undefined ? "maintenance" : "booting";
    if (this.config === undefined) return;
    this.wasUsed = true;
    // The boot loader falls back from a version that crashes.
    this.version = this.installed = hasFault(this.installed, "crashing")
      ? this.version
      : this.installed;
    this.schematic = this.installedSchematic;
    const hasControllers = hasEtcdControllers(this.version);
    // Talos 1.15 discards the data of an interrupted learner.
    if (hasControllers && this.isMember && this.member?.isLearner && this.etcd?.hasQuorum) {
      this.etcd.remove(this.member.id);
    }
    // A machine that has left etcd joins again after its next boot.
    if (!this.isMember) this.member = undefined;
    const [flags, nowMs] = [this.#flagsOf(this.config), clock.nowMs()];
    this.components ??= new Components(this.nodeName, this.isControlPlane, flags, chance, nowMs);
    this.components.hasEtcdControllers = hasControllers;
    this.components.apply(flags, nowMs, this.config);
    this.components.startsPods = this.config.effects.podError === undefined;
    this.bootError = this.config.effects.bootError;
    if (this.bootError === undefined) this.components.powerOn(hasFault(this.version, "unhealthy"));
  }

  /** Lets the machine catch up with the clock. */
  advance(hasApi: boolean): void {
    const { clock } = this.#around;
    const { isIsolated, member, etcd } = this;
    const hasQuorum = member?.isRunning === true && !member.isLearner && etcd?.hasQuorum === true;
    const isLearner = member?.isLearner === true;
    this.components?.advance(clock.nowMs(), { hasApi, hasQuorum, isIsolated, isLearner });
    if (clock.nowMs() >= (this.#next?.atMs ?? Infinity)) this.#next?.run();
    if (this.#trial !== undefined && clock.nowMs() >= this.#trial.endsMs) {
      this.apply(this.#trial.stored);
    }
    this.#retryBoot();
    if (this.stage === "booting" && this.components?.areServicesHealthy) this.stage = "running";
    if (this.isControlPlane) this.#advanceEtcd();
  }

  #advanceEtcd(): void {
    const { chance, findEtcd } = this.#around;
    const { member, isIsolated, etcd } = this;
    if (member !== undefined) {
      const isConnected = !isIsolated && this.hasEtcdPeers;
      member.isRunning = this.isMember && isConnected && this.components?.runsEtcd === true;
      member.isLearner &&= !(member.isRunning && etcd?.hasQuorum && chance.happens(0.3));
    } else if ((this.stage === "booting" || this.stage === "running") && !isIsolated) {
      this.member = findEtcd(this)?.add(this.hostname, this.address, true);
      if (this.member !== undefined) this.member.isRunning = false;
    }
  }
}
