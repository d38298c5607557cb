// SPDX-License-Identifier: AGPL-3.0-or-later

/** The workloads of a cluster whose faults nobody has repaired. @module */

import { deepStrictEqual, match } from "node:assert/strict";
import type { Tree } from "../../adapters/kubernetes/objects.ts";
import type { RealCluster } from "./cluster.ts";

/** The namespace of the workloads. */
export const NEGLECTED = "neglected";

/** These stop a reboot of the workers unless their downtime is accepted. */
export const AT_STAKE: readonly string[] = [
  "abandoned",
  "first-lost",
  "guarded",
  "halved",
  "last-lost",
];

/** These have a failing replica too, and must keep a ready replica. */
export const UNHARMED: readonly string[] = ["thirds"];

const SERVE = "touch /tmp/ready; exec httpd -f -p 8080 -h /tmp";

/** The emptyDir outlasts the container, so a pod with the marker crashes until it is replaced. */
const CRASH_IF_MARKED = `[ ! -e /state/crash ] || exit 1; touch /tmp/ready; httpd -p 8080 -h /tmp
  until [ -e /state/crash ]; do sleep 1; done; exit 1`;

const STATE = {
  pod: { volumes: [{ name: "state", emptyDir: {} }] },
  container: { volumeMounts: [{ name: "state", mountPath: "/state" }] },
};

interface Shape {
  readonly spec?: Tree;
  readonly pod?: Tree;
  readonly container?: Tree;
  readonly script?: string;
}

function object(apiVersion: string, kind: string, name: string, body: Tree = {}): Tree {
  return { apiVersion, kind, metadata: { namespace: NEGLECTED, name }, ...body };
}

function templateOf(app: string, { script = SERVE, pod, container }: Shape): Tree {
  const readinessProbe = {
    httpGet: { port: 8080, path: "/ready" },
    periodSeconds: 2,
    timeoutSeconds: 5,
  };
  const main = { name: "main", image: "busybox", command: ["sh", "-c", script], readinessProbe };
  return {
    metadata: { labels: { app } },
    spec: { terminationGracePeriodSeconds: 1, containers: [{ ...main, ...container }], ...pod },
  };
}

function workload(kind: string, app: string, shape: Shape): Tree {
  const spec = {
    selector: { matchLabels: { app } },
    template: templateOf(app, shape),
    ...shape.spec,
  };
  return object("apps/v1", kind, app, { spec });
}

/** Two members whose volumes every node can mount. A volume binds to its first claim only. */
function statefulSet(app: string, directory: string): Tree[] {
  const claim = { storageClassName: "", accessModes: ["ReadWriteOnce"] };
  const volumes = [0, 1].map((at) => ({
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: { name: `${app}-${at}` },
    spec: {
      ...claim,
      capacity: { storage: "1Mi" },
      claimRef: { namespace: NEGLECTED, name: `data-${app}-${at}` },
      hostPath: { path: `${directory}/${app}-${at}`, type: "DirectoryOrCreate" },
    },
  }));
  const volumeClaimTemplates = [{
    metadata: { name: "data" },
    spec: { ...claim, resources: { requests: { storage: "1Mi" } } },
  }];
  return [
    ...volumes,
    workload("StatefulSet", app, {
      spec: { replicas: 2, volumeClaimTemplates },
      container: { volumeMounts: [{ name: "data", mountPath: "/data" }] },
    }),
  ];
}

function listObjects(directory: string): Tree[] {
  const labels = { "pod-security.kubernetes.io/enforce": "privileged" };
  const failing = { script: "exit 1", container: { readinessProbe: undefined } };
  return [
    { apiVersion: "v1", kind: "Namespace", metadata: { name: NEGLECTED, labels } },
    workload("Deployment", "halved", { ...STATE, script: CRASH_IF_MARKED, spec: { replicas: 2 } }),
    workload("Deployment", "thirds", { spec: { replicas: 3 } }),
    ...["first-lost", "last-lost"].flatMap((app) => statefulSet(app, directory)),
    object("v1", "Secret", "abandoned"),
    workload("Deployment", "abandoned", {
      container: { envFrom: [{ secretRef: { name: "abandoned" } }] },
    }),
    workload("Deployment", "guarded", {}),
    object("policy/v1", "PodDisruptionBudget", "guarded", {
      spec: { minAvailable: 1, selector: { matchLabels: { app: "guarded" } } },
    }),
    workload("DaemonSet", "agent", { script: "exec sleep 1000000" }),
    object("batch/v1", "Job", "failed", {
      spec: {
        backoffLimit: 0,
        template: templateOf("failed", { ...failing, pod: { restartPolicy: "Never" } }),
      },
    }),
  ];
}

/** Deploys the workloads, and then breaks them. */
export async function neglect({ kubectl, eventually, directory }: RealCluster): Promise<void> {
  const run = (...args: string[]): Promise<string> => kubectl([`-n=${NEGLECTED}`, ...args]);
  const untilReady = (expected: Readonly<Record<string, number>>): Promise<void> =>
    eventually("the neglected workloads have their ready replicas", async () => {
      const fields = "{range .items[*]}{.metadata.name}={.status.readyReplicas} {end}";
      const listed = await run("get", "deployments,statefulsets", `-o=jsonpath=${fields}`);
      const counts = listed.trim().split(" ").map((each) => each.split("="));
      deepStrictEqual(
        Object.fromEntries(counts.map(([name, count]) => [name, Number(count)])),
        expected,
      );
    });
  const items = listObjects(`${directory}/volume`);
  await kubectl(
    ["apply", "--server-side", "--validate=false", "-f", "-"],
    JSON.stringify({ apiVersion: "v1", kind: "List", items }),
  );
  const whole = { abandoned: 1, guarded: 1, halved: 2, thirds: 3, "first-lost": 2, "last-lost": 2 };
  await untilReady(whole);
  await run("exec", "deployment/halved", "--", "touch", "/state/crash");
  await run("exec", "deployment/thirds", "--", "rm", "/tmp/ready");
  await run("delete", "secret/abandoned");
  for (const member of ["first-lost-0", "last-lost-1"]) {
    await run("delete", `pvc/data-${member}`, "--wait=false");
    await run("delete", `pod/${member}`);
  }
  await eventually("a replica is in a crash loop", async () => {
    match(await run("get", "pods", "-l=app=halved"), /CrashLoopBackOff/);
  });
  await untilReady({ ...whole, halved: 1, thirds: 2, "first-lost": 1, "last-lost": 1 });
}
