// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The error of a component that a patch has broken is read from each kind of log that Talos serves.

import { deepStrictEqual, match } from "node:assert/strict";
import type { HealthGateFailureSpec } from "../../proto/gen/batuta/incident_pb.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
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
  [
    "kube-apiserver",
    "cluster: {apiServer: {extraArgs: {log-flush-frequency: oops}}}",
    /^invalid argument "oops" for "--log-flush-frequency" flag: time: invalid duration "oops"$/,
  ],
  ["cri", BAD_CONTAINERD, /^RunPodSandbox failed: .*for systemd cgroups/],
  [
    "etcd",
    "cluster: {etcd: {extraArgs: {heartbeat-interval: oops}}}",
    /^invalid value "oops" for flag -heartbeat-interval: parse error$/,
  ],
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
    let failure: HealthGateFailureSpec | undefined;
    await within(DEADLINE_MS, "the log is read", async () => {
      // A rollback ends the failure, and keeps a copy.
      const [rollback] = await listResources(site.server.state, ConfigRollback);
      const [current] = await listResources(site.server.state, HealthGateFailure);
      failure = [rollback?.spec.failure, current?.spec].find((each) => each?.errorLine);
      return failure !== undefined;
    });
    deepStrictEqual([failure?.component, failure?.patches[0]?.id], [component, "500-bad"]);
    match(failure?.errorLine ?? "", error);
    // The error of a probe takes the place of the log line.
    const shown = component === "cri"
      ? "for systemd cgroups"
      : `${component}: ${failure?.errorLine}`;
    await within(
      DEADLINE_MS,
      `explain shows "${shown}"`,
      async () => (await ctl(site.server, "explain", "cluster", "one"))[1].includes(shown),
    );
    await site.revert("500-bad");
    await site.settled(isHealthy);
  });
}
