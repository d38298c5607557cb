// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps the pods and Services that test a node's pod network, and runs commands in the pods.
 *
 * The Node under test owns them: Kubernetes deletes them with it, and `kubectl drain` evicts them
 * without `--force`.
 *
 * @module
 */

import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { assertSuccess, failureOf } from "./api_errors.ts";
import type { CallOptions, KubernetesCaller } from "./caller.ts";
import type { Exec } from "./exec.ts";
import {
  asText,
  asTree,
  asTrees,
  PROBE_LABELS,
  PROBE_PORT,
  readPod,
  type Tree,
  valueAt,
} from "./objects.ts";
import {
  ANNOTATION_RUN,
  type Call,
  callWith,
  CONTAINER_SPEC,
  deleteGroup,
  deleteObject,
  hasExpired,
  LABEL_GROUP,
  listProbeObjects,
  NAMESPACE,
  POD_SPEC,
} from "./probe_objects.ts";
import { readResults } from "./probe_pod.ts";
import {
  type Attempt,
  clientCommand,
  IDLE_COMMAND,
  readErrors,
  serverCommand,
} from "./probe_program.ts";
import type { KubernetesTarget } from "./target.ts";
import { listObjects } from "./watch.ts";
import { listWorkloadPorts, type WorkloadPort } from "./workload_ports.ts";

interface Wanted {
  /** Unique within the group. */
  readonly name: string;
  /** An object of this earlier run is used instead of a new one, if it still works. */
  readonly earlierMark?: string | undefined;
}

/** A pod in which commands run. */
export interface NetworkPod extends Wanted {
  readonly node: string;
  /** It uses the node's resolvers, as the cluster's DNS servers do. */
  readonly usesNodeDns?: boolean;
  /** It is on the host network instead of the pod network, and serves nothing. */
  readonly isOnHost?: boolean;
}

/** A Service in front of one of the pods. */
export interface NetworkServiceSpec extends Wanted {
  readonly pod: string;
  readonly type: "ClusterIP" | "NodePort";
}

/** The objects of one run. */
export interface NetworkObjects {
  readonly group: string;
  /** The node under test. */
  readonly node: string;
  readonly image: string;
  /** An object with the same name from another run is replaced. */
  readonly mark: string;
  /** A pod for which the CNI creates no sandbox is pending, and not failed. */
  readonly awaitsCni?: boolean;
  readonly pods: readonly NetworkPod[];
  readonly services: readonly NetworkServiceSpec[];
}

/** Where a pod or a Service answers, or why it does not. */
export type Endpoint =
  | {
    readonly kind: "ready";
    readonly host: string;
    readonly port: number;
    /** The address of a dual-stack pod in the second family. */
    readonly secondHost?: string;
  }
  | {
    readonly kind: "pending" | "failed";
    readonly message: string;
    /** Set if the API server has refused a call for the object, or has not answered it. */
    readonly error?: unknown;
  };

/** The attempts of one pod. */
export interface PodAttempts {
  readonly group: string;
  readonly pod: string;
  readonly attempts: readonly Attempt[];
  /** How long a failed attempt is repeated. */
  readonly seconds: number;
}

/** The Kubernetes calls that test the pod network. */
export interface NetworkProbeCalls {
  /** Creates what is missing, and returns each object's state by its name. Does not wait. */
  syncProbeObjects(
    target: KubernetesTarget,
    wanted: NetworkObjects,
    options?: CallOptions,
  ): Promise<ReadonlyMap<string, Endpoint>>;
  /** The error of each attempt, or an empty text. Throws if the command cannot run. */
  runInProbePod(
    target: KubernetesTarget,
    run: PodAttempts,
    options?: CallOptions,
  ): Promise<readonly string[]>;
  /** Deletes the group's Services and pods, also those on the host network. */
  deleteProbeObjects(target: KubernetesTarget, group: string, options?: CallOptions): Promise<void>;
  /**
   * Why the API server would refuse a probe pod, by a dry run that creates nothing; empty if it
   * would admit the pod. Throws if it does not answer.
   */
  findProbeRefusal(
    target: KubernetesTarget,
    pod: Pick<NetworkPod, "node" | "isOnHost"> & Pick<NetworkObjects, "image">,
    options?: CallOptions,
  ): Promise<string>;
  /** The TCP ports that the ready pods of a node declare, the most exposed first. */
  listWorkloadPorts(
    target: KubernetesTarget,
    node: string,
    options?: CallOptions,
  ): Promise<readonly WorkloadPort[]>;
  /** Whether a Service of the cluster's users has a node port. */
  usesNodePorts(target: KubernetesTarget, options?: CallOptions): Promise<boolean>;
}

const LABEL_POD = "app.kubernetes.io/instance";
/** Ends a pod that the server has abandoned. */
const DEADLINE_SECONDS = 3_600;
/** The time for a command's start and for its last try. */
const EXEC_MARGIN_MS = 10_000;
/** The statuses with which webhooks, built-in admission and admission policies deny a request. */
const REFUSALS = [400, 403, 422];
/**
 * A kubelet's answers about a pod whose status is stale, as for some seconds after a reboot. The API
 * server passes them on as internal errors, without a reason of their own.
 */
const NOT_RUNNING = /unable to upgrade connection: (?:container not found|pod does not exist)/;

/** Creates the client. */
export function networkProbeCalls(
  caller: Pick<KubernetesCaller, "call">,
  exec: Exec,
): NetworkProbeCalls {
  return {
    syncProbeObjects: (target, wanted, options) => sync(callWith(caller, target, options), wanted),
    deleteProbeObjects: (target, group, options) =>
      deleteGroup(callWith(caller, target, options), group),
    runInProbePod: async (target, { group, pod, attempts, seconds }, options) => {
      const name = nameOf(group, pod);
      const { output, error } = await exec(target, {
        namespace: "kube-system",
        pod: name,
        command: clientCommand(attempts, seconds),
      }, { timeoutMs: seconds * 1_000 + EXEC_MARGIN_MS, ...options });
      if (NOT_RUNNING.test(error)) throw new CodedError("unavailable", error);
      if (error !== "") throw new CodedError("failedPrecondition", error);
      return await Promise.all(
        readErrors(attempts, output).map(async (failure, at) => {
          if (failure !== "" || attempts[at]?.verb !== "log") return failure;
          const path = `${NAMESPACE}/pods/${name}/log?limitBytes=100`;
          const reply = await caller.call(target, { method: "GET", target: path }, options);
          return reply.status !== 200 ? failureOf(reply) : reply.text === "" ? "it is empty" : "";
        }),
      );
    },
    findProbeRefusal: async (target, { image, ...pod }, options) => {
      const node = await readNode(callWith(caller, target, options), pod.node);
      const run = { group: "plan", node: pod.node, image, mark: "", pods: [], services: [] };
      const place = { run, node, name: nameOf(run.group, "new"), stored: undefined };
      const reply = await caller.call(target, {
        method: "POST",
        target: `${NAMESPACE}/pods?dryRun=All`,
        headers: { "content-type": "application/json" },
        body: JSON.stringify(podOf({ ...pod, name: "new" }, place)),
      }, options);
      if (REFUSALS.includes(reply.status)) return failureOf(reply);
      assertSuccess("try a probe pod", target, reply);
      return "";
    },
    listWorkloadPorts: (target, node, options) =>
      listWorkloadPorts(callWith(caller, target, options), node),
    usesNodePorts: async (target, options) =>
      (await listObjects(caller, target, "/api/v1/services?", options)).objects.some((service) =>
        valueAt(service, "metadata", "labels", LABEL_GROUP) === undefined &&
        asTrees(valueAt(service, "spec", "ports")).some(({ nodePort }) => nodePort !== undefined)
      ),
  };
}

function nameOf(group: string, name: string): string {
  return `batuta-probe-${group}-${name}`;
}

async function readNode(call: Call, name: string): Promise<Tree> {
  const node = await call("GET", `/api/v1/nodes/${encodeURIComponent(name)}`);
  if (node === undefined) throw new CodedError("notFound", `node "${name}" is not registered`);
  return node;
}

async function sync(call: Call, run: NetworkObjects): Promise<Map<string, Endpoint>> {
  const node = await readNode(call, run.node);
  const endpoints = new Map<string, Endpoint>();
  const syncAll = async <T extends Wanted>(
    plural: string,
    all: readonly T[],
    syncOne: (call: Call, wanted: T, place: Place) => Promise<Endpoint>,
  ): Promise<void> => {
    if (all.length === 0) return;
    const stored = await listProbeObjects(call, plural);
    await Promise.all(all.map(async (wanted) => {
      const name = nameOf(run.group, wanted.name);
      const place = { run, node, name, stored: stored.get(name) };
      endpoints.set(wanted.name, await syncOne(call, wanted, place).catch(endpointOfError));
    }));
  };
  await syncAll("pods", run.pods, syncPod);
  await syncAll("services", run.services, syncService);
  return endpoints;
}

/** One object's full name, and what the cluster has under that name. */
interface Place {
  readonly run: NetworkObjects;
  readonly node: Tree;
  readonly name: string;
  readonly stored: Tree | undefined;
}

function endpointOfError(error: unknown): Endpoint {
  const code = codeOf(error);
  if (code === undefined || code === "cancelled") throw error;
  return {
    kind: code === "unavailable" ? "pending" : "failed",
    message: formatError(error),
    error,
  };
}

function markOf(object: Tree | undefined): string {
  return asText(valueAt(object, "metadata", "annotations", ANNOTATION_RUN));
}

async function syncPod(call: Call, wanted: NetworkPod, place: Place): Promise<Endpoint> {
  const { run, name, stored } = place;
  if (stored !== undefined) {
    const { node, isTerminating } = readPod(stored);
    const isUsable = [run.mark, wanted.earlierMark].includes(markOf(stored)) &&
      node === wanted.node && !isTerminating && !hasExpired(stored);
    const endpoint = isUsable
      ? await readEndpoint(call, stored, run.awaitsCni && !wanted.isOnHost)
      : undefined;
    if (endpoint !== undefined && endpoint.kind !== "failed") return endpoint;
    await deleteObject(call, "pods", name);
    // A reboot ends the pods of an earlier run, which is no failure.
    if (endpoint !== undefined && markOf(stored) === run.mark) return endpoint;
  }
  await call("POST", `${NAMESPACE}/pods`, podOf(wanted, place));
  return { kind: "pending", message: "the probe pod has not started" };
}

async function readEndpoint(call: Call, pod: Tree, awaitsCni = false): Promise<Endpoint> {
  const { phase, podIP, podIPs, message: cause } = asTree(pod.status);
  const [{ kind, message = "", lacksSandbox = false } = {}] = await readResults(call, pod, [{}]);
  if (kind === "failed" && !(lacksSandbox && awaitsCni) || phase === "Failed") {
    return { kind: "failed", message: asText(cause) || message };
  }
  return kind === "passed" && asText(podIP) !== ""
    ? {
      kind: "ready",
      host: asText(podIP),
      port: PROBE_PORT,
      secondHost: asText(asTrees(podIPs)[1]?.ip),
    }
    : { kind: "pending", message: message || "the probe pod has no address" };
}

async function syncService(
  call: Call,
  wanted: NetworkServiceSpec,
  place: Place,
): Promise<Endpoint> {
  const { run, node, name, stored } = place;
  const isUsable = [run.mark, wanted.earlierMark].includes(markOf(stored));
  if (stored !== undefined && !isUsable) await deleteObject(call, "services", name);
  const service = isUsable ? stored : await call("POST", `${NAMESPACE}/services`, {
    apiVersion: "v1",
    kind: "Service",
    metadata: metadataOf(place),
    spec: {
      type: wanted.type,
      selector: { [LABEL_POD]: nameOf(run.group, wanted.pod) },
      ports: [{ port: PROBE_PORT }],
    },
  });
  const { clusterIP, ports } = asTree(service?.spec);
  const own = asTrees(valueAt(node, "status", "addresses")).find(({ type }) =>
    type === "InternalIP"
  );
  const [host, port] = wanted.type === "NodePort"
    ? [asText(own?.address), Number(asTrees(ports)[0]?.nodePort)]
    : [asText(clusterIP), PROBE_PORT];
  return host !== "" && port > 0
    ? { kind: "ready", host, port }
    : { kind: "pending", message: "the probe Service has no address" };
}

function metadataOf({ run, node, name }: Place): Tree {
  const uid = valueAt(node, "metadata", "uid");
  return {
    name,
    labels: { ...PROBE_LABELS, [LABEL_GROUP]: run.group, [LABEL_POD]: name },
    annotations: {
      [ANNOTATION_RUN]: run.mark,
      "cluster-autoscaler.kubernetes.io/safe-to-evict": "true",
    },
    ownerReferences: [{ apiVersion: "v1", kind: "Node", name: run.node, uid, controller: true }],
  };
}

function podOf({ node, usesNodeDns, isOnHost }: NetworkPod, place: Place): Tree {
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: metadataOf(place),
    spec: {
      ...POD_SPEC,
      nodeName: node,
      ...isOnHost && { hostNetwork: true },
      dnsPolicy: usesNodeDns ? "Default" : "ClusterFirst",
      activeDeadlineSeconds: DEADLINE_SECONDS,
      containers: [{
        name: "probe-0",
        image: place.run.image,
        imagePullPolicy: "IfNotPresent",
        command: isOnHost ? IDLE_COMMAND : serverCommand(),
        terminationMessagePolicy: "FallbackToLogsOnError",
        ...CONTAINER_SPEC,
      }],
    },
  };
}
