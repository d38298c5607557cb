// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders Pods, Deployments and Nodes in the size that a real API server returns them. @module */

import { asTree, type Tree } from "../../adapters/kubernetes/objects.ts";

/** A pod of the Deployment with a number. */
export interface BenchPod {
  readonly app: number;
  readonly id: number;
  readonly node: string;
  readonly createdMs: number;
  /** Absent while it starts. */
  readonly readyMs?: number;
  readonly isTerminating?: boolean;
}

export const REPLICAS = 3;

const NAMESPACES = 50;
const CONDITIONS = ["PodReadyToStartContainers", "Initialized", "ContainersReady", "PodScheduled"];

function nameOf({ app, id }: Pick<BenchPod, "app" | "id">): string {
  return `app-${app}-${hashOf(app)}-${id}`;
}

function hashOf(number: number): string {
  return (Math.imul(number + 1, 2654435761) >>> 0).toString(16).padStart(8, "0");
}

/** The `fieldsV1` of a manager that has set all of a value. */
function fieldsOf(value: unknown): Tree {
  const entries = Array.isArray(value)
    ? value.map(asTree).map((each) => [`k:{"name":"${each.name ?? each.type ?? ""}"}`, each])
    : Object.entries(asTree(value)).map(([key, inner]) => [`f:${key}`, inner]);
  return Object.fromEntries(entries.map(([key, inner]) => [key, fieldsOf(inner)]));
}

function managedBy(manager: string, fields: Tree): Tree {
  const entry = { manager, operation: "Update", apiVersion: "v1", time: "@created@" };
  return { ...entry, fieldsType: "FieldsV1", fieldsV1: fieldsOf(fields) };
}

/** Returns a function that fills the `@NAME@` marks of an object, much faster than building it. */
function compile(object: Tree): (values: Readonly<Record<string, unknown>>) => string {
  const parts = JSON.stringify(object).split(/@(\w+)@/);
  return (values) => parts.map((part, at) => at % 2 === 0 ? part : values[part]).join("");
}

const LABELS = {
  "app.kubernetes.io/name": "app-@app@",
  "app.kubernetes.io/instance": "app-@app@",
  "app.kubernetes.io/managed-by": "Helm",
};
const PROBE = {
  httpGet: { path: "/healthz", port: 8080, scheme: "HTTP" },
  timeoutSeconds: 1,
  periodSeconds: 2,
  successThreshold: 1,
  failureThreshold: 2,
};
const IMAGE = "registry.example.org/team-@team@/app-@app@:1.4.2";
const RESOURCES = { limits: { memory: "512Mi" }, requests: { cpu: "@cpu@m", memory: "@mib@Mi" } };
const MOUNTS = [{ name: "config", mountPath: "/etc/app" }];

const SPEC = {
  volumes: [{ name: "config", configMap: { name: "app-@app@", defaultMode: 420 } }],
  containers: [{
    name: "app",
    image: IMAGE,
    ports: [{ name: "http", containerPort: 8080, protocol: "TCP" }],
    env: Array.from({ length: 16 }, (_, at) => ({ name: `SETTING_${at}`, value: `@hash@-${at}` })),
    resources: RESOURCES,
    volumeMounts: MOUNTS,
    livenessProbe: PROBE,
    readinessProbe: PROBE,
    terminationMessagePath: "/dev/termination-log",
    terminationMessagePolicy: "File",
    imagePullPolicy: "IfNotPresent",
  }],
  restartPolicy: "Always",
  terminationGracePeriodSeconds: 30,
  dnsPolicy: "ClusterFirst",
  securityContext: {},
  schedulerName: "default-scheduler",
};

function compilePod(deletion: Tree): ReturnType<typeof compile> {
  const metadata = {
    generateName: "app-@app@-@hash@-",
    labels: { ...LABELS, "pod-template-hash": "@hash@" },
    annotations: { "checksum/config": "@hash@".repeat(8), "prometheus.io/scrape": "true" },
    ownerReferences: [{
      apiVersion: "apps/v1",
      kind: "ReplicaSet",
      name: "app-@app@-@hash@",
      uid: "@hash@-7c0b-48f3-afd1-7c299e0a482b",
      controller: true,
      blockOwnerDeletion: true,
    }],
  };
  const condition = { observedGeneration: 1, lastProbeTime: null };
  const status = {
    phase: "Running",
    conditions: [
      ...CONDITIONS.map((type) => (
        { ...condition, type, status: "True", lastTransitionTime: "@created@" }
      )),
      { ...condition, type: "Ready", status: "@ready@", lastTransitionTime: "@changed@" },
    ],
    hostIP: "10.5.1.1",
    podIP: "10.244.1.1",
    startTime: "@created@",
    qosClass: "Burstable",
    containerStatuses: [{
      name: "app",
      state: { running: { startedAt: "@created@" } },
      lastState: {},
      restartCount: 0,
      image: IMAGE,
      imageID: `${IMAGE}-sha256:${"@hash@".repeat(8)}`,
      containerID: `containerd://${"@uid@".repeat(8)}`,
      started: true,
      allocatedResources: RESOURCES.requests,
      resources: RESOURCES,
      volumeMounts: MOUNTS,
    }],
  };
  return compile({
    metadata: {
      name: "@name@",
      namespace: "team-@team@",
      uid: "@uid@-7c0b-48f3-afd0-7c299e0a482b",
      resourceVersion: "@version@",
      creationTimestamp: "@created@",
      ...deletion,
      ...metadata,
      managedFields: [
        managedBy("kube-controller-manager", { metadata, spec: SPEC }),
        managedBy("kubelet", { status }),
      ],
    },
    spec: {
      ...SPEC,
      nodeName: "@node@",
      serviceAccountName: "default",
      priority: 0,
      tolerations: ["not-ready", "unreachable"].map((key) => (
        {
          key: `node.kubernetes.io/${key}`,
          operator: "Exists",
          effect: "NoExecute",
          tolerationSeconds: 300,
        }
      )),
    },
    status,
  });
}

const [RUNNING, TERMINATING] = [compilePod({}), compilePod({ deletionTimestamp: "@changed@" })];

const DEPLOYMENT_SPEC = {
  replicas: REPLICAS,
  selector: { matchLabels: LABELS },
  strategy: { type: "RollingUpdate", rollingUpdate: { maxSurge: "25%", maxUnavailable: "25%" } },
  template: { metadata: { labels: LABELS }, spec: SPEC },
};

const DEPLOYMENT = compile({
  metadata: {
    name: "app-@app@",
    namespace: "team-@team@",
    uid: "@hash@-7c0b-48f3-afd2-7c299e0a482b",
    labels: LABELS,
    managedFields: [managedBy("helm", { spec: DEPLOYMENT_SPEC })],
  },
  spec: DEPLOYMENT_SPEC,
  status: { replicas: REPLICAS, readyReplicas: REPLICAS },
});

/** The workloads have 187 different sizes. */
function valuesOf(app: number, createdMs: number): Record<string, unknown> {
  const [cpu, mib] = [10 + 2 * (app % 17), 32 + 8 * (app % 11)];
  const created = new Date(createdMs).toISOString();
  return { app, team: app % NAMESPACES, hash: hashOf(app), cpu, mib, created };
}

export function renderPod(pod: BenchPod, version: number): string {
  const { app, id, node, createdMs, readyMs, isTerminating } = pod;
  return (isTerminating ? TERMINATING : RUNNING)({
    ...valuesOf(app, createdMs),
    name: nameOf(pod),
    uid: hashOf(id),
    node,
    version,
    ready: readyMs === undefined ? "False" : "True",
    changed: new Date(readyMs ?? createdMs).toISOString(),
  });
}

export function renderDeployment(app: number): string {
  return DEPLOYMENT(valuesOf(app, 0));
}

/** A Node that has no machine. */
export function renderConfigMapMetadata(app: number): string {
  const metadata = { name: `app-${app}`, namespace: `team-${app % NAMESPACES}` };
  return JSON.stringify({ kind: "PartialObjectMetadata", metadata });
}

export function renderSpareNode(name: string): string {
  const room = { cpu: "4", memory: "8Gi", pods: "110" };
  const status = {
    capacity: room,
    allocatable: room,
    conditions: [{ type: "Ready", status: "True" }],
    nodeInfo: { kubeletVersion: "v1.34.1" },
    images: Array.from({ length: 30 }, (_, at) => (
      { names: [`registry.example.org/app-${at}:${hashOf(at).repeat(8)}`], sizeBytes: 1e8 }
    )),
  };
  const labels = { "kubernetes.io/hostname": name, "kubernetes.io/os": "linux" };
  const managedFields = [managedBy("kubelet", { status })];
  return JSON.stringify({ metadata: { name, uid: name, labels, managedFields }, spec: {}, status });
}
