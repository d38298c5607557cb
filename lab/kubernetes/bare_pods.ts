// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Emulates pods in `kube-system` that a client binds to a node: the sandbox, the image pulls and TCP
 * readiness probes. No program runs.
 *
 * @module
 */

import {
  asText,
  asTree,
  asTrees,
  parseTree,
  type Tree,
  valueAt,
} from "../../kubernetes/objects.ts";
import { failure, json, type KubernetesReply, type KubernetesRequest } from "./messages.ts";

const PODS = /^\/api\/v1\/namespaces\/kube-system\/pods(?:\/([a-z0-9.-]+))?$/;
const EVENTS = "/api/v1/namespaces/kube-system/events";

/** A running machine, as the pods on its node use it. */
export interface PodHost {
  /** Absent while the kubelet does not run. */
  nodeName(): string | undefined;
  sandboxError(): string | undefined;
  /** Asks the registry for an image, and returns the error, if any. */
  pull(image: string): Promise<string | undefined>;
  connects(address: string, port: number): boolean;
}

interface BarePod {
  readonly uid: string;
  readonly object: Tree;
  /** By container, once the pod has a sandbox. */
  states?: Tree[];
  failedProbes: number;
}

/** The pods by name. */
export class BarePodTable {
  readonly hosts = new Set<PodHost>();
  readonly #pods = new Map<string, BarePod>();

  get size(): number {
    return this.#pods.size;
  }

  /** Answers a request about these pods or their events; `undefined` for any other. */
  answer({ method, path, query, body }: KubernetesRequest): KubernetesReply | undefined {
    const selector = query.get("fieldSelector") ?? "";
    if (method === "GET" && path === EVENTS && selector.includes("involvedObject.uid=")) {
      return this.#events(selector);
    }
    const [isPods, name] = PODS.exec(path) ?? [];
    if (isPods === undefined) return undefined;
    if (name === undefined) return method === "POST" ? this.#create(parseTree(body)) : undefined;
    const pod = this.#pods.get(name);
    if (pod === undefined) return undefined;
    if (method === "DELETE") this.#pods.delete(name);
    return json(200, this.#render(pod));
  }

  #create(object: Tree): KubernetesReply {
    const name = asText(valueAt(object, "metadata", "name"));
    if (this.#pods.has(name)) return failure(409, "AlreadyExists", `pods "${name}" already exists`);
    const pod = { uid: crypto.randomUUID(), object, failedProbes: 0 };
    this.#pods.set(name, pod);
    return json(201, this.#render(pod));
  }

  #hostOf({ object }: BarePod): PodHost | undefined {
    return this.hosts.values().find((host) =>
      host.nodeName() === valueAt(object, "spec", "nodeName")
    );
  }

  #events(selector: string): KubernetesReply {
    const pod = this.#pods.values().find(({ uid }) =>
      selector.includes(`involvedObject.uid=${uid}`)
    );
    const items = pod === undefined ? [] : this.#warnings(pod);
    return json(200, { kind: "EventList", apiVersion: "v1", items });
  }

  #warnings(pod: BarePod): Tree[] {
    const host = this.#hostOf(pod);
    if (pod.states === undefined) {
      const message = host?.sandboxError();
      return message ? [{ type: "Warning", reason: "FailedCreatePodSandBox", message }] : [];
    }
    return asTrees(valueAt(pod.object, "spec", "containers")).flatMap((container) => {
      const { host: address, port } = asTree(valueAt(container.readinessProbe, "tcpSocket"));
      return isConnected(host, container) ? [] : {
        type: "Warning",
        reason: "Unhealthy",
        count: ++pod.failedProbes,
        involvedObject: { fieldPath: `spec.containers{${container.name}}` },
        message: `Readiness probe failed: dial tcp ${address}:${port}: i/o timeout`,
      };
    });
  }

  /** The kubelet starts a pod when it is read, so the reply to its creation shows no container yet. */
  #render(pod: BarePod): Tree {
    const { uid, object } = pod;
    const host = this.#hostOf(pod);
    const containers = asTrees(valueAt(object, "spec", "containers"));
    const containerStatuses = containers.map((container, at) => {
      const state = pod.states?.[at] ?? { waiting: { reason: "ContainerCreating" } };
      return {
        name: container.name,
        state,
        ready: "running" in state && isConnected(host, container),
      };
    });
    if (pod.states === undefined && host !== undefined && host.sandboxError() === undefined) {
      const states: Tree[] = pod.states = [];
      containers.forEach((each, at) => void start(host, each).then((state) => states[at] = state));
    }
    const metadata = { ...asTree(object.metadata), namespace: "kube-system", uid };
    return { ...object, metadata, status: { containerStatuses } };
  }
}

/** Whether a container's TCP readiness probe passes, if it has one. */
function isConnected(host: PodHost | undefined, { readinessProbe }: Tree): boolean {
  const { host: address, port } = asTree(valueAt(readinessProbe, "tcpSocket"));
  return port === undefined || host?.connects(asText(address), Number(port)) === true;
}

async function start(host: PodHost, { image, imagePullPolicy, command }: Tree): Promise<Tree> {
  const message = imagePullPolicy === "Always" ? await host.pull(asText(image)) : undefined;
  if (message !== undefined) return { waiting: { reason: "ErrImagePull", message } };
  const containerID = `containerd://${crypto.randomUUID()}`;
  // The emulated images contain only their entry point.
  return command === undefined
    ? { running: {} }
    : { terminated: { reason: "StartError", exitCode: 128, containerID } };
}
