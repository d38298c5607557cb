// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Patches under which Talos and the Node stay ready, although they do harm or have no effect.

import { deepStrictEqual, match } from "node:assert/strict";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../proto/gen/batuta/incident_pb.ts";
import { errorOf, HealthGateFailure } from "../../resources/config/health_gate_failure.ts";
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

Deno.test("a patch with a bad outcome fails on one machine, which passes after the revert", async (t) => {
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
      await site.patch("500-bad", patch, set);
      await within(
        DEADLINE_MS,
        "the failure is recorded",
        async () => (await failures()).length > 0,
      );
      const found = await failures();
      // The exec probe fails too, and either may be recorded first.
      const isProbed = key === "serverTLSBootstrap" && found[0]?.spec.evidence === Evidence.PROBE;
      const evidence = isProbed ? Evidence.PROBE : Evidence.OUTCOME;
      deepStrictEqual(
        found.map(({ metadata, spec }) => [metadata.id, spec.evidence]),
        all.filter(has(key)).map(({ uuid }) => [uuid, evidence]),
      );
      match(found.map(({ spec }) => `${spec.summary}: ${errorOf(spec)}`).join(), error);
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
