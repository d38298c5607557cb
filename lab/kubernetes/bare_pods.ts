// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Emulates pods in `kube-system` that a client binds to a node: the sandbox, the image pulls, TCP
 * readiness probes and the Services in front of them. No program runs.
 *
 * @module
 */

import {
  asText,
  asTree,
  asTrees,
  parseTree,
  readLabels,
  type Tree,
  valueAt,
} from "../../adapters/kubernetes/objects.ts";
import { failure, json, type KubernetesReply, type KubernetesRequest } from "./messages.ts";
import type { ObjectTable } from "./objects.ts";
import { type PodHost, PodNetwork } from "./pod_network.ts";

const OBJECTS =
  /^\/api\/v1\/namespaces\/kube-system\/(pods|services)(?:\/([a-z0-9.-]+)(\/exec|\/log)?)?$/;
const EVENTS = "/api/v1/namespaces/kube-system/events";

interface BarePod {
  readonly uid: string;
  readonly object: Tree;
  /** By container, once the pod has a sandbox. */
  states?: Tree[];
  failedProbes: number;
}

/** The pods by name. */
export class BarePodTable {
  readonly network = new PodNetwork();
  readonly hosts = this.network.hosts;
  /** A fault for tests: an admission policy refuses every new pod with this message. */
  refusal: string | undefined;
  /** For tests: pods that a reboot has ended still show as running, as a real kubelet's do for some seconds. */
  hasStaleStatuses = false;
  readonly #pods = new Map<string, BarePod>();
  readonly #services = new Map<string, Tree>();
  #serviceCount = 0;

  /** The number of pods and Services. */
  get size(): number {
    return this.#pods.size + this.#services.size;
  }

  /** Answers a request about these pods or their events; `undefined` for any other. */
  answer(request: KubernetesRequest, objects?: ObjectTable): KubernetesReply | undefined {
    const { method, path, query, body } = request;
    const selector = query.get("fieldSelector") ?? "";
    if (method === "GET" && path === EVENTS && selector.includes("involvedObject.uid=")) {
      return this.#events(selector);
    }
    const [, plural, name, action] = OBJECTS.exec(path) ?? [];
    if (plural === undefined) return undefined;
    const [key = "", value] = query.get("labelSelector")?.split("=") ?? [];
    if (method === "GET" && name === undefined && key === "app.kubernetes.io/name") {
      const all = plural === "pods"
        ? this.#pods.values().map((pod) => this.#render(pod))
        : this.#services.values();
      return json(200, { items: [...all.filter((each) => readLabels(each)[key] === value)] });
    }
    if (plural === "services") return this.#answerService(request, name);
    if (name === undefined) {
      return method === "POST" ? this.#create(parseTree(body), query.has("dryRun")) : undefined;
    }
    const pod = this.#pods.get(name);
    if (pod === undefined) return undefined;
    if (action === "/exec") return this.#exec(pod, query, objects);
    if (action === "/log") {
      const isLost = this.network.hidesLogs.has(this.#hostOf(pod)?.nodeName() ?? "");
      return { status: 200, contentType: "text/plain", body: isLost ? "" : "started\n" };
    }
    if (method !== "DELETE") return json(200, this.#render(pod));
    this.#pods.delete(name);
    this.network.sandboxes.delete(pod.uid);
    return json(200, pod.object);
  }

  /** The body of the reply is the command's output, which `server.ts` sends over a WebSocket. */
  #exec(pod: BarePod, query: URLSearchParams, objects?: ObjectTable): KubernetesReply {
    const host = this.#hostOf(pod);
    const reply = { status: 101, contentType: "text/plain", body: "" };
    if (host?.lacksCertificate?.()) {
      const name = asText(valueAt(pod.object, "metadata", "name"));
      const command = new URLSearchParams([...query].filter(([key]) => key === "command"));
      const url = `https://${host.address}:10250/exec/kube-system/${name}?${command}&output=1`;
      const cause = "remote error: tls: internal error";
      return { ...reply, execError: `error sending request: Post "${url}": ${cause}` };
    }
    if (this.#isLost(pod)) {
      const cause = 'unable to upgrade connection: container not found ("probe-0")';
      return { ...reply, execError: `Internal error occurred: ${cause}` };
    }
    const services = [...this.#services.values()];
    const body = host && this.network.exec(pod.uid, query.getAll("command"), services, objects);
    return body === undefined
      ? { ...reply, execError: "the emulated container cannot run this command" }
      : { ...reply, body };
  }

  #answerService({ method, body }: KubernetesRequest, name = ""): KubernetesReply | undefined {
    if (method === "DELETE" && this.#services.delete(name)) return json(200, {});
    if (method !== "POST") return undefined;
    const object = parseTree(body);
    const [id, spec] = [asText(valueAt(object, "metadata", "name")), asTree(object.spec)];
    if (this.#services.has(id)) {
      return failure(409, "AlreadyExists", `services "${id}" already exists`);
    }
    const count = this.#serviceCount++ % 2_048;
    const ports = asTrees(spec.ports).map((port) =>
      spec.type === "NodePort" ? { ...port, nodePort: 30_000 + count } : port
    );
    this.#services.set(id, {
      ...object,
      spec: { ...spec, ports, clusterIP: `10.97.${count >> 8}.${count % 256}` },
    });
    return json(201, this.#services.get(id));
  }

  #create(object: Tree, isDryRun: boolean): KubernetesReply {
    const name = asText(valueAt(object, "metadata", "name"));
    if (this.#pods.has(name)) return failure(409, "AlreadyExists", `pods "${name}" already exists`);
    if (this.refusal !== undefined) return failure(403, "Forbidden", this.refusal);
    if (isDryRun) return json(201, object);
    const pod = { uid: crypto.randomUUID(), object, failedProbes: 0 };
    this.#pods.set(name, pod);
    return json(201, this.#render(pod));
  }

  #hostOf({ object }: BarePod): PodHost | undefined {
    return this.network.hostOf(object);
  }

  /** After a reboot, the kubelet finds the containers gone. */
  #isLost(pod: BarePod): boolean {
    const [host, sandbox] = [this.#hostOf(pod), this.network.sandboxes.get(pod.uid)];
    return host !== undefined && sandbox !== undefined && sandbox.host !== host;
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
      const message = this.network.sandboxError(pod.object);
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
    const sandbox = this.network.sandboxes.get(uid);
    if (this.#isLost(pod) && !this.hasStaleStatuses) {
      pod.states?.fill({ terminated: { reason: "Unknown", exitCode: 255, containerID: uid } });
    }
    const containerStatuses = containers.map((container, at) => {
      const state = pod.states?.[at] ?? { waiting: { reason: "ContainerCreating" } };
      return {
        name: container.name,
        state,
        ready: "running" in state && isConnected(host, container),
      };
    });
    if (pod.states === undefined && host !== undefined && !this.network.sandboxError(object)) {
      this.network.attach(uid, object);
      const states: Tree[] = pod.states = [];
      containers.forEach((each, at) => void start(host, each).then((state) => states[at] = state));
    }
    const metadata = { ...asTree(object.metadata), namespace: "kube-system", uid };
    return { ...object, metadata, status: { containerStatuses, podIP: sandbox?.address } };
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
  // The emulated images contain only their entry point and Perl.
  return command === undefined || [command].flat()[0] === "perl"
    ? { running: {} }
    : { terminated: { reason: "StartError", exitCode: 128, containerID } };
}
