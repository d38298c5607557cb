// SPDX-License-Identifier: AGPL-3.0-or-later

/** Ordinary workloads that are awkward to move, or change by themselves, and must stop no rollout. @module */

import type { Tree } from "../../adapters/kubernetes/objects.ts";
import { systemClock } from "../../lib/base/clock.ts";
import type { RealCluster } from "./cluster.ts";

/** The namespace of the workloads. */
export const AWKWARD = "awkward";

/** Its ResourceQuota has no room for a further pod. */
const FULL = "full-quota";

/** Its deletion never ends, because its pods have a finalizer. */
const DELETED = "in-deletion";

/** The time between two rounds of scaling and of a failing probe. */
const PAUSE_MS = 15_000;

const HOSTNAME = "kubernetes.io/hostname";
const PORT = 8080;
const SERVE = `touch /tmp/ready; exec httpd -f -p ${PORT} -h /tmp`;
const FINALIZERS = { finalizers: ["example.org/keep"] };

/** How a Deployment differs from two replicas of a web server. */
interface Shape {
  readonly namespace?: string;
  readonly spec?: Tree;
  readonly metadata?: Tree;
  readonly pod?: Tree;
  readonly container?: Tree;
}

const SHAPES: Readonly<Record<string, Shape>> = {
  "anti-affinity": { pod: apart("anti-affinity") },
  /** Its fourth replica is always Pending. */
  surplus: { spec: { replicas: 4 }, pod: apart("surplus") },
  "topology-spread": {
    spec: { replicas: 3 },
    pod: {
      topologySpreadConstraints: [{
        ...nodeOf("topology-spread"),
        maxSkew: 1,
        whenUnsatisfiable: "DoNotSchedule",
        nodeTaintsPolicy: "Honor",
      }],
    },
  },
  "host-port": { container: { ports: [{ containerPort: PORT, hostPort: 8444 }] } },
  "pre-stop": slowShutdown(),
  "init-container": {
    spec: { minReadySeconds: 10 },
    pod: { initContainers: [{ name: "init", image: "busybox", command: ["sleep", "3"] }] },
  },
  quota: { namespace: FULL, ...slowShutdown() },
  finalizer: { metadata: FINALIZERS },
  deleted: { namespace: DELETED, metadata: FINALIZERS },
  paused: {},
  "stuck-release": {},
  scaled: {},
  "scaled-to-zero": {},
  flapping: { spec: { replicas: 3 } },
};

/** These always want several replicas, and none of their pods fails by itself. */
export const ALWAYS_REPLICATED: readonly string[] = [
  ...Object.keys(SHAPES).filter((name) =>
    !["deleted", "scaled-to-zero", "flapping"].includes(name)
  ),
];

const CRON_JOB: Tree = {
  apiVersion: "batch/v1",
  kind: "CronJob",
  metadata: { namespace: AWKWARD, name: "every-minute" },
  spec: {
    schedule: "* * * * *",
    jobTemplate: { spec: { template: { spec: { ...podOf("sleep 10"), restartPolicy: "Never" } } } },
  },
};

const QUOTA: Tree = {
  apiVersion: "v1",
  kind: "ResourceQuota",
  metadata: { namespace: FULL, name: "pods" },
  spec: { hard: { pods: "2" } },
};

/** The running workloads. */
export interface AwkwardWorkloads extends AsyncDisposable {
  /** How often the workloads were scaled, and a replica failed its probe. */
  countRounds(): number;
  /** Waits until each of `ALWAYS_REPLICATED` has several ready replicas. */
  untilReplicated(): Promise<void>;
}

/** Deploys the workloads, and scales some of them again and again. */
export async function startAwkwardWorkloads(
  { kubectl, eventually }: RealCluster,
): Promise<AwkwardWorkloads> {
  const run = (...args: string[]): Promise<string> => kubectl([`-n=${AWKWARD}`, ...args]);
  const untilReady = (names: readonly string[]): Promise<void> =>
    eventually("the awkward workloads have their replicas", async () => {
      const fields = "{range .items[*]}{.metadata.name}={.status.readyReplicas} {end}";
      const counts = await kubectl(["get", "deployments", "-A", `-o=jsonpath=${fields}`]);
      const lacking = names.filter((name) => !new RegExp(`(^| )${name}=[2-9]`).test(counts));
      if (lacking.length > 0) throw new Error(`${lacking} lack replicas`);
    });
  const labels = { "pod-security.kubernetes.io/enforce": "privileged" };
  const items = [
    ...[AWKWARD, FULL, DELETED].map((name) => ({
      apiVersion: "v1",
      kind: "Namespace",
      metadata: { name, labels },
    })),
    ...Object.entries(SHAPES).map(([name, shape]) => deploymentOf(name, shape)),
    CRON_JOB,
    QUOTA,
  ];
  await kubectl(
    ["apply", "--server-side", "--validate=false", "-f", "-"],
    JSON.stringify({ apiVersion: "v1", kind: "List", items }),
  );
  await untilReady(Object.keys(SHAPES));
  await run("rollout", "pause", "deployment/paused");
  await run("set", "image", "deployment/stuck-release", "main=no-such-image");
  await kubectl(["delete", "namespace", DELETED, "--wait=false"]);

  let rounds = 0;
  const stop = new AbortController();
  const repeatOnce = async (): Promise<void> => {
    const isUp = rounds % 2 === 1;
    await run("scale", "deployment/scaled", `--replicas=${isUp ? 4 : 2}`);
    await run("scale", "deployment/scaled-to-zero", `--replicas=${isUp ? 2 : 0}`);
    const flap = "rm /tmp/ready; sleep 10; touch /tmp/ready";
    await run("exec", "deployment/flapping", "--", "sh", "-c", flap);
    rounds++;
  };
  const repeating = (async () => {
    while (!stop.signal.aborted) {
      // The pod may be evicted meanwhile. The count shows whether the rounds succeed.
      await repeatOnce().catch(() => {});
      await systemClock.sleep(PAUSE_MS, stop.signal).catch(() => {});
    }
  })();
  return {
    countRounds: () => rounds,
    untilReplicated: () => untilReady(ALWAYS_REPLICATED),
    [Symbol.asyncDispose]: () => (stop.abort(), repeating),
  };
}

function deploymentOf(name: string, shape: Shape): Tree {
  const labels = { app: name };
  const readinessProbe = {
    httpGet: { port: PORT, path: "/ready" },
    periodSeconds: 2,
    timeoutSeconds: 5,
  };
  const pod = { ...podOf(SERVE, { readinessProbe, ...shape.container }), ...shape.pod };
  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { namespace: shape.namespace ?? AWKWARD, name },
    spec: {
      replicas: 2,
      selector: { matchLabels: labels },
      template: { metadata: { labels, ...shape.metadata }, spec: pod },
      ...shape.spec,
    },
  };
}

function podOf(script: string, container: Tree = {}): Tree {
  return {
    terminationGracePeriodSeconds: 1,
    containers: [{ name: "main", image: "busybox", command: ["sh", "-c", script], ...container }],
  };
}

function nodeOf(app: string): Tree {
  return { labelSelector: { matchLabels: { app } }, topologyKey: HOSTNAME };
}

function apart(app: string): Tree {
  const podAntiAffinity = { requiredDuringSchedulingIgnoredDuringExecution: [nodeOf(app)] };
  return { affinity: { podAntiAffinity } };
}

function slowShutdown(): Shape {
  return {
    pod: { terminationGracePeriodSeconds: 17 },
    container: { lifecycle: { preStop: { exec: { command: ["sleep", "15"] } } } },
  };
}
