// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applications as people run them, for real nodes, the simulated cluster and the acceptance test.
 * Only `pinned` has a PodDisruptionBudget.
 *
 * @module
 */

import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import { CLIENT, perl, SERVER } from "./programs.ts";
import { STANDBYS_ANNOTATION } from "../../../adapters/kubernetes/listed_pod.ts";

/** The namespace of all applications. */
export const NAMESPACE = "acceptance";

/** The ports of the ingress, on the host network. */
export const INGRESS_PORTS = { tcp: 8443, udp: 8053 } as const;

/** The ConfigMap without which no pod of `orphan` starts. */
export const ORPHAN_CONFIG: Tree = object("v1", "ConfigMap", "orphan", { data: { MODE: "on" } });

/** The facts of a cluster that the manifests depend on. */
export interface Environment {
  /** The version of the kubelet's image, which every site can pull. */
  readonly kubernetes: string;
  /** For a cluster with fewer than two workers. */
  readonly usesControlPlanes?: boolean;
  /** The nodes that each get a pod of `pinned`. */
  readonly pinnedNodes?: readonly string[];
  /** The labels of the nodes that run `web` and the ingress. */
  readonly nodeSelector?: Readonly<Record<string, string>>;
  /** The outside databases, as `HOST:PORT`. */
  readonly databases?: Readonly<Record<"web" | "store", string>>;
  /** A folder that all nodes share, as network storage. */
  readonly volumePath?: string;
}

/** How a workload differs from a Deployment with one replica of the server. */
interface Shape {
  readonly name?: string;
  readonly kind?: "StatefulSet" | "DaemonSet";
  readonly annotations?: Tree;
  readonly port?: number;
  readonly env?: Readonly<Record<string, string | number | undefined>>;
  readonly spec?: Tree;
  readonly pod?: Tree;
  readonly container?: Tree;
}

const PORT = 8080;
const HOSTNAME = "kubernetes.io/hostname";
const CONTROL_PLANE = { key: "node-role.kubernetes.io/control-plane", operator: "Exists" };

const APPLICATIONS = {
  /** Two replicas that need an outside database. */
  web: (
    site,
  ) => [
    workload(site, "web", {
      ...spread("web", site.nodeSelector),
      env: { DATABASE: site.databases?.web },
    }),
  ],
  /** One replica with a volume, and with another outside database. */
  store: (site) => [
    ...volume("store", site.volumePath),
    workload(site, "store", {
      ...mounting({ persistentVolumeClaim: { claimName: "store" } }),
      kind: "StatefulSet",
      env: { DATA: "/data/owner", DATABASE: site.databases?.store },
    }),
  ],
  slow: (site) => [workload(site, "slow", { ...spread("slow"), env: { START_SECONDS: 15 } })],
  /** Only the leader is ever ready. */
  leader: (
    site,
  ) => [workload(site, "leader", {
    ...spread("leader"),
    env: { ELECTION: "leader:80" },
    annotations: { [STANDBYS_ANNOTATION]: "true" },
  })],
  /** Two replicas that must share a node. */
  pair: (site) => [workload(site, "pair", {
    spec: { replicas: 2 },
    pod: {
      affinity: {
        podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [nodeOf("pair")] },
      },
    },
  })],
  cache: (site) => [workload(site, "cache", {
    ...mounting({ emptyDir: {} }),
    env: { DATA: "/data/owner" },
  })],
  /** A Deployment for each node, as Rook has for each disk. */
  pinned: (site) => [
    object("policy/v1", "PodDisruptionBudget", "pinned", {
      spec: { maxUnavailable: 1, selector: { matchLabels: { app: "pinned" } } },
    }),
    ...(site.pinnedNodes ?? []).map((node, at) =>
      workload(site, "pinned", {
        name: `pinned-${at}`,
        spec: { strategy: { type: "Recreate" } },
        pod: { nodeSelector: { [HOSTNAME]: node } },
      })
    ),
  ],
  ingress: (site) => [workload(site, "ingress", {
    kind: "DaemonSet",
    port: INGRESS_PORTS.tcp,
    env: { UDP_PORT: INGRESS_PORTS.udp },
    pod: { hostNetwork: true, nodeSelector: site.nodeSelector },
    container: {
      ports: Object.entries(INGRESS_PORTS)
        .map(([name, port]) => ({
          protocol: name.toUpperCase(),
          containerPort: port,
          hostPort: port,
        })),
    },
  })],
  /** A Job that outlasts every test. */
  job: (site) => [object("batch/v1", "Job", "job", {
    spec: {
      backoffLimit: 1_000,
      template: template(site, "job", { pod: { restartPolicy: "Never" } }),
    },
  })],
  broken: (site) => [workload(site, "broken", { container: { command: perl("exit 1") } })],
  /** It runs, but cannot start again once `ORPHAN_CONFIG` is deleted. */
  orphan: (site) => [
    ORPHAN_CONFIG,
    workload(site, "orphan", {
      ...spread("orphan"),
      container: { envFrom: [{ configMapRef: { name: "orphan" } }] },
    }),
  ],
} satisfies Record<string, (site: Environment) => Tree[]>;

/** The label `app` of an application's pods, and the name of its Service. */
export type ApplicationName = keyof typeof APPLICATIONS;

/** All applications. */
export const APPLICATION_NAMES = Object.keys(APPLICATIONS) as readonly ApplicationName[];

/** These have ready replicas on several nodes, so no rollout may interrupt them. */
export const REPLICATED: readonly ApplicationName[] = [
  "web",
  "slow",
  "pinned",
  "ingress",
  "orphan",
];

/** Whether an application has a Service that the client calls. The ingress is called from outside. */
export function hasService(name: ApplicationName): boolean {
  return !["ingress", "job", "broken"].includes(name);
}

/** The namespace, and the objects of these applications. */
export function applicationObjects(site: Environment, names: readonly ApplicationName[]): Tree[] {
  const labels = { "pod-security.kubernetes.io/enforce": "privileged" };
  return [
    { apiVersion: "v1", kind: "Namespace", metadata: { name: NAMESPACE, labels } },
    ...names.filter(hasService).map((app) =>
      object("v1", "Service", app, {
        spec: { selector: { app }, ports: [{ port: 80, targetPort: PORT }] },
      })
    ),
    ...names.flatMap((name) => APPLICATIONS[name](site)),
  ];
}

/** The pod that calls the Services by name. It prefers a control plane. */
export function clientObject(site: Environment, names: readonly ApplicationName[]): Tree {
  const targets = names.filter(hasService).map((name) => `${name},tcp,${name}:80`);
  return workload(site, "client", {
    pod: {
      terminationGracePeriodSeconds: 1,
      tolerations: [CONTROL_PLANE],
      affinity: preferring(CONTROL_PLANE),
    },
    container: { command: perl(CLIENT, ...targets), ports: [], readinessProbe: undefined },
  });
}

/** A workload in the applications' namespace. */
export function workload(site: Environment, app: string, shape: Shape): Tree {
  const { kind = "Deployment", name = app, spec, annotations } = shape;
  return object("apps/v1", kind, name, {
    metadata: { name, namespace: NAMESPACE, ...annotations && { annotations } },
    spec: {
      selector: { matchLabels: { app, name } },
      template: template(site, app, shape),
      ...spec,
    },
  });
}

function template(site: Environment, app: string, shape: Shape): Tree {
  const { name = app, port = PORT } = shape;
  const container = {
    name: "main",
    image: `ghcr.io/siderolabs/kubelet:v${site.kubernetes}`,
    command: perl(SERVER),
    env: Object.entries({ PORT: port, ...shape.env }).map(([name, value]) => ({
      name,
      value: String(value ?? ""),
    })),
    ports: [{ containerPort: port }],
    resources: { requests: { cpu: "10m" } },
    readinessProbe: { httpGet: { port }, periodSeconds: 2, timeoutSeconds: 5 },
    ...shape.container,
  };
  return {
    metadata: { labels: { app, name } },
    spec: {
      terminationGracePeriodSeconds: 5,
      tolerations: site.usesControlPlanes ? [CONTROL_PLANE] : [],
      containers: [container],
      ...shape.pod,
    },
  };
}

function object(apiVersion: string, kind: string, name: string, body: Tree): Tree {
  return { apiVersion, kind, metadata: { name, namespace: NAMESPACE }, ...body };
}

function nodeOf(app: string): Tree {
  return { labelSelector: { matchLabels: { app } }, topologyKey: HOSTNAME };
}

function preferring(expression: Tree): Tree {
  const term = { weight: 100, preference: { matchExpressions: [expression] } };
  return { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [term] } };
}

/** Two replicas that prefer different workers. */
function spread(app: string, nodeSelector?: Tree): Shape {
  const term = { weight: 100, podAffinityTerm: nodeOf(app) };
  const affinity = {
    ...preferring({ ...CONTROL_PLANE, operator: "DoesNotExist" }),
    podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [term] },
  };
  return { spec: { replicas: 2 }, pod: { affinity, nodeSelector } };
}

function mounting(source: Tree): Shape {
  return {
    pod: { volumes: [{ name: "data", ...source }] },
    container: { volumeMounts: [{ name: "data", mountPath: "/data" }] },
  };
}

function volume(name: string, path: string | undefined): Tree[] {
  const [common, size] = [{ storageClassName: "", accessModes: ["ReadWriteOnce"] }, {
    storage: "1Mi",
  }];
  const claimRef = { namespace: NAMESPACE, name };
  return [
    object("v1", "PersistentVolume", name, {
      metadata: { name },
      spec: { ...common, claimRef, capacity: size, hostPath: { path, type: "DirectoryOrCreate" } },
    }),
    object("v1", "PersistentVolumeClaim", name, {
      spec: { ...common, volumeName: name, resources: { requests: size } },
    }),
  ];
}
