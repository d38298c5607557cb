// SPDX-License-Identifier: AGPL-3.0-or-later

/** An application under constant requests, which shows what an operation costs its users. @module */

import manifests from "./application.yaml" with { type: "text" };
import { deepStrictEqual, ok } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { TextLineStream } from "../support/line_stream.ts";
import type { Clients } from "./clients.ts";

const NAMESPACE = "--namespace=acceptance";

/** With one replica out of reach, this many successes in a row have a chance of 1 in 1,024. */
const WHOLE_AFTER = 10;

/** The log is opened again after this time, because the stream of a lost node stays silent. */
const FOLLOW_MS = 30_000;

const REQUESTS_PER_SECOND = 2;

/** A shorter silence of the client may be a move to another node, or a late log. */
const SILENT_SECONDS = 10;

/** The requests of one period. */
export interface RequestCounts {
  readonly requests: number;
  readonly failed: number;
  /** For how long the client itself has sent nothing, in seconds. */
  readonly silentSeconds?: number;
}

/** The observer of the application's client. */
export interface Application extends AsyncDisposable {
  /** Waits until both replicas are ready, and new requests succeed. */
  untilWhole(): Promise<void>;
  /**
   * Replaces both replicas. Stale routing, as of a kube-proxy with an old CA, serves only the old
   * pods.
   */
  redeploy(): Promise<void>;
  /** The requests since the last call. */
  collect(): RequestCounts;
}

/** For a report. */
export function describeRequests({ requests, failed, silentSeconds = 0 }: RequestCounts): string {
  return `${failed} of ${requests} requests failed` +
    (silentSeconds >= SILENT_SECONDS ? `, and the client was down for ${silentSeconds} s` : "");
}

/** Deploys the application with the kubelet image of a Kubernetes version, and waits for it. */
export async function startApplication(
  clients: Clients,
  { kubernetes, nodes }: { readonly kubernetes: string; readonly nodes: number },
): Promise<Application> {
  const budget = {
    apiVersion: "policy/v1",
    kind: "PodDisruptionBudget",
    metadata: { name: "web" },
    spec: { minAvailable: nodes > 1 ? 1 : 0, selector: { matchLabels: { app: "web" } } },
  };
  await clients.kubectl(
    ["apply", NAMESPACE, "--server-side", "--validate=false", "-f", "-"],
    manifests.replaceAll("IMAGE", imageOf(kubernetes)) +
      `---\n${JSON.stringify(budget)}`,
  );
  await using cleanup = new AsyncDisposableStack();
  const application = cleanup.use(observe(clients));
  await application.untilWhole();
  application.collect();
  cleanup.move();
  return application;
}

/**
 * The Deployment "caller", whose pod runs on a worker and is ready once the application has answered
 * it. It calls the Service's address, because both DNS pods may be on a machine that is off.
 */
export function callerManifest(kubernetes: string): string {
  const script = `while (1) {
    my $web = IO::Socket::IP->new(PeerAddr => "$ENV{WEB_SERVICE_HOST}:80", Timeout => 2);
    last if $web and length(readline $web) == 4096;
    sleep 1;
  }
  my $server = IO::Socket::IP->new(LocalPort => 8080, Listen => 64) or die $@;
  $server->accept while 1;`;
  const labels = { app: "caller" };
  const container = {
    name: "caller",
    image: imageOf(kubernetes),
    command: ["perl", "-MIO::Socket::IP", "-e", script],
    readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 2, timeoutSeconds: 5 },
  };
  const spec = { terminationGracePeriodSeconds: 1, containers: [container] };
  return JSON.stringify({
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: "caller" },
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  });
}

function imageOf(kubernetes: string): string {
  return `ghcr.io/siderolabs/kubelet:v${kubernetes}`;
}

/** Each client process logs running totals, so a gap in its log loses no request. */
function observe({ kubectl, kubeconfig, eventually }: Clients): Application {
  const runs = new Map<number, RequestCounts>();
  const totals = { requests: 0, failed: 0 };
  let [collected, inARow] = [{ ...totals, atMs: performance.now() }, 0];
  const stop = new AbortController();
  const following = followClient(kubeconfig, stop.signal, (line) => {
    if (!/^requests( \d+){4}$/.test(line)) return;
    const [, run = 0, requests = 0, failed = 0, successes = 0] = line.split(" ").map(Number);
    totals.requests += requests - (runs.get(run)?.requests ?? 0);
    totals.failed += failed - (runs.get(run)?.failed ?? 0);
    runs.set(run, { requests, failed });
    inARow = successes;
  });
  return {
    untilWhole() {
      const enough = totals.requests + WHOLE_AFTER;
      return eventually("the application is whole", async () => {
        ok(totals.requests >= enough, "its client reports no requests");
        ok(inARow >= WHOLE_AFTER, "requests fail");
        const ready = "--output=jsonpath={.status.readyReplicas} ready";
        deepStrictEqual(await kubectl(["get", NAMESPACE, "deployment/web", ready]), "2 ready");
      });
    },
    async redeploy() {
      await kubectl(["rollout", "restart", NAMESPACE, "deployment/web"]);
      await eventually("only new replicas exist", async () => {
        await kubectl(["rollout", "status", NAMESPACE, "deployment/web", "--timeout=30s"]);
        // A pod that a kubelet has rejected or evicted stays until it is garbage collected.
        const live = "--field-selector=status.phase!=Failed,status.phase!=Succeeded";
        const pods = await kubectl(["get", NAMESPACE, "pods", "-l=app=web", live, "-o=name"]);
        deepStrictEqual(pods.trim().split("\n").length, 2);
      });
    },
    collect() {
      const before = collected;
      collected = { ...totals, atMs: performance.now() };
      const requests = totals.requests - before.requests;
      const seconds = (collected.atMs - before.atMs) / 1000;
      const silentSeconds = Math.round(seconds - requests / REQUESTS_PER_SECOND);
      return { requests, failed: totals.failed - before.failed, silentSeconds };
    },
    [Symbol.asyncDispose]: () => (stop.abort(), following),
  };
}

async function followClient(
  kubeconfig: string,
  stop: AbortSignal,
  take: (line: string) => void,
): Promise<void> {
  const files = [`--kubeconfig=${kubeconfig}`, `--cache-dir=${kubeconfig}.cache`];
  while (!stop.aborted) {
    const child = new Deno.Command("kubectl", {
      args: [...files, "logs", NAMESPACE, "deployment/client", "--follow", "--tail=1"],
      stdin: "null",
      stdout: "piped",
      stderr: "null",
      signal: AbortSignal.any([stop, AbortSignal.timeout(FOLLOW_MS)]),
    }).spawn();
    const text = child.stdout.pipeThrough(new TextDecoderStream());
    for await (const line of text.pipeThrough(new TextLineStream())) take(line);
    if ((await child.status).signal === null) await systemClock.sleep(2_000, stop);
  }
}
