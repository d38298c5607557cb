// SPDX-License-Identifier: AGPL-3.0-or-later

/** Changes the nodes of a test cluster. It has no health gate, so only the drain rule protects them. @module */

import {
  type ClusterDrainStatusSpec,
  type NodeDrain,
  NodeDrain_State as State,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { withRefusals } from "./cluster_drain_status.ts";
import { type DrainPlan, planDrains } from "./cluster_plan.ts";
import { gatherConfirmed, type PodSource } from "./confirmation.ts";
import { findReplicaWait, needsUncordon } from "./decision.ts";
import type { DrainFacts, DrainRequest, RolloutNodes } from "./facts.ts";
import type { TestCluster } from "./testing_cluster.ts";
import type { TestNode } from "./testing_objects.ts";
import type { ForecastFacts } from "./forecast.ts";
import { findMissingObjects } from "./missing_objects.ts";
import { readClusterPods } from "./replicas.ts";
import { withScales } from "./scales.ts";

/** A Kubernetes upgrade differs from a patch only in that it has no canary. */
export type TestOperation = "patch" | "kubernetes" | "reboot" | "removal";

const STEP_MS = 4_000;
const CHANGE_MS = 12_000;

export class TestRollout {
  /** How many nodes go at once, after the first. */
  parallelism = 1;
  /** The share of passes whose result is lost after their evictions. */
  crashShare = 0;
  isPaused = false;
  waitsForReplicas = true;
  hasApi = true;
  changesNetwork = false;
  isPlainReboot = false;
  exempt: string[] = [];
  standbys: string[] = [];
  accepted: string[] = [];
  patchAttempt = 0;
  keys = ["change"];
  status: ClusterDrainStatusSpec | undefined;
  source: PodSource = {
    list: (path) => Promise.resolve(this.cluster.list(path)),
    find: (path) => Promise.resolve(this.cluster.find(path)),
  };
  onStep: () => void = () => {};
  readonly queue: TestNode[];
  /** The reason codes of all stops so far. */
  readonly stops = new Set<string>();
  /** The nodes with a rollout slot, and when their change began. */
  readonly #active = new Map<TestNode, number | undefined>();
  #finished = 0;

  constructor(readonly cluster: TestCluster, readonly operation: TestOperation) {
    this.queue = [...cluster.nodes];
  }

  get isDone(): boolean {
    return this.queue.length + this.#active.size === 0;
  }

  get stop(): NodeDrain | undefined {
    return this.status?.drains.find(({ state }) => state === State.STOPPED);
  }

  get isInPlace(): boolean {
    return this.operation === "patch" || this.operation === "kubernetes";
  }

  /** The facts of a plan that is made now. */
  async readForecastFacts(): Promise<ForecastFacts> {
    const { source, exempt, standbys, cluster: { nowMs } } = this;
    const listed = await withScales(await readClusterPods(source.list), source.find);
    const cluster = { ...listed, missing: await findMissingObjects(listed, source) };
    const nodes = new Set(this.queue.map(({ name }) => name));
    return { cluster, nowMs, nodes, exempt, standbys, kind: this.#kind };
  }

  async run(minutes: number, isReached: () => boolean = () => this.isDone): Promise<void> {
    const endMs = this.cluster.nowMs + minutes * 60_000;
    while (!isReached() && this.cluster.nowMs < endMs) {
      const free = (this.#finished === 0 ? 1 : this.parallelism) - this.#active.size;
      for (const node of this.queue.splice(0, free)) this.#active.set(node, undefined);
      for (const node of this.#active.keys()) this.#advance(node);
      await this.#reconcile();
      this.onStep();
      this.cluster.advance(STEP_MS);
    }
  }

  #advance(node: TestNode): void {
    const { cluster, operation } = this;
    const startMs = this.#active.get(node);
    if (startMs !== undefined) {
      if (cluster.nowMs - startMs < CHANGE_MS) return;
      if (operation !== "removal") Object.assign(node, { isDown: false, isCordoned: false });
      this.#active.delete(node);
      this.#finished++;
      return;
    }
    if (this.isPaused) return;
    const drain = this.status?.drains.find(({ machine }) => machine === node.name);
    node.isCordoned = !this.isInPlace && !needsUncordon(drain, node.name);
    if (findReplicaWait(drain, node.name) !== undefined) return;
    const remaining = this.isInPlace ? [] : cluster.pods.filter((pod) => pod.node === node);
    for (const { uid } of remaining) cluster.evict(uid, drain?.acceptedPods.includes(uid));
    if (remaining.length > 0) return;
    node.isDown = !this.isInPlace;
    if (operation !== "removal") node.changedMs = cluster.nowMs;
    this.#active.set(node, cluster.nowMs);
  }

  async #reconcile(): Promise<void> {
    const { cluster, status: stored } = this;
    const requests = [...this.#active.keys()].map((node) => this.#requestOf(node));
    const isWaiting = requests.some(({ stage }) => stage !== "changing");
    const gather = (pods: DrainFacts["cluster"]): Promise<DrainFacts> =>
      Promise.resolve({
        stored,
        requests,
        rollouts: this.#listRollouts(requests),
        cluster: this.hasApi ? pods : "no answer",
        exempt: this.exempt,
        standbys: this.standbys,
        waitsForReplicas: this.waitsForReplicas,
        attempts: { patchAttempt: this.patchAttempt, upgradeAttempt: "", drainAttempt: 0 },
        failedNodes: [],
        isFixWaiting: false,
        nowMs: cluster.nowMs,
      });
    const awaitsReturn = requests.length === 0 && Boolean(stored?.downWorkloads.length);
    const facts: DrainFacts & { readonly plan?: DrainPlan } = isWaiting || awaitsReturn
      ? await gatherConfirmed(this.source, stored, gather)
      : await gather(undefined);
    const { spec, evictions } = facts.plan ?? planDrains(facts);
    const refusals = evictions.filter(({ uid }) => !cluster.evict(uid)).map((pod) => ({
      pod,
      budget: "budget",
      reason: "",
    }));
    if (!this.isDone && cluster.random() < this.crashShare) return;
    this.status = evictions.length > 0 ? withRefusals(spec, refusals) : spec;
    if (this.stop) this.stops.add(this.stop.reasonCode);
    for (const node of cluster.nodes) node.isTainted = spec.avoidedNodes.includes(node.name);
  }

  get #kind(): DrainRequest["kind"] {
    return ({
      patch: this.#finished === 0 ? "canary" : "inPlace",
      kubernetes: "inPlace",
      reboot: "reboot",
      removal: "departure",
    } as const)[this.operation];
  }

  #requestOf(node: TestNode): DrainRequest {
    const { name } = node;
    const keys = this.operation === "removal" ? [name] : this.keys;
    return {
      machine: name,
      node: name,
      id: name,
      session: "",
      keys,
      podSelector: undefined,
      accepted: this.accepted,
      changesNetwork: this.changesNetwork,
      kind: this.#kind,
      stage: this.#stageOf(node),
    };
  }

  #stageOf(node: TestNode): DrainRequest["stage"] {
    if (this.#active.get(node) !== undefined) return "changing";
    if (this.isPaused) return "suspended";
    return this.isInPlace || node.isCordoned ? "draining" : "uncordoned";
  }

  #listRollouts(requests: readonly DrainRequest[]): RolloutNodes[] {
    if (this.operation === "removal") {
      return requests.map(({ keys }) => ({ keys, changed: new Map(), pending: new Set() }));
    }
    const { nodes } = this.cluster;
    const changed = new Map(
      nodes.flatMap(({ name, changedMs }) =>
        changedMs === undefined ? [] : [[name, { machine: name, sinceMs: changedMs }] as const]
      ),
    );
    return [{
      keys: this.keys,
      isPlainReboot: this.isPlainReboot,
      changed,
      pending: new Set(nodes.map(({ name }) => name)).difference(changed),
    }];
  }
}
