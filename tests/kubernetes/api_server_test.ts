// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** The calls to Kubernetes against a real API server, where one is installed. */

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { Secret } from "../../lib/base/redact.ts";
import { readCheckJob } from "../../controllers/safety/evidence/check_job.ts";
import { startEtcd } from "../../lib/cosi/store/etcd/child.ts";
import { createKubernetesApi } from "../../adapters/kubernetes/api.ts";
import { createKubernetesCaller, type KubernetesCaller } from "../../adapters/kubernetes/caller.ts";
import { jobCalls } from "../../adapters/kubernetes/jobs.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { issueKubernetesAdminCertificate } from "../../talos/config/secrets/certificates.ts";
import { createCa } from "../../talos/config/secrets/pki.ts";
import { endChild } from "../support/child_process.ts";
import { startApiServer } from "../support/api_server.ts";
import { followsManyPods } from "./cached_pods.ts";
import { installChart } from "./helm_chart.ts";
import { taintsWaitingNodes } from "./rollout_taint.ts";
import { hasProgram } from "../support/lab_server.ts";
import { within } from "../support/server_process.ts";
import { type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import { listObjects, listPages, watchOnce } from "../../adapters/kubernetes/watch.ts";

const MISSING = [["etcd", "--version"], ["kube-apiserver", "--version"]]
  .filter(([name = "", ...args]) => !hasProgram(name, ...args)).map(([name]) => name);
const NOTE = MISSING.length === 0 ? "" : ` (skipped: ${MISSING.join(" and ")} not installed)`;

const DEADLINE_MS = 120_000;

/** Writes an object as a user of the cluster does. */
async function write(
  caller: KubernetesCaller,
  target: KubernetesTarget,
  method: "POST" | "PATCH",
  path: string,
  object: unknown,
): Promise<void> {
  const type = method === "POST" ? "application/json" : "application/merge-patch+json";
  const { status, text } = await caller.call(target, {
    method,
    target: path,
    headers: { "content-type": type },
    body: JSON.stringify(object),
  });
  if (status >= 300) throw new Error(`${method} ${path}: ${status} ${text}`);
}

/** Creates a node with two pods, one of which a PodDisruptionBudget protects. */
async function fill(caller: KubernetesCaller, target: KubernetesTarget): Promise<void> {
  const meta = (name: string, labels = {}) => ({ metadata: { name, labels } });
  await write(caller, target, "POST", "/api/v1/nodes", meta("one"));
  const pods = "/api/v1/namespaces/default/pods";
  const containers = [{ name: "a", image: "b" }];
  for (const name of ["free", "kept"]) {
    const spec = { nodeName: "one", containers };
    await write(caller, target, "POST", pods, { ...meta(name, { name }), spec });
    const status = { phase: "Running", conditions: [{ type: "Ready", status: "True" }] };
    await write(caller, target, "PATCH", `${pods}/${name}/status`, { status });
  }
  const budgets = "/apis/policy/v1/namespaces/default/poddisruptionbudgets";
  const spec = { minAvailable: 1, selector: { matchLabels: { name: "kept" } } };
  await write(caller, target, "POST", budgets, { ...meta("keep"), spec });
  // Write the status by hand, because no controller manager runs here.
  const counts = { disruptionsAllowed: 0, currentHealthy: 1, desiredHealthy: 1, expectedPods: 1 };
  const status = { observedGeneration: 1, ...counts };
  await write(caller, target, "PATCH", `${budgets}/keep/status`, { status });
}

async function readsOnlyMetadata(
  caller: KubernetesCaller,
  target: KubernetesTarget,
): Promise<void> {
  const path = "/api/v1/namespaces/default/secrets";
  const { version } = await listObjects(caller, target, `${path}?`);
  await write(caller, target, "POST", path, { metadata: { name: "db" }, stringData: { a: "b" } });
  const describe = ({ metadata, data }: Tree): unknown[] => [valueAt(metadata, "name"), data];
  const isMetadataOnly = true;
  deepStrictEqual(await listPages(caller, target, { path, isMetadataOnly, read: describe }, {}), [[
    "db",
    undefined,
  ]]);
  const options = { signal: AbortSignal.timeout(DEADLINE_MS), seconds: 60, isMetadataOnly };
  const events = watchOnce(caller, target, `${path}?`, version, options);
  const { done, value } = await events.next();
  await events.return("");
  deepStrictEqual(done || describe(value.object), ["db", undefined]);
}

/**
 * Runs a health check Job that fails. The test writes the status for the controller and kubelet.
 */
async function failsAJob(caller: KubernetesCaller, target: KubernetesTarget): Promise<void> {
  const container = "{name: a, image: b, resources: {limits: {cpu: 0.5}}}";
  const job = readCheckJob(
    `spec: {backoffLimit: 2, template: {spec: {containers: [${container}]}}}`,
  );
  ok(typeof job !== "string");
  const run = (mark: string) => jobCalls(caller).runJob(target, { ...job, name: "check", mark });
  const path = "/apis/batch/v1/namespaces/default/jobs/check";
  const read = () => caller.call(target, { method: "GET", target: path });
  for (const mark of ["earlier", "now", "now"]) {
    deepStrictEqual(await run(mark), { kind: "running" });
  }
  const { metadata, spec } = JSON.parse((await read()).text).spec.template;
  const pods = "/api/v1/namespaces/default/pods";
  await write(caller, target, "POST", pods, { metadata: { ...metadata, name: "check" }, spec });
  const containerStatuses = [{
    name: "a",
    state: { terminated: { exitCode: 1, message: "degraded\n" } },
  }];
  await write(caller, target, "PATCH", `${pods}/check/status`, { status: { containerStatuses } });
  const conditions = ["FailureTarget", "Failed"].map((type) => ({
    type,
    status: "True",
    message: "limit",
  }));
  await write(caller, target, "PATCH", `${path}/status`, {
    status: { startTime: new Date().toISOString(), conditions },
  });
  deepStrictEqual(await run("now"), { kind: "failed", reason: "limit", output: "degraded" });
  strictEqual((await read()).status, 404);

  await run("refused");
  const { uid } = JSON.parse((await read()).text).metadata;
  await write(caller, target, "POST", "/api/v1/namespaces/default/events", {
    metadata: { name: "refusal" },
    involvedObject: { kind: "Job", namespace: "default", name: "check", uid },
    reason: "FailedCreate",
    message: "violates PodSecurity",
  });
  await write(caller, target, "PATCH", `${path}/status`, {
    status: { startTime: new Date().toISOString(), conditions },
  });
  const reason = "limit: violates PodSecurity";
  deepStrictEqual(await run("refused"), { kind: "failed", reason, output: "" });
}

async function refusesMisspelledJobs(
  caller: KubernetesCaller,
  target: KubernetesTarget,
): Promise<void> {
  const { runJob, validateJob } = jobCalls(caller);
  const runOf = (container: object, spec = {}) => ({
    namespace: "default",
    name: "hook",
    mark: "a",
    object: {
      spec: {
        ...spec,
        template: { spec: { containers: [{ name: "a", image: "b", ...container }] } },
      },
    },
  });
  for (const call of [validateJob, runJob]) {
    await rejects(call(target, runOf({ comand: ["true"] })), {
      code: "invalidArgument",
      message: /unknown field "spec.template.spec.containers\[0\].comand"/,
    });
    await rejects(call(target, runOf({}, { activeDeadlineSeconds: "120" })), {
      code: "invalidArgument",
      message: /activeDeadlineSeconds/,
    });
  }
  await validateJob(target, runOf({ command: ["true"] }));
  const path = "/apis/batch/v1/namespaces/default/jobs/hook";
  strictEqual((await caller.call(target, { method: "GET", target: path })).status, 404);
}

Deno.test({
  name: `KubernetesApi works with a real API server${NOTE}`,
  ignore: MISSING.length > 0,
  fn: async (t) => {
    const directory = await Deno.makeTempDir();
    const etcd = await startEtcd({ dataDirectory: `${directory}/etcd` });
    const nowMs = Date.now();
    const authority = await createCa({ kind: "ecdsa-p256", nowMs, organization: "kubernetes" });
    const server = await startApiServer(directory, etcd.endpoint, authority);
    const caller = createKubernetesCaller({
      net: {
        dial: (hostname, port, { signal }) =>
          dialTcp({ hostname, port, ...(signal === undefined ? {} : { signal }) }),
      },
      clock: systemClock,
      issueClientCertificate: async ({ crt, key }, options) => {
        const issued = await issueKubernetesAdminCertificate({ crt, key: key.reveal() }, options);
        return { crt: issued.crt, key: new Secret(issued.key) };
      },
    });
    const api = createKubernetesApi(caller, systemClock);
    const target: KubernetesTarget = {
      cluster: "c",
      endpoints: [`127.0.0.1:${server.port}`],
      authority: { crt: authority.crt, key: new Secret(authority.key) },
    };
    try {
      await within(DEADLINE_MS, "it is ready", async () => (await api.health(target)).isReady);
      await fill(caller, target);
      await api.setUnschedulable(target, "one", true);
      const [node] = await api.listNodes(target);
      deepStrictEqual([node?.name, node?.isUnschedulable, node?.isReady], ["one", true, false]);
      const pods = await api.listPods(target, "one");
      deepStrictEqual(pods.map(({ name }) => name), ["free", "kept"]);
      const [free, kept] = await Promise.all(pods.map((pod) => api.evict(target, pod)));
      strictEqual(free?.kind, "evicted");
      deepStrictEqual(kept?.kind === "blocked" && kept.budget, "keep");
      for (const pod of pods) await api.evict(target, pod, { ignoresBudgets: true });
      deepStrictEqual((await api.listPods(target, "one")).map((pod) => pod.isTerminating), [
        true,
        true,
      ]);
      await t.step(
        "Secrets are listed and watched without their data",
        () => readsOnlyMetadata(caller, target),
      );
      strictEqual(await api.deleteNode(target, "one"), true);
      strictEqual(await api.deleteNode(target, "one"), false);
      await failsAJob(caller, target);
      await t.step("a misspelled Job is refused", () => refusesMisspelledJobs(caller, target));
      await t.step("a Node is tainted while it waits for its drain", async () => {
        for (const name of ["a", "b"]) {
          await write(caller, target, "POST", "/api/v1/nodes", { metadata: { name } });
        }
        await taintsWaitingNodes(api, target);
      });
      await t.step("many pods are listed once", () => followsManyPods(caller, target));
      await t.step({
        name: "the Helm chart installs (needs helm and kubectl)",
        ignore: !hasProgram("helm", "version") || !hasProgram("kubectl", "version", "--client"),
        fn: () => installChart(directory, server.port, authority),
      });

      server.child.kill("SIGSTOP");
      // The signal stops the threads one by one, so the server may still answer a request.
      await within(DEADLINE_MS, "it hangs", async () => !(await api.health(target)).isReady);
      match((await api.health(target)).reason, /does not answer/);
      server.child.kill("SIGCONT");
      await within(DEADLINE_MS, "it is ready", async () => (await api.health(target)).isReady);
    } finally {
      caller.close();
      await endChild(server.child, "SIGKILL");
      await etcd.close();
      await Deno.remove(directory, { recursive: true });
    }
  },
});
