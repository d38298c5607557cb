// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Samples the usage of cluster members within two fixed budgets of calls: one for the background,
 * and one that all open pages share. A larger fleet is sampled less often, never at a higher cost.
 * The budgets also limit the number of samples in memory. Only a cluster's totals are saved.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { readEtcd } from "../../../talos/usage.ts";
import type { UsageArchive } from "./archive.ts";
import { CallBudget } from "./budget.ts";
import { CLUSTER_RETENTION_MS, History, type Point, totalOf } from "./history.ts";
import {
  CALL_TIMEOUT_MS,
  callsOf,
  MachineMeter,
  type Report,
  type Source,
} from "./machine_meter.ts";
import { varIntervalMs } from "./var_usage.ts";

/** A machine in a cluster. */
export interface Member {
  readonly id: string;
  readonly cluster: string;
  /** Changes when the machine is added to a cluster again. */
  readonly membership: string;
  readonly isControlPlane: boolean;
}

/** The sampler's view of the fleet. */
export interface UsageSources {
  clusters(): readonly string[];
  countMembers(): number;
  /** Changes when a cluster is created again; `undefined` if the cluster does not exist. */
  lifeOf(cluster: string): string | undefined;
  membersOf(cluster: string): readonly Member[];
  findMember(id: string): Member | undefined;
  etcdMemberOf(id: string): bigint | undefined;
  /** How to sample a machine, or why it cannot be sampled. */
  sourceOf(member: Member): Source | string;
  /** Takes the known usage of `/var` by machine, in percent, after each round. Never throws. */
  recordVarUsage(percents: ReadonlyMap<string, number>): Promise<void>;
}

/** The calls per second for all background samples, and for the samples of all open pages. */
export const BACKGROUND_CALLS = 3;
export const LIVE_CALLS = 20;

/** Up to this many members, every sample includes network traffic and disk I/O. */
const SMALL_FLEET = 50;

/** The shortest time between two rounds in the background. */
const BACKGROUND_MS = 60_000;

/** The shortest time between two saves. A crash loses the samples since the last one. */
const SAVE_MS = 15 * 60_000;

/** The shortest time between two samples of a machine on an open page. */
export const LIVE_MS = { cluster: 10_000, machine: 5_000 };

/** CPU usage is the difference of two samples, so the second sample follows sooner. */
export const SECOND_SAMPLE_MS = 1_000;

/** How samples are taken for one purpose. */
interface Pace {
  readonly budget: CallBudget;
  /** A younger sample is reused. */
  readonly maxAgeMs: number;
  /** Pods are counted less often, because the container runtime inspects each container. */
  readonly podsMs: number;
  readonly isDetailed?: boolean;
}

interface ClusterMeter {
  /** The name and the life of the cluster. */
  readonly key: string;
  readonly history: History;
  etcd?: Report["etcd"];
  etcdAtMs: number;
  /** Selects the control plane to ask; grows with each failure. */
  etcdTurn: number;
}

/** The usage of all clusters and their machines. */
export class UsageSampler {
  readonly #sources: UsageSources;
  readonly #archive: UsageArchive;
  readonly #clock: Clock;
  readonly #stop: AbortSignal;
  readonly #paces: Record<"background" | "cluster" | "machine", Pace>;
  readonly #machines = new Map<string, MachineMeter>();
  readonly #clusters = new Map<string, ClusterMeter>();
  #isSmallFleet = false;

  /** @param stop Ends the background loop and all calls. */
  constructor(sources: UsageSources, archive: UsageArchive, clock: Clock, stop: AbortSignal) {
    [this.#sources, this.#archive, this.#clock, this.#stop] = [sources, archive, clock, stop];
    const [background, live] = [
      new CallBudget(clock, BACKGROUND_CALLS, BACKGROUND_CALLS, 1000),
      new CallBudget(clock, LIVE_CALLS, 3 * LIVE_CALLS),
    ];
    this.#paces = {
      background: { budget: background, maxAgeMs: BACKGROUND_MS / 2, podsMs: 300_000 },
      cluster: { budget: live, maxAgeMs: LIVE_MS.cluster / 2, podsMs: 25_000 },
      machine: { budget: live, maxAgeMs: LIVE_MS.machine / 2, podsMs: 25_000, isDetailed: true },
    };
  }

  /** Samples all clusters in turn, until the sampler stops. */
  async run(): Promise<void> {
    for (let restMs = BACKGROUND_MS, savedMs = this.#clock.nowMs();;) {
      this.#isSmallFleet = this.#sources.countMembers() <= SMALL_FLEET;
      await this.#clock.sleep(restMs, this.#stop);
      const startedMs = this.#clock.nowMs();
      for (const cluster of this.#stop.aborted ? [] : this.#sources.clusters()) {
        await this.#sampleMembers(cluster, this.#paces.background, this.#stop);
        await longLoops.pause();
        if (this.#stop.aborted) break;
      }
      if (this.#stop.aborted) return;
      this.#forgetDeleted();
      await this.#sources.recordVarUsage(this.#varPercents());
      if (!this.#isYounger(savedMs, SAVE_MS)) {
        savedMs = this.#clock.nowMs();
        this.#archive.removeExcept(this.#sources.clusters().flatMap((id) => this.#keyOf(id) ?? []));
        await this.save(this.#stop);
      }
      restMs = Math.max(0, BACKGROUND_MS - Math.max(0, this.#clock.nowMs() - startedMs));
    }
  }

  /** Saves the history of each cluster, until the signal aborts. */
  async save(signal?: AbortSignal): Promise<void> {
    for (const { key, history } of this.#clusters.values()) {
      if (signal?.aborted) return;
      this.#archive.save(key, history.list(this.#clock.nowMs()));
      await longLoops.pause();
    }
  }

  /** Samples a cluster's machines and its etcd for an open page. */
  async refreshCluster(cluster: string, signal: AbortSignal): Promise<void> {
    await Promise.all([
      this.#sampleEtcd(cluster, signal),
      this.#sampleMembers(cluster, this.#paces.cluster, signal),
    ]);
  }

  /** Samples a machine for an open page. */
  async refreshMachine(id: string, signal: AbortSignal): Promise<void> {
    const member = this.#sources.findMember(id);
    await (member && await this.#begin(member, this.#paces.machine, signal))?.done;
  }

  /** The history of a cluster, and the last samples of its current machines. */
  clusterReport(cluster: string): Report {
    const meter = this.#clusterMeter(cluster);
    if (meter === undefined) return {};
    return {
      history: meter.history.list(this.#clock.nowMs()),
      machines: Object.fromEntries(this.#currentOf(cluster)),
      etcd: meter.etcd,
    };
  }

  /** The history of a machine since it was added to its current cluster. */
  machineReport(id: string): Report {
    const member = this.#sources.findMember(id);
    return member === undefined ? {} : this.#machineMeter(member).report(this.#clock.nowMs());
  }

  #machineMeter({ id, membership }: Member): MachineMeter {
    const known = this.#machines.get(id);
    const meter = known?.membership === membership ? known : new MachineMeter(membership);
    this.#machines.set(id, meter);
    return meter;
  }

  #keyOf(cluster: string): string | undefined {
    const life = this.#sources.lifeOf(cluster);
    return life === undefined ? undefined : `${cluster} ${life}`;
  }

  #clusterMeter(cluster: string): ClusterMeter | undefined {
    const [key, known] = [this.#keyOf(cluster), this.#clusters.get(cluster)];
    if (key === undefined) return undefined;
    if (known?.key === key) return known;
    const history = new History(CLUSTER_RETENTION_MS, this.#archive.load(key));
    // The time without a server is a gap. A point in its middle is not averaged with a sample.
    const [last, nowMs] = [history.last, this.#clock.nowMs()];
    if (last !== undefined) history.add({ timeMs: Math.min(nowMs, (last.timeMs + nowMs) / 2) });
    const meter = { key, history, etcdAtMs: -Infinity, etcdTurn: 0 };
    this.#clusters.set(cluster, meter);
    return meter;
  }

  #forgetDeleted(): void {
    for (const id of this.#machines.keys()) {
      if (this.#sources.findMember(id) === undefined) this.#machines.delete(id);
    }
    for (const cluster of this.#clusters.keys()) {
      if (this.#sources.lifeOf(cluster) === undefined) this.#clusters.delete(cluster);
    }
  }

  #varPercents(): Map<string, number> {
    return new Map(
      this.#machines.entries().flatMap(([id, { varPercent }]) =>
        varPercent === undefined ? [] : [[id, varPercent] as const]
      ),
    );
  }

  #currentOf(cluster: string): [string, Point][] {
    return this.#sources.membersOf(cluster).flatMap((member): [string, Point][] => {
      const { current } = this.#machineMeter(member);
      return current === undefined ? [] : [[member.id, current]];
    });
  }

  #isYounger(timeMs: number | undefined, ageMs: number): boolean {
    return Math.abs(this.#clock.nowMs() - (timeMs ?? -Infinity)) < ageMs;
  }

  /** Waits for the budget and starts a sample, unless none is needed or possible. */
  async #begin(
    member: Member,
    { budget, maxAgeMs, podsMs, isDetailed = false }: Pace,
    signal: AbortSignal,
  ): Promise<{ done: Promise<void> } | undefined> {
    const [meter, nowMs] = [this.#machineMeter(member), () => this.#clock.nowMs()];
    const isFresh = (): boolean => {
      const { timeMs, cpu, received } = meter.current ?? {};
      const isComplete = cpu !== undefined && (received !== undefined || !isDetailed);
      return this.#isYounger(timeMs, isComplete ? maxAgeMs : SECOND_SAMPLE_MS / 2);
    };
    if (isFresh()) return undefined;
    const parts = {
      pods: !this.#isYounger(meter.podsAtMs, podsMs),
      io: isDetailed || this.#isSmallFleet,
      filesystems: isDetailed ||
        !this.#isYounger(meter.filesystemsAtMs, varIntervalMs(meter.varPercent)),
    };
    const source = this.#sources.sourceOf(member);
    if (typeof source === "string") return void meter.fail(nowMs(), source);
    if (!await budget.take(callsOf(parts), signal) || isFresh()) return undefined;
    return { done: meter.sample(source, parts, nowMs, this.#stop) };
  }

  async #sampleMembers(cluster: string, pace: Pace, signal: AbortSignal): Promise<void> {
    const samples = [];
    for (const member of this.#sources.membersOf(cluster)) {
      samples.push((await this.#begin(member, pace, signal))?.done);
      if (signal.aborted) return;
    }
    await Promise.all(samples);
    const history = this.#clusterMeter(cluster)?.history;
    const points = this.#currentOf(cluster).map(([, point]) => point);
    // One point marks a whole gap, and a round that only reused samples adds nothing.
    const isRepeated = points.length === 0
      ? history?.last?.memory === undefined
      : samples.every((done) => done === undefined) &&
        this.#isYounger(history?.last?.timeMs, pace.maxAgeMs);
    if (!isRepeated) history?.add({ timeMs: this.#clock.nowMs(), ...totalOf(points) });
  }

  async #sampleEtcd(cluster: string, signal: AbortSignal): Promise<void> {
    const [meter, { budget, maxAgeMs }] = [this.#clusterMeter(cluster), this.#paces.cluster];
    if (meter === undefined || this.#isYounger(meter.etcdAtMs, maxAgeMs)) return;
    const planes = this.#sources.membersOf(cluster).filter(({ isControlPlane }) => isControlPlane);
    // Talos holds the call while etcd is not running, so only members of etcd are asked.
    const sources = planes.filter(({ id }) => this.#sources.etcdMemberOf(id))
      .map((member) => this.#sources.sourceOf(member)).filter((each) => typeof each !== "string");
    const source = sources[meter.etcdTurn % sources.length];
    if (source !== undefined && !await budget.take(1, signal)) return;
    meter.etcdAtMs = this.#clock.nowMs();
    const options = { signal: this.#stop, timeoutMs: CALL_TIMEOUT_MS };
    const status = source && await readEtcd(source.client, options).catch(() => undefined);
    if (status === undefined) meter.etcdTurn++;
    const leader = planes.find(({ id }) => this.#sources.etcdMemberOf(id) === status?.leader);
    const hasLeader = Boolean(status?.leader);
    meter.etcd = status && { ...status, hasLeader, leader: hasLeader ? leader?.id ?? "" : "" };
  }
}
