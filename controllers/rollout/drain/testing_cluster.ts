// SPDX-License-Identifier: AGPL-3.0-or-later

/** A Kubernetes cluster in virtual time: workload controllers and kubelets. @module */

import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import {
  type App,
  constraintsOf,
  containersOf,
  CRASH_LOOP,
  CUSTOM_API,
  hasVolume,
  isGated,
  isInCrashLoop,
  kindOf,
  lacksConfigMap,
  nodeObject,
  placementOf,
  podObject,
  START_MS,
  type TestNode,
  type TestPod,
  volumeObjects,
} from "./testing_objects.ts";
import { listBestNodes } from "./testing_scheduler.ts";

const TERMINATION_MS = 6_000;
/** The default readiness probe notices a failure after this time. */
const DETECTION_MS = 30_000;

export class TestCluster {
  nowMs = START_MS;
  readonly nodes: readonly TestNode[];
  pods: TestPod[] = [];
  readonly evicted: TestPod[] = [];
  #created = 0;

  constructor(
    names: readonly string[],
    readonly cpus: number,
    readonly apps: readonly App[],
    readonly random: () => number,
  ) {
    this.nodes = names.map((name) => ({
      name,
      isCordoned: false,
      isTainted: false,
      isDown: false,
      changedMs: undefined,
    }));
    for (const app of apps) {
      for (const [ordinal, first] of app.nodes.entries()) {
        this.#create(app, ordinal, START_MS / 2).node = this.nodes.find(({ name }) =>
          name === first
        );
      }
    }
    this.advance(0);
    this.advance(60_000);
  }

  /** The pods that answer requests. Kubernetes learns of a failure later. */
  countServing(app: App): number {
    return this.#podsOf(app).filter((pod) => pod.isReady && this.#works(pod, 0)).length;
  }

  /** Returns false if a PodDisruptionBudget refuses. */
  evict(uid: string, ignoresBudgets = false): boolean {
    const pod = this.pods.find((each) => each.uid === uid && each.endsMs === undefined);
    if (pod === undefined) return true;
    if (!ignoresBudgets && pod.isReady && this.#countSpare(pod.app) <= 0) return false;
    // A pod without a container uses no grace period.
    const terminationMs = lacksConfigMap(pod) ? undefined : pod.app.terminationMs;
    pod.endsMs = this.nowMs + (terminationMs ?? TERMINATION_MS);
    this.evicted.push(pod);
    return true;
  }

  advance(ms: number): void {
    const nowMs = this.nowMs += ms;
    this.pods = this.pods.filter(({ endsMs = Infinity }) => endsMs > nowMs);
    for (const app of this.apps) this.#scale(app);
    for (const pod of this.pods) {
      if (pod.node === undefined && !isGated(pod, nowMs)) this.#schedule(pod);
      const isStandby = pod.app.kind === "leaderOnly" && !pod.app.isHandingOver &&
        this.#podsOf(pod.app).some((other) => other !== pod && other.isReady);
      const isReady = this.#works(pod, pod.isReady ? DETECTION_MS : 0) && !isStandby;
      if (isReady !== pod.isReady) Object.assign(pod, { isReady, readyChangedMs: nowMs });
    }
  }

  list(path: string): Tree[] {
    switch (path.replace(/.*\//, "")) {
      case "nodes":
        return this.nodes.map((node) => nodeObject(node, this.cpus));
      case "pods":
        return this.pods.map((pod) => podObject(pod, this.nowMs));
      case "persistentvolumes":
        return this.apps.filter(({ kind }) => kind === "localVolume").flatMap(volumeObjects);
      case "poddisruptionbudgets":
        return this.apps.filter(({ minAvailable }) => minAvailable).map((app) => ({
          metadata: { namespace: "shop", name: app.name },
          spec: {
            selector: { matchLabels: { app: app.name } },
            unhealthyPodEvictionPolicy: "AlwaysAllow",
          },
          status: { disruptionsAllowed: Math.max(0, this.#countSpare(app)) },
        }));
      case "configmaps":
        return this.apps.filter(({ fault }) => fault !== "missingConfigMap")
          .map(({ name }) => ({ metadata: { namespace: "shop", name } }));
      default:
        return this.apps.filter((app) => path.endsWith(`/${kindOf(app).toLowerCase()}s`))
          .map((app) => ({
            metadata: { namespace: "shop", name: app.name },
            spec: {
              replicas: app.nodes.length,
              minReadySeconds: app.minReadySeconds,
              podManagementPolicy: app.isOrdered ? "OrderedReady" : "Parallel",
              template: { spec: { containers: containersOf(app) } },
            },
          }));
    }
  }

  /** Serves the controllers that are neither Deployments nor StatefulSets. */
  find(path: string): Tree | undefined {
    if (path === "/apis/apps/v1") {
      return {
        resources: [{ name: "replicasets", kind: "ReplicaSet" }, {
          name: "replicasets/scale",
          kind: "Scale",
        }],
      };
    }
    if (path === `/apis/${CUSTOM_API}`) {
      return {
        resources: [
          { name: "scalables/scale", kind: "Scale" },
          { name: "scalables", kind: "Scalable" },
          { name: "podsets", kind: "PodSet" },
        ],
      };
    }
    const app = this.apps.find((each) => {
      const scale = each.owner === "operator" ? "" : "/scale";
      return path.endsWith(`/namespaces/shop/${kindOf(each).toLowerCase()}s/${each.name}${scale}`);
    });
    return app && { spec: app.owner === "operator" ? {} : { replicas: app.nodes.length } };
  }

  #podsOf(app: App): TestPod[] {
    return this.pods.filter((pod) => pod.app === app && pod.endsMs === undefined);
  }

  #countSpare(app: App): number {
    return this.#podsOf(app).filter(({ isReady }) => isReady).length - (app.minAvailable ?? 0);
  }

  #create(app: App, ordinal: number, createdMs: number): TestPod {
    const uid = `${app.name}-${this.#created++}`;
    const pod = {
      app,
      ordinal,
      uid,
      createdMs,
      node: undefined,
      startedMs: createdMs,
      isReady: false,
      readyChangedMs: createdMs,
    };
    this.pods.push(pod);
    return pod;
  }

  /** A StatefulSet replaces a pod only when it is gone. */
  #scale(app: App): void {
    this.pods = this.pods.filter((pod) => pod.app !== app || pod.ordinal < app.nodes.length);
    const present = hasVolume(app) ? this.pods.filter((pod) => pod.app === app) : this.#podsOf(app);
    for (const ordinal of app.fault === "quota" ? [] : app.nodes.keys()) {
      if (!present.some((pod) => pod.ordinal === ordinal)) this.#create(app, ordinal, this.nowMs);
      if (app.isOrdered && !present.some((pod) => pod.ordinal === ordinal && pod.isReady)) break;
    }
  }

  #schedule(pod: TestPod): void {
    const { app, ordinal } = pod;
    const candidates = this.nodes.map((node) => {
      const pods = this.pods.filter((each) => each.node === node);
      const mountsVolume = app.kind !== "localVolume" || app.nodes[ordinal] === node.name;
      return {
        ...placementOf(node),
        node,
        isOpen: !node.isCordoned && !node.isDown && pods.length < this.cpus && mountsVolume,
        hasTwin: pods.some((each) => each.app === app),
      };
    });
    const best = listBestNodes(constraintsOf(app), candidates);
    pod.node = best[Math.floor(this.random() * best.length)]?.node;
    pod.startedMs = this.nowMs;
  }

  #works(pod: TestPod, delayMs: number): boolean {
    const { app, node, startedMs } = pod;
    if (node === undefined || node.isDown || app.fault === "outage" || lacksConfigMap(pod)) {
      return false;
    }
    if (pod.failsProbe || app.fault === "probe" && pod.createdMs > START_MS) return false;
    if (isInCrashLoop(pod)) {
      return (this.nowMs - startedMs) % CRASH_LOOP.cycleMs < CRASH_LOOP.runMs;
    }
    const { changedMs = Infinity } = node;
    if (app.harm === "allPods" && this.nowMs >= changedMs + delayMs) return false;
    if (app.harm === "newPods" && startedMs >= changedMs) return false;
    return this.nowMs >= startedMs + (app.creationMs ?? 0) + (app.startMs ?? 2_000);
  }
}
