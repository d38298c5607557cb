// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Patches that break nothing at once reach one machine of the whole cluster, and their revert heals it.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { putResource } from "../../lib/cosi/typed.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { ClusterCanaries, ConfigVerification } from "../../resources/config/config_verification.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { approveRisk } from "../support/approve_risk.ts";
import { ctl, listResources, RECENT_TALOS_VERSION, within } from "../support/server_process.ts";
import { DEADLINE_MS, has, servesApi, startEmptyCluster } from "./empty_cluster.ts";

/** Nothing answers at this address in the lab. */
const DEAD = "203.0.113.200";

const document = (fields: string) => `{apiVersion: v1alpha1, kind: ${fields}}\n`;

const BAD_PATCHES = [
  [
    'CRICustomizationConfig, name: cgroups, content: "SystemdCgroup = true"',
    /^probe "container": .*for systemd cgroups, got "\/k8s.io\/\.{3}" instead$/,
  ],
  [
    `RegistryMirrorConfig, name: registry.k8s.io, endpoints: [{url: "http://${DEAD}"}], skipFallback: true`,
    /^probe "pull": cannot pull registry.k8s.io\/pause: .*dial tcp/,
  ],
  [`TimeSyncConfig, ntp: {servers: [${DEAD}]}`, /^probe "time": no time server answers/],
  [
    "NetworkRuleConfig, name: kubelet, portSelector: {protocol: tcp, ports: [10250]}, ingress: [{subnet: 203.0.113.1/32}]",
    /^probe "connect": port \d+: .*i\/o timeout/,
  ],
  [
    'SysctlConfig, params: {net.ipv4.ip_forward: "0"}',
    /^probe "network": a running pod cannot reach/,
  ],
] as const;

Deno.test("a change that takes effect later is tested on one machine of the cluster", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup, RECENT_TALOS_VERSION);
  const { state } = site.server;
  const maintain = (skippedProbes: string[]) =>
    putResource(state, ClusterMaintenance, {
      id: "one",
      spec: { controlPlaneWatch: "0s", networkTrial: "5s", skippedProbes },
    });
  await maintain([]);
  const all = [
    await site.add("control-planes"),
    await site.add("workers"),
    await site.add("workers"),
  ];
  const [plane] = all;
  const isHealthy = (machine: EmulatedMachine) =>
    machine.view().isReady && (machine !== plane || servesApi(machine));
  const settled = async (holds: (machine: EmulatedMachine) => boolean) => {
    await site.settled(() => all.every((machine) => isHealthy(machine) && holds(machine)));
    await within(DEADLINE_MS, "nothing is left to verify", async () => {
      const left = [ConfigVerification, ClusterCanaries].map((type) => state.list(type));
      return (await Promise.all(left)).every((list) => list.length === 0);
    });
  };
  await settled(() => true);

  /** Applies a patch until it fails, reverts it, and returns the failure and who got the patch. */
  const tryPatch = async (
    fields: string,
    text: string,
    findFailure: () => Promise<string | undefined>,
  ) => {
    const reached = new Set<EmulatedMachine>();
    const stops = all.map((each) =>
      each.onChange(() => void (has(text)(each) && reached.add(each)))
    );
    // The risk check knows the kubelet's port. Closing it is harmless on the only control plane.
    const isFirewall = text === "NetworkRuleConfig";
    await site.patch("500-bad", document(fields), isFirewall ? "workers" : undefined);
    if (isFirewall) await approveRisk(site.server);
    let failure = "";
    await within(DEADLINE_MS, `${text} fails`, async () => !!(failure = await findFailure() ?? ""));
    await site.revert("500-bad");
    await settled((machine) => !has(text)(machine));
    stops.forEach((stop) => stop());
    return { failure, reached: reached.size };
  };
  const failedProbe = async () =>
    (await listResources(state, ConfigVerification)).map(({ spec }) => spec.reason)
      .find((reason) => reason.startsWith("probe"));

  for (const [fields, expected] of BAD_PATCHES) {
    const [kind = ""] = fields.split(",");
    await t.step(kind, async () => {
      // Every machine has a TimeSyncConfig of its own.
      const text = fields.includes(DEAD) ? DEAD : kind;
      const { failure, reached } = await tryPatch(fields, text, failedProbe);
      match(failure, expected);
      strictEqual(reached, 1);
    });
  }

  await t.step("try mode rolls a dead nameserver back", async () => {
    const { failure, reached } = await tryPatch(
      `ResolverConfig, nameservers: [{address: ${DEAD}}]`,
      DEAD,
      async () =>
        (await listResources(state, ClusterMachineConfigStatus))
          .map(({ spec }) => spec.lastConfigError).find(Boolean),
    );
    match(failure, /could not resolve host names/);
    strictEqual(reached, 1);
  });

  await t.step("a failed probe can be skipped", async () => {
    await site.patch("500-time", document(BAD_PATCHES[2][0]));
    await site.rolledBack("workers", /time/);
    await maintain(["time"]);
    strictEqual((await ctl(site.server, "rollout", "resume", "one/config"))[0], 0);
    await settled(has(DEAD));
    await maintain([]);
    await site.revert("500-time");
    await settled((machine) => !has(DEAD)(machine));
  });

  await t.step("one worker is rebooted for a change that only a boot shows", async () => {
    const boots = all.map(({ bootId }) => bootId);
    await site.patch(
      "500-module",
      document("KernelModuleConfig, name: nbd, parameters: [max_part=8]"),
    );
    await settled(has("max_part"));
    const rebooted = all.filter(({ bootId }) => !boots.includes(bootId));
    deepStrictEqual(rebooted.map((machine) => machine.view().isControlPlane), [false]);
  });

  strictEqual([...site.world.clusters().values()][0]?.pods.bare.size, 0);
});
