// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Fills an emulated cluster with Deployments of three replicas, 30 pods to a node. Nodes without a
 * machine make up the size. It serves their lists, watches and evictions, and counts the bytes.
 *
 * @module
 */

import {
  json,
  type KubernetesReply,
  type KubernetesRequest,
  notFound,
} from "../../lab/kubernetes/messages.ts";
import { renderNode } from "../../lab/kubernetes/node_object.ts";
import { renderPod as renderSystemPod } from "../../lab/kubernetes/pod_object.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { createSignal } from "../../lab/signal.ts";
import type { ClusterWorld } from "../../lab/world.ts";
import {
  type BenchPod,
  renderConfigMapMetadata,
  renderDeployment,
  renderPod,
  renderSpareNode,
  REPLICAS,
} from "./pods_objects.ts";

export const PODS_PER_NODE = 30;

/** How long a pod takes to start, and to stop, in ms. */
const [START_MS, STOP_MS] = [1_000, 500];

const OWN_POD = /^\/api\/v1\/namespaces\/team-\d+\/pods\/app-[\w-]+-(\d+)(\/eviction)?$/;

/** The collections that never change. A drain stops for a pod whose ConfigMap is missing. */
const OF_EACH_APP: ReadonlyMap<string, (app: number) => string> = new Map([
  ["/apis/apps/v1/deployments", renderDeployment],
  ["/api/v1/configmaps", renderConfigMapMetadata],
]);

interface Change {
  readonly node: string;
  readonly line: string;
}

type Render = () => string;

function reply(body: KubernetesReply["body"]): KubernetesReply {
  return { status: 200, contentType: "application/json", body };
}

/** The emulator's Nodes report no CPU and no memory, so no pod with requests would fit. */
function withResources({ body, ...rest }: KubernetesReply): KubernetesReply {
  const add = (text: string): string =>
    text.replaceAll('{"pods":"110"}', '{"cpu":"4","memory":"8Gi","pods":"110"}');
  if (typeof body === "string") return { ...rest, body: add(body) };
  const lines = new TransformStream<string, string>({
    transform: (line, controller) => controller.enqueue(add(line)),
  });
  return { ...rest, body: body.pipeThrough(lines) };
}

export class CrowdedCluster {
  /** The JSON that the API has sent, before compression. */
  bytes = 0;
  readonly #cluster: ClusterWorld;
  readonly #apps: number;
  readonly #spareNodes: readonly string[];
  readonly #pods = new Map<number, BenchPod>();
  readonly #byNode = new Map<string, Set<number>>();
  /** The emulator's own pods, by UID. */
  #system = new Map<string, { readonly node: string; readonly text: string }>();
  /** The length of the journal is the resource version of the pods. */
  readonly #journal: Change[] = [{ node: "", line: "" }];
  readonly #changed = createSignal();
  /** The lists whose pages are being read, by the start of their tokens. */
  readonly #lists: { readonly items: readonly Render[]; readonly version: number }[] = [];
  #nextId = 0;

  constructor(cluster: ClusterWorld, pods: number) {
    this.#cluster = cluster;
    this.#apps = Math.floor(pods / REPLICAS);
    const workers = cluster.nodes.list().filter(({ spec }) => !spec.isControlPlane)
      .map(({ spec }) => spec.name);
    const length = Math.max(0, Math.ceil(pods / PODS_PER_NODE) - workers.length);
    this.#spareNodes = Array.from({ length }, (_, at) => `spare-${at}`);
    const nodes = [...workers, ...this.#spareNodes];
    for (const node of nodes) this.#byNode.set(node, new Set());
    const createdMs = Date.now() - 3_600_000;
    for (; this.#nextId < this.#apps * REPLICAS; this.#nextId++) {
      const [id, node] = [this.#nextId, nodes[this.#nextId % nodes.length] ?? ""];
      const app = Math.floor(id / REPLICAS);
      this.#pods.set(id, { app, id, node, createdMs, readyMs: createdMs + START_MS });
      this.#byNode.get(node)?.add(id);
    }
    this.#copySystemPods();
    cluster.pods.changed.subscribe(() => this.#copySystemPods());
    cluster.intercept = (request, next) => {
      const plain = this.#answer(request) ?? next();
      const answer = request.path.startsWith("/api/v1/nodes") ? withResources(plain) : plain;
      if (typeof answer.body === "string") this.bytes += answer.body.length;
      return answer;
    };
  }

  #answer({ path, query }: KubernetesRequest): KubernetesReply | undefined {
    const [, field, value] = /^([\w.]+)=(.*)$/.exec(query.get("fieldSelector") ?? "") ?? [];
    if (query.has("labelSelector")) return undefined;
    if (path === "/api/v1/pods") {
      const node = field === "spec.nodeName" ? value : undefined;
      if (query.has("watch")) return this.#watch(Number(query.get("resourceVersion")), node);
      return this.#page(query, this.#journal.length, () => this.#listPods(node));
    }
    const renderOfApp = OF_EACH_APP.get(path);
    if (renderOfApp !== undefined) {
      if (query.has("watch")) return reply(new ReadableStream());
      const length = this.#apps;
      return this.#page(
        query,
        1,
        () => Array.from({ length }, (_, at) => () => renderOfApp(at)),
      );
    }
    if (path === "/api/v1/nodes" && !query.has("watch")) {
      const { nodes } = this.#cluster;
      return this.#page(query, nodes.resourceVersion, () => [
        ...nodes.list().filter(({ spec }) => spec.name === (value ?? spec.name))
          .map((node) => () => JSON.stringify(renderNode(node, Date.now()))),
        ...value ? [] : this.#spareNodes.map((name) => () => renderSpareNode(name)),
      ]);
    }
    const [, id, isEviction] = OWN_POD.exec(path) ?? [];
    if (id === undefined) return undefined;
    const pod = this.#pods.get(Number(id));
    if (pod === undefined) return notFound();
    return isEviction ? this.#evict(pod) : reply(renderPod(pod, this.#journal.length));
  }

  #listPods(node: string | undefined): Render[] {
    const own = node === undefined
      ? [...this.#pods.values()]
      : [...this.#byNode.get(node) ?? []].flatMap((id) => this.#pods.get(id) ?? []);
    const system = this.#system.values().filter((pod) => pod.node === (node ?? pod.node));
    return [...system.map(({ text }) => () => text), ...own.map((pod) => () => renderPod(pod, 1))];
  }

  #page(query: URLSearchParams, present: number, list: () => Render[]): KubernetesReply {
    const [key = this.#lists.length, start = 0] = query.get("continue")?.split("-").map(Number) ??
      [];
    const { items, version } = this.#lists[key] ?? { items: list(), version: present };
    const end = start + (Number(query.get("limit")) || Infinity);
    if (end < items.length) this.#lists[key] = { items, version };
    else if (start > 0) this.#lists[key] = { items: [], version };
    const metadata = JSON.stringify({
      resourceVersion: String(version),
      ...end < items.length && { continue: `${key}-${end}` },
    });
    const texts = items.slice(start, end).map((render) => render());
    return reply(`{"metadata":${metadata},"items":[${texts.join()}]}`);
  }

  #watch(from: number, node: string | undefined): KubernetesReply {
    let unsubscribe = (): void => {};
    return reply(
      new ReadableStream<string>({
        start: (controller) => {
          const send = (): void => {
            for (const change of this.#journal.slice(from)) {
              if (change.node !== (node ?? change.node)) continue;
              this.bytes += change.line.length;
              controller.enqueue(change.line);
            }
            from = this.#journal.length;
          };
          send();
          unsubscribe = this.#changed.subscribe(send);
        },
        cancel: () => unsubscribe(),
      }),
    );
  }

  #record(type: string, node: string, render: (version: number) => string): void {
    const line = `{"type":"${type}","object":${render(this.#journal.length + 1)}}\n`;
    this.#journal.push({ node, line });
    this.#changed.fire();
  }

  #copySystemPods(): void {
    const before = this.#system;
    this.#system = new Map(
      this.#cluster.pods.list().map((pod) => [
        pod.uid,
        { node: pod.node, text: JSON.stringify(renderSystemPod(pod)) },
      ]),
    );
    const record = (type: string, node: string, text: string): void =>
      this.#record(type, node, (at) => text.replace('"uid"', `"resourceVersion":"${at}","uid"`));
    for (const [uid, { node, text }] of before) {
      if (!this.#system.has(uid)) record("DELETED", node, text);
    }
    for (const [uid, { node, text }] of this.#system) {
      if (before.get(uid)?.text !== text) record("MODIFIED", node, text);
    }
  }

  #put(type: "ADDED" | "MODIFIED" | "DELETED", pod: BenchPod): void {
    if (type === "DELETED") {
      this.#pods.delete(pod.id);
      this.#byNode.get(pod.node)?.delete(pod.id);
    } else {
      this.#pods.set(pod.id, pod);
      this.#byNode.get(pod.node)?.add(pod.id);
    }
    this.#record(type, pod.node, (version) => renderPod(pod, version));
  }

  #evict(pod: BenchPod): KubernetesReply {
    if (!pod.isTerminating) {
      this.#put("MODIFIED", { ...pod, isTerminating: true });
      void systemClock.sleep(STOP_MS).then(() => this.#put("DELETED", pod));
      const next = {
        app: pod.app,
        id: this.#nextId++,
        node: this.#schedule(),
        createdMs: Date.now(),
      };
      this.#put("ADDED", next);
      void systemClock.sleep(START_MS).then(() => {
        if (this.#pods.get(next.id) === next) {
          this.#put("MODIFIED", { ...next, readyMs: Date.now() });
        }
      });
    }
    return json(201, { kind: "Status", status: "Success" });
  }

  /** The emptiest node that takes pods. */
  #schedule(): string {
    let [best, least] = ["", Infinity];
    for (const [name, { size }] of this.#byNode) {
      const node = this.#cluster.nodes.find(name);
      const isOpen = !node ||
        node.isReady && !node.unschedulable && node.metadata.taints.length === 0;
      if (isOpen && size < least) [best, least] = [name, size];
    }
    return best;
  }
}
