// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The error of a component that a patch has broken is read from each kind of log that Talos serves.

import { deepStrictEqual, match } from "node:assert/strict";
import { HealthGateFailure } from "../../resources/config/health_gate_failure.ts";
import { ctl, listResources, within } from "../support/server_process.ts";
import { DEADLINE_MS, has, servesApi, startEmptyCluster } from "./empty_cluster.ts";

/** Without the option `bind`, the type must be a file system. */
const BAD_MOUNT = "machine: {kubelet: {extraMounts: " +
  "[{type: none, source: /var/lib/oops, destination: /var/lib/oops, options: [rw]}]}}\n";
const BAD_CONTAINERD = "machine: {files: [{op: create, content: 'SystemdCgroup = true # oops', " +
  "path: /etc/cri/conf.d/20-customization.part}]}\n";

const CASES = [
  ["kubelet", BAD_MOUNT, /^failed to create task: .* at "\/var\/lib\/oops": .* no such device$/],
  ["kube-apiserver", "cluster: {apiServer: {extraArgs: {oops: x}}}", /^unknown flag: --oops$/],
  ["cri", BAD_CONTAINERD, /^RunPodSandbox failed: .*for systemd cgroups/],
  ["etcd", "cluster: {etcd: {extraArgs: {oops: x}}}", /^flag provided but not defined: -oops$/],
] as const;

for (const [component, patch, error] of CASES) {
  Deno.test(`the log of ${component} is read, and explain shows its error`, async () => {
    await using cleanup = new AsyncDisposableStack();
    const site = await startEmptyCluster(cleanup);
    const plane = await site.add("control-planes");
    // Without an API server, no probe could report the container runtime before the gate's timeout.
    const set = component === "cri" ? "workers" : "control-planes";
    const machine = set === "workers" ? await site.add(set) : plane;
    const isHealthy = () => servesApi(plane) && machine.view().isReady && !has("oops")(machine);
    await site.settled(isHealthy);
    await site.patch("500-bad", patch, set);
    await within(DEADLINE_MS, "the machine has the patch", () => has("oops")(machine));
    // A rollback would heal the machine.
    await site.setPaused(true);
    const readFailure = async () =>
      (await listResources(site.server.state, HealthGateFailure))[0]?.spec;
    await within(DEADLINE_MS, "it fails", async () => Boolean((await readFailure())?.errorLine));
    const failure = await readFailure();
    deepStrictEqual([failure?.component, failure?.patches[0]?.id], [component, "500-bad"]);
    match(failure?.errorLine ?? "", error);
    const [, text] = await ctl(site.server, "explain", "cluster", "one");
    // The error of a probe takes the place of the log line.
    if (component === "cri") match(text, /the container probe fails .*for systemd cgroups/);
    else match(/Log: +\S+: (.*)$/m.exec(text)?.[1] ?? text, error);
    await site.revert("500-bad");
    await site.setPaused(false);
    await site.settled(isHealthy);
  });
}
