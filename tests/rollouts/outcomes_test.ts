// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Patches under which Talos and the Node stay ready, although they do harm or have no effect.

import { deepStrictEqual } from "node:assert/strict";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../proto/gen/batuta/incident_pb.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { HealthGateFailure } from "../../resources/config/health_gate_failure.ts";
import { listResources, RECENT_TALOS_VERSION, within } from "../support/server_process.ts";
import { DEADLINE_MS, has, startEmptyCluster } from "./empty_cluster.ts";

const CASES = [
  [
    "workers",
    "evictionHard",
    "machine: {kubelet: {extraConfig: {evictionHard: {nodefs.available: 99%}}}}",
    /DiskPressure/,
  ],
  [
    "control-planes",
    "tls-min-version",
    "cluster: {apiServer: {extraArgs: {tls-min-version: VersionTLS12}}}",
    /: extra arg "tls-min-version" is not allowed$/,
  ],
  [
    "workers",
    "serverTLSBootstrap",
    "machine: {kubelet: {extraConfig: {serverTLSBootstrap: true}}}",
    /exec in a pod [^%]* tls: internal error|kubelet-csr/,
  ],
] as const;

Deno.test("a patch with a bad outcome fails on one machine, which is rolled back", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup, RECENT_TALOS_VERSION);
  const all = [
    await site.add("control-planes"),
    await site.add("workers"),
    await site.add("workers"),
  ];
  await site.settled(() => all.every((machine) => machine.view().isReady));
  const failures = () => listResources(site.server.state, HealthGateFailure);
  for (const [set, key, patch, error] of CASES) {
    await t.step(key, async () => {
      const reached = new Set<string>();
      for (const each of all) each.onChange(() => void (has(key)(each) && reached.add(each.uuid)));
      await site.patch("500-bad", patch, set);
      await site.rolledBack(set, error);
      const found = await listResources(site.server.state, ConfigRollback);
      // The exec probe fails too, and either may be recorded first.
      const isProbed = key === "serverTLSBootstrap" &&
        found[0]?.spec.failure?.evidence === Evidence.PROBE;
      const evidence = isProbed ? Evidence.PROBE : Evidence.OUTCOME;
      deepStrictEqual(
        found.map(({ metadata, spec }) => [metadata.id, spec.failure?.evidence]),
        [...reached].map((uuid) => [uuid, evidence]),
      );
      deepStrictEqual([reached.size, all.filter(has(key))], [1, []]);
      await site.revert("500-bad");
      await site.settled(() => !all.some(has(key)));
      await within(
        DEADLINE_MS,
        "the failure has ended",
        async () => (await failures()).length === 0,
      );
    });
  }
});
