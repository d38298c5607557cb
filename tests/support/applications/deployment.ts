// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the applications under constant requests, which show what an operation costs their users. @module */

import { deepStrictEqual } from "node:assert/strict";
import {
  asText,
  asTree,
  asTrees,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import type { Client, KubernetesClients } from "../../acceptance/clients.ts";
import {
  type ApplicationName,
  applicationObjects,
  clientObject,
  type Environment,
  hasService,
  NAMESPACE,
} from "./manifests.ts";
import { RequestLog } from "./requests.ts";

/** The option of `kubectl` that selects the applications. */
export const IN_NAMESPACE = `--namespace=${NAMESPACE}`;

/** The log is opened again after this time, because the stream of a lost node stays silent. */
const FOLLOW_MS = 30_000;

/** The number of ready replicas, where that is not all of them. */
const READY_REPLICAS: Readonly<Record<string, number>> = { leader: 1, broken: 0 };

/** The running applications. */
export interface Applications extends AsyncDisposable {
  readonly environment: Environment;
  readonly requests: RequestLog;
  /** Waits until all replicas are ready, and new requests succeed. */
  untilWhole(except?: readonly ApplicationName[]): Promise<void>;
  /**
   * Replaces the replicas of `web`. Stale routing, as of a kube-proxy with an old CA, serves only
   * the old pods.
   */
  redeploy(): Promise<void>;
}

/** Creates or updates objects. */
export async function applyObjects(kubectl: Client, ...items: readonly Tree[]): Promise<void> {
  await kubectl(
    ["apply", IN_NAMESPACE, "--server-side", "--force-conflicts", "--validate=false", "-f", "-"],
    JSON.stringify({ apiVersion: "v1", kind: "List", items }),
  );
}

/** Deploys the applications with their client, and waits for them. */
export async function startApplications(
  clients: KubernetesClients,
  environment: Environment,
  names: readonly ApplicationName[],
): Promise<Applications> {
  const { kubectl, kubeconfig, eventually } = clients;
  await applyObjects(
    kubectl,
    ...applicationObjects(environment, names),
    clientObject(environment, names),
  );
  const [requests, stop] = [new RequestLog(), new AbortController()];
  const following = followClient(kubeconfig, requests, stop.signal);
  await using cleanup = new AsyncDisposableStack();
  const applications = cleanup.use({
    environment,
    requests,
    untilWhole(except: readonly ApplicationName[] = []) {
      const expected = names.filter((name) => !except.includes(name));
      requests.forgetSuccesses();
      return eventually("the applications are whole", async () => {
        const failing = requests.listFailing(expected.filter(hasService));
        deepStrictEqual({ failing }, { failing: [] });
        deepStrictEqual({ unready: await listUnready(kubectl, expected) }, { unready: [] });
      });
    },
    redeploy: () => redeploy(clients),
    [Symbol.asyncDispose]: () => (stop.abort(), following),
  });
  await applications.untilWhole();
  requests.collect();
  cleanup.move();
  return applications;
}

async function listUnready(kubectl: Client, names: readonly string[]): Promise<string[]> {
  const listed = await kubectl([
    "get",
    IN_NAMESPACE,
    "deployments,statefulsets,daemonsets",
    "-o=json",
  ]);
  return asTrees(JSON.parse(listed).items).flatMap(({ spec, status }) => {
    const app = asText(valueAt(spec, "selector", "matchLabels", "app"));
    const { readyReplicas, numberReady, desiredNumberScheduled } = asTree(status);
    const wanted = READY_REPLICAS[app] ?? desiredNumberScheduled ?? valueAt(spec, "replicas");
    return names.includes(app) && (readyReplicas ?? numberReady ?? 0) !== wanted ? [app] : [];
  });
}

async function redeploy({ kubectl, eventually }: KubernetesClients): Promise<void> {
  await kubectl(["rollout", "restart", IN_NAMESPACE, "deployment/web"]);
  await eventually("only new replicas exist", async () => {
    await kubectl(["rollout", "status", IN_NAMESPACE, "deployment/web", "--timeout=30s"]);
    // A pod that a kubelet has rejected or evicted stays until it is garbage collected.
    const live = "--field-selector=status.phase!=Failed,status.phase!=Succeeded";
    const pods = await kubectl(["get", IN_NAMESPACE, "pods", "-l=app=web", live, "-o=name"]);
    deepStrictEqual(pods.trim().split("\n").length, 2);
  });
}

async function followClient(
  kubeconfig: string,
  requests: RequestLog,
  stop: AbortSignal,
): Promise<void> {
  const files = [`--kubeconfig=${kubeconfig}`, `--cache-dir=${kubeconfig}.cache`];
  while (!stop.aborted) {
    const child = new Deno.Command("kubectl", {
      args: [...files, "logs", IN_NAMESPACE, "deployment/client", "--follow", "--tail=500"],
      stdin: "null",
      stdout: "piped",
      stderr: "null",
      signal: AbortSignal.any([stop, AbortSignal.timeout(FOLLOW_MS)]),
    }).spawn();
    await requests.read(child.stdout);
    if ((await child.status).signal === null) await systemClock.sleep(2_000, stop);
  }
}
