// SPDX-License-Identifier: AGPL-3.0-or-later

/** Workloads that change and fail by themselves, and that no patch may be blamed for. @module */

import { systemClock } from "../../lib/base/clock.ts";
import type { Tree } from "../../adapters/kubernetes/objects.ts";
import { applyObjects, IN_NAMESPACE } from "../support/applications/deployment.ts";
import type { RealCluster } from "./cluster.ts";

/** The time between the end of one update and the next. */
const PAUSE_MS = 10_000;

/** What the workloads have done. */
export interface Activity {
  readonly updates: number;
  readonly jobs: number;
  readonly crashes: number;
}

/** The running workloads. */
export interface BusyWorkloads extends AsyncDisposable {
  count(): Promise<Activity>;
}

function podOf(script: string, container: object = {}): object {
  return {
    terminationGracePeriodSeconds: 1,
    containers: [{ name: "main", image: "busybox", command: ["sh", "-c", script], ...container }],
  };
}

function deploymentOf(name: string, replicas: number, spec: object): Tree {
  const labels = { app: name };
  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name },
    spec: { replicas, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  };
}

const UPDATED = deploymentOf(
  "updated",
  2,
  podOf("sleep 3; exec httpd -f -p 8080", {
    ports: [{ containerPort: 8080 }],
    readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 2, timeoutSeconds: 5 },
  }),
);

/** Its pod is ready for a while before each crash. */
const CRASHING = deploymentOf("crashing", 1, podOf("sleep 10; exit 1"));

const JOB = {
  apiVersion: "batch/v1",
  kind: "Job",
  metadata: { name: "report" },
  spec: { template: { spec: { ...podOf("sleep 5"), restartPolicy: "Never" } } },
};

/** Starts a pod that crash-loops, and updates a Deployment and runs a Job again and again. */
export async function startBusyWorkloads(
  { kubectl, eventually }: RealCluster,
): Promise<BusyWorkloads> {
  const done = { updates: 0, jobs: 0 };
  const count = async (): Promise<Activity> => {
    const restarts = "-o=jsonpath={.items[0].status.containerStatuses[0].restartCount}";
    const crashes = Number(
      await kubectl(["get", IN_NAMESPACE, "pods", "-l=app=crashing", restarts]),
    );
    return { ...done, crashes };
  };
  const repeatOnce = async (): Promise<void> => {
    await kubectl(["delete", IN_NAMESPACE, "job/report", "--ignore-not-found"]);
    await applyObjects(kubectl, JOB);
    await kubectl(["rollout", "restart", IN_NAMESPACE, "deployment/updated"]);
    await kubectl(["rollout", "status", IN_NAMESPACE, "deployment/updated", "--timeout=60s"]);
    done.updates++;
    await kubectl([
      "wait",
      IN_NAMESPACE,
      "job/report",
      "--for=condition=Complete",
      "--timeout=60s",
    ]);
    done.jobs++;
  };
  await applyObjects(kubectl, UPDATED, CRASHING);
  const stop = new AbortController();
  const repeating = (async () => {
    while (!stop.signal.aborted) {
      // The API server restarts for some patches. The counts show whether the rounds succeed.
      await repeatOnce().catch(() => {});
      await systemClock.sleep(PAUSE_MS, stop.signal).catch(() => {});
    }
  })();
  return {
    count: () => eventually("the crashes are counted", count),
    [Symbol.asyncDispose]: () => (stop.abort(), repeating),
  };
}
