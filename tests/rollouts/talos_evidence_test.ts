// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Each call of the Talos API that can fail a patch does so: probes, try mode, diagnostics and the controller log.

import { deepStrictEqual, ok } from "node:assert/strict";
import { putResource } from "../../lib/cosi/typed.ts";
import { HealthGateFailure } from "../../resources/config/health_gate_failure.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { listResources, RECENT_TALOS_VERSION, within } from "../support/server_process.ts";
import { CLUSTER, DEADLINE_MS, servesApi, startEmptyCluster } from "./empty_cluster.ts";

/** Nothing answers at this address in the lab. */
const DEAD = "203.0.113.200";

const document = (fields: string) => `{apiVersion: v1alpha1, kind: ${fields}}\n`;

const CASES = [
  [
    "workers",
    document(
      `RegistryMirrorConfig, name: registry.k8s.io, endpoints: [{url: "http://${DEAD}"}], skipFallback: true`,
    ),
    /the pull probe fails: cannot pull registry.k8s.io\/pause: .*dial tcp/,
  ],
  [
    "workers",
    document(`TimeSyncConfig, ntp: {servers: [${DEAD}]}`),
    /the time probe fails: no time server answers/,
  ],
  [
    "workers",
    document(`ResolverConfig, nameservers: [{address: ${DEAD}}]`),
    /could not resolve host names/,
  ],
  ["workers", document("LinkConfig, name: eth0, up: false"), /try mode failed/],
  [
    "workers",
    "machine: {kubelet: {extraConfig: {serverTLSBootstrap: true}}}",
    /exec in a pod [^%]* tls: internal error|kubelet-csr/,
  ],
  [
    "control-planes",
    "cluster: {apiServer: {extraArgs: {tls-min-version: VersionTLS12}}}",
    /: extra arg "tls-min-version" is not allowed$/,
  ],
] as const;

Deno.test("a patch is rolled back on the evidence of the Talos API", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup, RECENT_TALOS_VERSION);
  const { state } = site.server;
  await putResource(state, ClusterMaintenance, {
    id: CLUSTER,
    spec: { controlPlaneWatch: "0s", networkTrial: "5s" },
  });
  const plane = await site.add("control-planes");
  const all = [plane, await site.add("workers")];
  const isHealthy = () => servesApi(plane) && all.every((each) => each.view().isReady);
  const look = () => all.map(({ config, disk, bootId }) => [config, disk.config, bootId]);
  await site.settled(isHealthy);
  for (const [set, patch, cause] of CASES) {
    ok(
      await t.step(cause.source, async () => {
        const before = look();
        await site.patch("500-bad", patch, set);
        await site.rolledBack(set, cause);
        deepStrictEqual(look(), before);
        await site.revert("500-bad");
        await site.settled(isHealthy);
        await within(
          DEADLINE_MS,
          "the failure has ended",
          async () => (await listResources(state, HealthGateFailure)).length === 0,
        );
      }),
    );
  }
});
