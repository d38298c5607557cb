// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Converts Kubernetes pods and events to the messages of the workload service. The objects are
 * untrusted input: a field of the wrong type reads as empty.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import {
  asText,
  asTree,
  asTrees,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import {
  type KubernetesEvent,
  KubernetesEventSchema,
  type PodDetails,
  type PodDetails_Container as Container,
  PodDetails_ContainerSchema,
  PodDetailsSchema,
  type PodSummary,
  PodSummarySchema,
} from "../../../proto/gen/batuta/workloads_pb.ts";

const MAX_TEXT = 4_096;

/** The lists of containers in a pod's spec and status, by kind. */
const CONTAINER_LISTS = [
  ["init", "initContainers", "initContainerStatuses"],
  ["", "containers", "containerStatuses"],
  ["ephemeral", "ephemeralContainers", "ephemeralContainerStatuses"],
] as const;

/** The states of a container that does not fail. */
const USUAL_STATE = /^(?:Running|Completed|Waiting|ContainerCreating|PodInitializing)\b/;

function textAt(value: unknown, ...path: readonly string[]): string {
  return asText(valueAt(value, ...path)).slice(0, MAX_TEXT);
}

/** The number with which a value starts, as in `3 (2m ago)`; 0 if it is no `uint32`. */
export function countOf(value: unknown): number {
  const count = typeof value === "number" ? value : parseInt(asText(value), 10);
  return Number.isInteger(count) && count > 0 && count < 2 ** 32 ? count : 0;
}

function timeAt(value: unknown, ...path: readonly string[]): number {
  return Date.parse(textAt(value, ...path)) || 0;
}

/** Reads the Table of a list of pods, in which the API server has computed each pod's status. */
export function podsOfTable({ columnDefinitions, rows }: Tree): PodSummary[] {
  const columns = asTrees(columnDefinitions).map(({ name }) => name);
  return asTrees(rows).map(({ cells, object }) => {
    const cell = (name: string) => Array.isArray(cells) ? cells[columns.indexOf(name)] : undefined;
    const text = (name: string) => textAt(cell(name)).replace(/^<none>$/, "");
    const [ready = 0, containers = 0] = text("Ready").split("/").map(countOf);
    const status = text("Status");
    return create(PodSummarySchema, {
      namespace: textAt(object, "metadata", "namespace"),
      name: textAt(object, "metadata", "name"),
      status,
      readyContainers: ready,
      containers,
      restarts: countOf(cell("Restarts")),
      node: text("Node"),
      ip: text("IP"),
      createdMs: timeAt(object, "metadata", "creationTimestamp"),
      healthy: /^(?:Completed|Succeeded)$/.test(status) ||
        status === "Running" && ready === containers,
    });
  });
}

function terminationOf(state: unknown): string {
  const ended = valueAt(state, "terminated");
  if (ended === undefined) return "";
  const code = countOf(valueAt(ended, "exitCode"));
  return `${textAt(ended, "reason") || "Terminated"}${code ? ` (exit code ${code})` : ""}`;
}

function containerOf(kind: string, spec: Tree, status: Tree = {}): Container {
  const { running, waiting, terminated } = asTree(status.state);
  return create(PodDetails_ContainerSchema, {
    name: textAt(spec.name),
    kind,
    image: textAt(spec.image),
    ready: status.ready === true,
    restarts: countOf(status.restartCount),
    state: running
      ? "Running"
      : terminationOf(status.state) || textAt(waiting, "reason") || "Waiting",
    message: textAt(waiting ?? terminated, "message"),
    lastTermination: terminationOf(status.lastState),
  });
}

/** Reads a pod. Variables, commands and annotations are left out, because they can have secrets. */
export function detailsOfPod({ metadata, spec, status }: Tree): PodDetails {
  const containers = CONTAINER_LISTS.flatMap(([kind, specs, statuses]) =>
    asTrees(valueAt(spec, specs)).map((each) => {
      const own = asTrees(valueAt(status, statuses)).find(({ name }) => name === each.name);
      return containerOf(kind, each, own);
    })
  );
  const chosen = textAt(metadata, "annotations", "kubectl.kubernetes.io/default-container");
  const logged = containers.find(({ state }) => !USUAL_STATE.test(state)) ??
    containers.find(({ name }) => name === chosen) ?? containers.find(({ kind }) => kind === "");
  const unscheduled = asTrees(valueAt(status, "conditions"))
    .find((each) => each.type === "PodScheduled" && each.status === "False");
  const [owner] = asTrees(valueAt(metadata, "ownerReferences"));
  return create(PodDetailsSchema, {
    phase: textAt(metadata, "deletionTimestamp")
      ? "Terminating"
      : textAt(status, "reason") || textAt(status, "phase"),
    message: textAt(status, "message") || textAt(unscheduled, "message"),
    node: textAt(spec, "nodeName"),
    ip: textAt(status, "podIP"),
    owner: owner ? `${textAt(owner.kind)}/${textAt(owner.name)}` : "",
    createdMs: timeAt(metadata, "creationTimestamp"),
    containers,
    logContainer: logged?.name ?? "",
  });
}

/** Reads an event. Those written through `events.k8s.io` have their time and count in other fields. */
export function eventOf(event: Tree): KubernetesEvent {
  const [kind, name] = [
    textAt(event, "involvedObject", "kind"),
    textAt(event, "involvedObject", "name"),
  ];
  const reporter = event.reportingComponent === "kubelet" ? textAt(event.reportingInstance) : "";
  return create(KubernetesEventSchema, {
    uid: textAt(event, "metadata", "uid"),
    warning: event.type === "Warning",
    reason: textAt(event.reason),
    message: textAt(event.message),
    kind,
    namespace: textAt(event, "involvedObject", "namespace"),
    name,
    node: kind === "Node" ? name : textAt(event, "source", "host") || reporter,
    count: countOf(valueAt(event, "series", "count") ?? event.count) || 1,
    lastSeenMs: timeAt(event, "series", "lastObservedTime") || timeAt(event.lastTimestamp) ||
      timeAt(event.eventTime) || timeAt(event, "metadata", "creationTimestamp"),
  });
}
