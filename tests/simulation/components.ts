// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The kubelet, the static pods and etcd of a simulated machine, at the timings of a real one.
 *
 * This is the model of `lab/kubernetes/` in virtual time. It keeps the truth (`isHealthy`) apart from
 * what Talos and Kubernetes report, which is older and more optimistic.
 *
 * @module
 */

import type { MirrorPod, NodeEvidence } from "../../adapters/kubernetes/node_evidence.ts";
import { flagError, type Program } from "../../lab/kubernetes/flags.ts";
import { CONTROL_PLANE_PODS, type PodName } from "../../lab/kubernetes/runtime.ts";
import { REAL_MS } from "../../lab/boot/timing.ts";
import type { MachineComponents } from "../../talos/components.ts";
import type { Chance } from "./chance.ts";

/** The one extra argument of each component, as `name: value`. */
export type Flags = Readonly<Record<Program, string>>;

/** From a fetched manifest to the start of its container. */
const CREATION_MS = 4_000;

/** The settings besides its flag for whose change Talos restarts a component. */
export interface Setup {
  readonly images: Readonly<Partial<Record<Program, string>>>;
  /** Identifies the issuing and the accepted Kubernetes CAs. */
  readonly authorities: string;
}

interface Definition {
  readonly flag: string;
  readonly image: string;
  readonly authorities: string;
}

interface Manifest extends Definition {
  readonly version: number;
}

interface Pod extends Manifest {
  readonly startedMs: number;
  /** Infinity for a process that exits at its start. */
  readonly servingMs: number;
}

/** The state that is lost on reboot. */
interface Boot {
  readonly startedMs: number;
  /** Infinity where etcd crashes. */
  etcdHealthyMs: number;
  /** The flag with which etcd has started. Up to 1.14, Talos reads it only at boot. */
  etcdFlag: string;
  /** The operating system keeps the kubelet from starting. */
  isDefective: boolean;
  kubelet: Definition & { readonly specMs: number; readonly startedMs: number };
  readonly manifests: Map<PodName, Manifest>;
  readonly pods: Map<PodName, Pod>;
  readonly statuses: Map<PodName, { readonly isReady: boolean; readonly reason: string }>;
  nextPodPollMs: number;
  nextStatusPollMs: number;
}

/** What a machine gets from its cluster. */
interface Surroundings {
  readonly hasApi: boolean;
  readonly hasQuorum: boolean;
  /** The machine does not reach the Kubernetes API, so its Lease expires. */
  readonly isIsolated?: boolean;
  /** Talos does not restart a running learner. */
  readonly isLearner?: boolean;
}

/** Whether a component exits because of its extra argument. */
export function isFatal(program: Program, flag: string): boolean {
  return flagError(program, "v1.34.1", [flag.replace(": ", "=")]) !== undefined;
}

/** The components of one machine. Time passes only by {@linkcode Components.advance}. */
export class Components {
  /** The kubelet keeps running, but fails its health check. */
  failsHealthCheck = false;
  /** False keeps new static pods from starting. */
  startsPods = true;
  /** etcd exits at its start, from the next boot on. */
  hasCorruptEtcdData = false;
  /** As from Talos 1.15 on: etcd restarts for a new flag, and the boot ends without it. */
  hasEtcdControllers = false;
  /** A kubelet registers its Node only when it starts. */
  isNodeDeleted = false;
  readonly #node: string;
  readonly #isControlPlane: boolean;
  readonly #chance: Chance;
  #nowMs: number;
  #flags: Flags;
  #setup: Setup = { images: {}, authorities: "" };
  /** When Talos's controllers react to the flags. */
  #reconcileMs = 0;
  #boot: Boot | undefined;
  #hasQuorum = true;
  /** What the Kubernetes API stores. It outlives a reboot. */
  readonly #mirrorPods: Record<string, MirrorPod> = {};
  #postedKubeletImage = "";
  #leaseRenewedMs = -Infinity;
  #isNodeReady = false;

  /** The machine is off at first. */
  constructor(node: string, isControlPlane: boolean, flags: Flags, chance: Chance, nowMs: number) {
    this.#node = node;
    this.#isControlPlane = isControlPlane;
    this.#flags = flags;
    this.#chance = chance;
    this.#nowMs = nowMs;
  }

  powerOn(isDefective = false): void {
    const [nowMs, { etcd }] = [this.#nowMs, this.#flags];
    const startedMs = nowMs + 500 + this.#chance.below(4_000);
    const etcdMs = this.#drawEtcdStart();
    this.isNodeDeleted = false;
    this.#boot = {
      startedMs: nowMs,
      etcdHealthyMs: this.#isControlPlane ? etcdMs : nowMs,
      etcdFlag: etcd,
      isDefective,
      kubelet: { ...this.#define("kubelet"), specMs: nowMs, startedMs },
      manifests: new Map(),
      pods: new Map(),
      statuses: new Map(),
      nextPodPollMs: startedMs,
      nextStatusPollMs: nowMs + this.#chance.below(REAL_MS.staticPodStatusPoll),
    };
  }

  /** When an etcd that starts now is healthy. */
  #drawEtcdStart(): number {
    const healthyMs = this.#nowMs + REAL_MS.etcdFirstHealthCheck + this.#chance.below(4_000);
    return this.hasCorruptEtcdData || isFatal("etcd", this.#flags.etcd) ? Infinity : healthyMs;
  }

  /** Whether Talos restarts etcd for this flag. */
  restartsEtcdFor(flag: string): boolean {
    return this.hasEtcdControllers && this.#isControlPlane && this.#boot !== undefined &&
      this.#boot.etcdFlag !== flag;
  }

  powerOff(): void {
    this.#boot = undefined;
  }

  /** Makes the kubelet crash until the next boot. */
  breakKubelet(): void {
    if (this.#boot !== undefined) this.#boot.isDefective = true;
  }

  /** Applies the flags of a new configuration. Talos reacts shortly after it has replied. */
  apply(flags: Flags, nowMs: number, setup = this.#setup): void {
    this.#setup = setup;
    this.#flags = flags;
    this.#reconcileMs = nowMs + this.#chance.below(REAL_MS.reconcile);
  }

  /** Lets time pass. */
  advance(nowMs: number, cluster: Surroundings): void {
    this.#nowMs = nowMs;
    this.#hasQuorum = cluster.hasQuorum;
    const boot = this.#boot;
    if (boot !== undefined && nowMs >= this.#reconcileMs) this.#reconcile(boot, cluster);
    if (boot !== undefined && this.isKubeletUp) {
      this.#poll(boot);
      if (cluster.hasApi && !cluster.isIsolated) this.#post(boot);
    } else boot?.statuses.clear();
    if (cluster.hasApi) this.#isNodeReady = nowMs - this.#leaseRenewedMs < REAL_MS.nodeGrace;
  }

  #define(program: Program): Definition {
    const { images, authorities } = this.#setup;
    return { flag: this.#flags[program], image: images[program] ?? program, authorities };
  }

  #isCurrent(program: Program, running: Definition | undefined): boolean {
    const { flag, image, authorities } = this.#define(program);
    return running?.flag === flag && running.image === image && running.authorities === authorities;
  }

  #reconcile(boot: Boot, { isLearner }: Surroundings): void {
    const nowMs = this.#nowMs;
    if (this.restartsEtcdFor(this.#flags.etcd) && !(isLearner && this.runsEtcd)) {
      boot.etcdFlag = this.#flags.etcd;
      boot.etcdHealthyMs = REAL_MS.serviceStop + this.#drawEtcdStart();
    }
    if (!this.#isCurrent("kubelet", boot.kubelet)) {
      const startedMs = nowMs + REAL_MS.serviceStop;
      boot.kubelet = { ...this.#define("kubelet"), specMs: nowMs, startedMs };
      boot.nextPodPollMs = startedMs;
      this.isNodeDeleted = false;
    }
    if (!this.#isControlPlane || !this.isEtcdHealthy || !this.startsPods) return;
    for (const name of CONTROL_PLANE_PODS) {
      const manifest = boot.manifests.get(name);
      if (this.#isCurrent(name, manifest)) continue;
      boot.manifests.set(name, { ...this.#define(name), version: (manifest?.version ?? 0) + 1 });
    }
  }

  #poll(boot: Boot): void {
    const nowMs = this.#nowMs;
    if (nowMs >= boot.nextPodPollMs) {
      boot.nextPodPollMs = nowMs + REAL_MS.staticPodPoll;
      for (const [name, manifest] of boot.manifests) {
        if (boot.pods.get(name)?.version === manifest.version) continue;
        const startedMs = nowMs + CREATION_MS;
        const startupMs = isFatal(name, manifest.flag) ? Infinity : this.#chance.below(30_000);
        boot.pods.set(name, { ...manifest, startedMs, servingMs: startedMs + startupMs });
      }
    }
    if (nowMs < boot.nextStatusPollMs) return;
    const period = REAL_MS.staticPodStatusPoll;
    const lateMs = (nowMs - boot.nextStatusPollMs) % period;
    boot.nextStatusPollMs = nowMs - lateMs + period;
    for (const [name, pod] of boot.pods) boot.statuses.set(name, this.#statusOf(name, pod));
  }

  #post(boot: Boot): void {
    if (this.isNodeDeleted) return;
    this.#postedKubeletImage = boot.kubelet.image;
    if (this.#nowMs - this.#leaseRenewedMs >= REAL_MS.nodeLeaseRenewal) {
      this.#leaseRenewedMs = this.#nowMs;
    }
    for (const [name, pod] of boot.pods) {
      const { isReady, restarts } = this.#statusOf(name, pod);
      const instance = `${pod.startedMs} ${restarts}`;
      this.#mirrorPods[name] = {
        image: pod.image,
        annotations: versionsOf(pod),
        isReady,
        instance,
      };
    }
  }

  #statusOf(name: PodName, { startedMs, servingMs }: Pod) {
    const ageMs = this.#nowMs - startedMs;
    if (ageMs < 0) return { isReady: false, reason: "ContainerCreating", restarts: 0 };
    // kube-apiserver has no probe, so it is Ready whenever its process runs.
    const hasProbe = name !== "kube-apiserver";
    if (servingMs < Infinity) {
      return { isReady: !hasProbe || this.#nowMs >= servingMs, reason: "", restarts: 0 };
    }
    const restarts = Math.floor(Math.log2(ageMs / REAL_MS.firstBackOff + 1));
    const runs = ageMs - (2 ** restarts - 1) * REAL_MS.firstBackOff < REAL_MS.crash;
    return { isReady: runs && !hasProbe, reason: runs ? "" : "CrashLoopBackOff", restarts };
  }

  get #isKubeletCrashing(): boolean {
    return this.#boot === undefined || this.#boot.isDefective ||
      isFatal("kubelet", this.#boot.kubelet.flag);
  }

  /** Whether the kubelet runs, and so the node can run pods. */
  get isKubeletUp(): boolean {
    return this.#nowMs >= (this.#boot?.kubelet.startedMs ?? Infinity) && !this.#isKubeletCrashing;
  }

  /** Talos's Service resource of the kubelet; absent while no process runs. */
  get #kubeletService() {
    const firstMs = this.#boot?.kubelet.startedMs ?? Infinity;
    const ageMs = this.#nowMs - firstMs;
    const isUnknown = ageMs < REAL_MS.kubeletFirstHealthCheck;
    if (ageMs < 0) return undefined;
    if (!this.#isKubeletCrashing) {
      return { startedMs: firstMs, isHealthy: !isUnknown && !this.failsHealthCheck, isUnknown };
    }
    const runMs = ageMs % (REAL_MS.crash + REAL_MS.serviceRestart);
    const startedMs = this.#nowMs - runMs;
    return runMs < REAL_MS.crash ? { startedMs, isHealthy: false, isUnknown } : undefined;
  }

  /** Whether the etcd process of a control plane runs. */
  get runsEtcd(): boolean {
    return this.#nowMs >= (this.#boot?.etcdHealthyMs ?? Infinity);
  }

  get isEtcdHealthy(): boolean {
    return this.runsEtcd && (this.#hasQuorum || !this.#isControlPlane);
  }

  /** Whether the API server of this machine answers `/readyz` with success. */
  get servesApi(): boolean {
    return this.#isServing("kube-apiserver") && this.isEtcdHealthy;
  }

  #isServing(name: PodName): boolean {
    return this.#nowMs >= (this.#boot?.pods.get(name)?.servingMs ?? Infinity);
  }

  /** Whether Talos's boot sequence can end: the services that it waits for are healthy. */
  get areServicesHealthy(): boolean {
    return this.#kubeletService?.isHealthy === true &&
      (this.hasEtcdControllers || this.isEtcdHealthy);
  }

  /** The truth: every component of the machine works. */
  get isHealthy(): boolean {
    return this.isKubeletUp && this.runsEtcd &&
      (!this.#isControlPlane || CONTROL_PLANE_PODS.every((name) => this.#isServing(name)));
  }

  /** The unmet readiness conditions. A missing static pod status does not count as one. */
  unmetConditions(): { name: string; reason: string }[] {
    const { isHealthy = false, isUnknown = false } = this.#kubeletService ?? {};
    const statuses = [...this.#boot?.statuses.values() ?? []];
    const checks = [
      ["services", "kubelet not running", isHealthy || isUnknown],
      ["services", "etcd not running", this.isEtcdHealthy],
      [
        "staticPods",
        "kube-system/kube-apiserver-node not ready",
        statuses.every(({ isReady }) => isReady),
      ],
      ["nodeReady", "the node is not ready", this.#isNodeReady],
    ] as const;
    return checks.flatMap(([name, reason, isMet]) => isMet ? [] : { name, reason });
  }

  /** The resources that the Talos API serves. */
  readComponents(): MachineComponents {
    const boot = this.#boot;
    const missingSettings = [this.#flags.etcd].filter((flag) => this.restartsEtcdFor(flag));
    return {
      nodename: this.#node,
      registersNode: true,
      kubelet: this.#kubeletService,
      isEtcdHealthy: this.isEtcdHealthy,
      ...this.hasEtcdControllers && this.#isControlPlane &&
        { etcdProcess: { startedMs: boot?.etcdHealthyMs, missingSettings } },
      kubeletSpec: boot &&
        { createdMs: boot.startedMs, updatedMs: boot.kubelet.specMs, unrendered: [] },
      staticPods: [...boot?.manifests ?? []].map(([name, manifest]) => (
        {
          name,
          image: manifest.image,
          versions: versionsOf(manifest),
          isRendered: true,
          status: boot?.statuses.get(name),
        }
      )),
    };
  }

  /** By service, the time of its last exit. */
  readServiceExits(): Map<string, number[]> {
    const exits = new Map<string, number[]>();
    if (this.#boot === undefined) return exits;
    const lastMs = this.#nowMs - this.#nowMs % (REAL_MS.crash + REAL_MS.serviceRestart);
    if (this.#isKubeletCrashing) exits.set("kubelet", [lastMs]);
    if (this.#boot.etcdHealthyMs === Infinity) exits.set("etcd", [lastMs]);
    return exits;
  }

  /** Whether Kubernetes shows the node as ready. */
  get isNodeReady(): boolean {
    return this.#isNodeReady;
  }

  /** The truth: the image of each component that has started. */
  get runningImages(): [Program, string][] {
    if (this.#boot === undefined) return [];
    const { kubelet, pods } = this.#boot;
    return [["kubelet", kubelet] as const, ...pods].map(([name, { image }]) => [name, image]);
  }

  /** The truth: the Kubernetes CAs of each component that has started, the issuing one first. */
  get runningAuthorities(): [Program, string][] {
    if (this.#boot === undefined) return [];
    const { kubelet, pods } = this.#boot;
    return [["kubelet", kubelet] as const, ...pods].map(([name, each]) => [name, each.authorities]);
  }

  /** The image of the kubelet that has last reported to Kubernetes. */
  get postedKubeletImage(): string {
    return this.#postedKubeletImage;
  }

  /** The objects that the Kubernetes API serves. */
  readNodeEvidence(): NodeEvidence {
    const isRegistered = this.#leaseRenewedMs > -Infinity;
    return {
      ready: !isRegistered ? "" : this.#isNodeReady ? "True" : "Unknown",
      reason: this.#isNodeReady ? "" : "the kubelet stopped posting its status",
      renewTime: isRegistered ? String(this.#leaseRenewedMs) : "",
      pods: { ...this.#mirrorPods },
    };
  }
}

function versionsOf({ version }: Manifest): Record<string, string> {
  return { "talos.dev/config-version": String(version) };
}
