// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs a short-lived pod that tests a node: whether it starts a container, pulls an image, or
 * reaches a port. The pod uses the host network, so it needs no CNI.
 *
 * @module
 */

import type { CallOptions, KubernetesCaller } from "./caller.ts";
import { asText, asTree, asTrees, PROBE_LABELS, type Tree, valueAt } from "./objects.ts";
import {
  ANNOTATION_RUN,
  type Call,
  callWith,
  CONTAINER_SPEC,
  deleteObject,
  LABEL_GROUP,
  NAMESPACE,
  POD_SPEC,
} from "./probe_objects.ts";
import type { KubernetesTarget } from "./target.ts";

/** One test. Without options, the image is on the node and must keep running. */
export interface ProbeContainer {
  readonly image: string;
  /** The registry is asked although the node has the image. Nothing of the image runs. */
  readonly isPulled?: boolean;
  /** The kubelet opens new connections to this port. */
  readonly connectsTo?: { readonly host: string; readonly port: number };
}

/** One run of a probe pod in `kube-system`. */
export interface ProbePod {
  readonly name: string;
  readonly group: string;
  readonly node: string;
  /** Distinguishes this run from other runs with the same name. */
  readonly mark: string;
  readonly containers: readonly ProbeContainer[];
}

/**
 * The state of a test. With `started` the container runs but has not connected yet, and with
 * `unconnected` it has tried often enough.
 */
export interface ContainerResult {
  readonly kind: "pending" | "started" | "passed" | "failed" | "unconnected";
  /** The whole text of the kubelet, which may be long. */
  readonly message: string;
  /** The failure is that of the sandbox, which the kubelet keeps trying to create. */
  readonly lacksSandbox?: true;
}

/** The Kubernetes calls for probe pods. */
export interface ProbePodCalls {
  /** Creates the pod if it is missing, and reads the result of each container. Does not wait. */
  runProbePod(
    target: KubernetesTarget,
    pod: ProbePod,
    options?: CallOptions,
  ): Promise<readonly ContainerResult[]>;
  deleteProbePod(target: KubernetesTarget, name: string, options?: CallOptions): Promise<void>;
  /** The internal address of a node; empty if it has none. */
  readNodeAddress(target: KubernetesTarget, node: string, options?: CallOptions): Promise<string>;
}

/** Ends a pod that the server has abandoned. */
const DEADLINE_SECONDS = 600;
const CONNECTION_ATTEMPTS = 3;
const PULL_ERRORS = /^(?:ErrImage|ImagePull|ImageInspect|InvalidImage|Registry|Signature)/;
const START_ERRORS = /^(?:Create|Run)Container|^CrashLoop/;

/** Creates the client. */
export function probePodCalls(caller: Pick<KubernetesCaller, "call">): ProbePodCalls {
  return {
    deleteProbePod: (target, name, options) =>
      deleteObject(callWith(caller, target, options), "pods", name),
    runProbePod: async (target, run, options) => {
      const call = callWith(caller, target, options);
      const pod = await call("GET", `${NAMESPACE}/pods/${run.name}`);
      if (valueAt(pod, "metadata", "annotations", ANNOTATION_RUN) === run.mark) {
        return await readResults(call, asTree(pod), run.containers);
      }
      if (pod !== undefined) await deleteObject(call, "pods", run.name);
      await call("POST", `${NAMESPACE}/pods`, manifestOf(run));
      return run.containers.map((container) => resultOf(container, {}));
    },
    readNodeAddress: async (target, node, options) => {
      const path = `/api/v1/nodes/${encodeURIComponent(node)}`;
      const object = await callWith(caller, target, options)("GET", path);
      const addresses = asTrees(valueAt(object, "status", "addresses"));
      return asText(addresses.find(({ type }) => type === "InternalIP")?.address);
    },
  };
}

/** The state of each container of a probe pod. */
export async function readResults(
  call: Call,
  pod: Tree,
  containers: readonly Partial<ProbeContainer>[],
): Promise<ContainerResult[]> {
  const statuses = asTrees(valueAt(pod, "status", "containerStatuses"));
  const results = containers.map((container, at) =>
    resultOf(container, statuses.find(({ name }) => name === `probe-${at}`) ?? {})
  );
  const isOpen = ({ kind }: ContainerResult) => kind === "pending" || kind === "started";
  if (!results.some(isOpen)) return results;
  const uid = asText(valueAt(pod, "metadata", "uid"));
  const selector = encodeURIComponent(`involvedObject.uid=${uid},type=Warning`);
  const events = await call("GET", `${NAMESPACE}/events?fieldSelector=${selector}`);
  return results.map((result, at) =>
    isOpen(result) ? withCause(result, `probe-${at}`, pod, asTrees(events?.items)) : result
  );
}

function manifestOf({ name, group, node, mark, containers }: ProbePod): unknown {
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      name,
      labels: { ...PROBE_LABELS, [LABEL_GROUP]: group },
      annotations: { [ANNOTATION_RUN]: mark },
    },
    spec: {
      ...POD_SPEC,
      nodeName: node,
      hostNetwork: true,
      activeDeadlineSeconds: DEADLINE_SECONDS,
      containers: containers.map(({ image, isPulled, connectsTo }, at) => ({
        name: `probe-${at}`,
        image,
        imagePullPolicy: isPulled ? "Always" : "IfNotPresent",
        ...isPulled && { command: ["/batuta-probe/no-such-command"] },
        ...connectsTo && {
          readinessProbe: { tcpSocket: connectsTo, periodSeconds: 1, timeoutSeconds: 3 },
        },
        ...CONTAINER_SPEC,
      })),
    },
  };
}

function resultOf(
  { isPulled, connectsTo }: Partial<ProbeContainer>,
  status: Tree,
): ContainerResult {
  const { running, waiting, terminated } = asTree(status.state);
  const { reason, message } = asTree(waiting ?? terminated);
  const cause = [asText(reason), asText(message)].filter(Boolean).join(": ");
  if (PULL_ERRORS.test(asText(reason))) return { kind: "failed", message: cause };
  // The kubelet also reports containers as terminated that it never created.
  const hasEnded = asText(asTree(terminated).containerID) !== "" ||
    START_ERRORS.test(asText(reason));
  if (hasEnded) {
    return isPulled ? { kind: "passed", message: "" } : { kind: "failed", message: cause };
  }
  if (running === undefined) return { kind: "pending", message: "the probe pod has not started" };
  return connectsTo === undefined || status.ready === true
    ? { kind: "passed", message: "" }
    : { kind: "started", message: "no connection" };
}

/** Only events say that a pod has no sandbox, or why a readiness probe fails. */
function withCause(
  result: ContainerResult,
  container: string,
  pod: Tree | undefined,
  events: readonly Tree[],
): ContainerResult {
  const isPending = result.kind === "pending";
  const event = events.findLast(({ reason, count, involvedObject }) =>
    isPending
      ? reason === "FailedCreatePodSandBox"
      : reason === "Unhealthy" && Number(count) >= CONNECTION_ATTEMPTS &&
        asTree(involvedObject).fieldPath === `spec.containers{${container}}`
  );
  // The kubelet may also have refused the pod, for example because the node is full.
  const cause = asText(event?.message) ||
    (isPending ? asText(valueAt(pod, "status", "message")) : "");
  const message = cause.replace(/^Readiness probe failed: /, "");
  if (cause === "") return result;
  return isPending
    ? { kind: "failed", message, ...event && { lacksSandbox: true } }
    : { kind: "unconnected", message };
}
