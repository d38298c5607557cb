// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Patches that break a component reach one machine only, and their revert reaches that machine.
// The stabilization period is 0s throughout: evidence has to stop the rollout, not a timer.

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { findResource } from "../../lib/cosi/typed.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_NOT_READY_REASON } from "../../resources/labels.ts";
import { within } from "../support/server_process.ts";
import { DEADLINE_MS, has, servesApi, startEmptyCluster } from "./empty_cluster.ts";

const MISTAKE = "no-such-value";
const BAD_API_SERVER = `cluster: {apiServer: {extraArgs: {log-flush-frequency: ${MISTAKE}}}}\n`;
const BAD_KUBELET = `machine: {kubelet: {extraArgs: {log-flush-frequency: ${MISTAKE}}}}\n`;
const NEEDS_REBOOT = "machine: {env: {REBOOT: please}}\n";
const NO_DISCOVERY = "cluster: {discovery: {enabled: false}}\n";

function isHealthy(machine: EmulatedMachine): boolean {
  const { stage, isReady, isControlPlane } = machine.view();
  return stage === "running" && isReady && (!isControlPlane || servesApi(machine)) &&
    !has(MISTAKE)(machine);
}

/** Records every machine that ever runs the bad flag. */
function watchSpread(machines: readonly EmulatedMachine[]) {
  const reached = new Set<string>();
  const stops = machines.map((machine) =>
    machine.onChange(() => void (has(MISTAKE)(machine) && reached.add(machine.uuid)))
  );
  return { reached, [Symbol.dispose]: () => stops.forEach((stop) => stop()) };
}

Deno.test("a bad patch stops at one machine of each set, with discovery off", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup);
  await site.patch("100-no-discovery", NO_DISCOVERY);
  const planes: EmulatedMachine[] = [];
  const workers: EmulatedMachine[] = [];
  for (let count = 0; count < 3; count++) planes.push(await site.add("control-planes"));
  for (let count = 0; count < 2; count++) workers.push(await site.add("workers"));
  const all = [...planes, ...workers];
  await site.settled(() => all.every(isHealthy));

  await t.step("misspelt flags, an unrelated patch, a killed server, and the revert", async () => {
    using ofPlanes = watchSpread(planes);
    using ofWorkers = watchSpread(workers);
    await site.patch("500-api-server", BAD_API_SERVER, "control-planes");
    await site.patch("500-kubelet", BAD_KUBELET, "workers");
    await site.rolledBack("control-planes", /kube-apiserver/);
    await site.rolledBack("workers", /kubelet/);
    await site.server.end("SIGKILL");
    await site.server.start();
    await site.patch("600-unrelated", "machine: {nodeLabels: {unrelated: x}}\n");
    await within(DEADLINE_MS, "all have the unrelated patch", () => all.every(has("unrelated")));
    await site.revert("500-api-server");
    await site.revert("500-kubelet");
    await site.settled(() => all.every(isHealthy) && all.every(has("unrelated")));
    deepStrictEqual([ofPlanes.reached.size, ofWorkers.reached.size], [1, 1]);
  });

  await t.step("an audit policy that Talos accepts but cannot render", async () => {
    using spread = watchSpread(planes);
    const policy =
      `cluster: {apiServer: {auditPolicy: {apiVersion: audit.k8s.io/v1, kind: Policy, metadata: {${MISTAKE}: x}}}}\n`;
    await site.patch("500-audit", policy, "control-planes");
    await within(DEADLINE_MS, "a control plane has the policy", () => planes.some(has(MISTAKE)));
    await site.setPaused(true);
    await site.stopped("control-planes", /Talos cannot render the audit policy/);
    strictEqual(planes.filter(servesApi).length, 3);
    const broken = planes.find(has(MISTAKE));
    broken?.reboot();
    await within(DEADLINE_MS, "a control plane without an API server is not ready", async () => {
      const status = await findResource(
        site.server.state,
        ClusterMachineStatus,
        broken?.uuid ?? "",
      );
      const reason = status?.metadata.annotations[ANNOTATION_NOT_READY_REASON] ?? "";
      return status?.spec.ready === false && reason.startsWith("kube-apiserver is not ready");
    });
    await site.revert("500-audit");
    await site.setPaused(false);
    await site.settled(() => all.every(isHealthy));
    strictEqual(spread.reached.size, 1);
  });

  await t.step("a misspelt API server flag in a patch that needs a reboot", async () => {
    using spread = watchSpread(planes);
    const boots = planes.map(({ bootId }) => bootId);
    await site.patch("500-reboot", NEEDS_REBOOT + BAD_API_SERVER, "control-planes");
    await site.rolledBack("control-planes", /kube-apiserver/);
    await site.revert("500-reboot");
    await site.settled(() => all.every(isHealthy));
    strictEqual(spread.reached.size, 1);
    strictEqual(planes.filter(({ bootId }) => !boots.includes(bootId)).length, 1);
  });
});
