// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A patch that breaks a component is reported with that component's error, and can be reverted.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { instantMs } from "../../lib/cosi/resource.ts";
import { findResource, replaceResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { AutoRevertStatus, HealthGateFailure } from "../../resources/config/health_gate_failure.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { ctl, listResources, within } from "../support/server_process.ts";
import { DEADLINE_MS, has, servesApi, startEmptyCluster } from "./empty_cluster.ts";

const BAD_KUBELET = "machine: {kubelet: {extraArgs: {max-podz: '200'}}}\n";
/** Without the option `bind`, the type must be a file system. */
const BAD_MOUNT = "machine: {kubelet: {extraMounts: " +
  "[{type: none, source: /var/lib/a, destination: /var/lib/a, options: [rw]}]}}\n";
const BAD_CONTAINERD = "machine: {files: [{op: create, content: 'SystemdCgroup = true', " +
  "path: /etc/cri/conf.d/20-customization.part}]}\n";

Deno.test("a bad patch is reported with its error", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup);
  const { server, server: { state } } = site;
  const plane = await site.add("control-planes");
  const all = [plane, await site.add("workers"), await site.add("workers")];
  const healed = (text: string) =>
    site.settled(() =>
      servesApi(plane) && all.every((machine) => machine.view().isReady && !has(text)(machine))
    );
  /** The report on a machine's present configuration. A new configuration withdraws the old report. */
  const findReport = async () => {
    const [failure, another] = await listResources(state, HealthGateFailure);
    strictEqual(another, undefined);
    if (failure === undefined) return undefined;
    const machine = failure.metadata.id;
    const status = (await findResource(state, ClusterMachineConfigStatus, machine))?.spec;
    const isCurrent = status?.applyingSha256 === "" &&
      status.clusterMachineConfigSha256 === failure.spec.configSha256;
    const wait = (await listResources(state, ControllerWait)).find(({ spec }) =>
      spec.code === "HealthGateFailed"
    );
    return isCurrent && wait
      ? { ...failure.spec, machine, sinceMs: instantMs(wait.spec.since) }
      : undefined;
  };
  const reported = async () => {
    let report: Awaited<ReturnType<typeof findReport>>;
    await within(DEADLINE_MS, "a machine fails", async () => {
      report = await findReport();
      return report !== undefined;
    });
    ok(report);
    return report;
  };
  /** Pauses as soon as a machine has the patch, because a rollback would heal it. */
  const breakAndPause = async (text: string, ...patch: Parameters<typeof site.patch>) => {
    await site.patch(...patch);
    await within(DEADLINE_MS, "a machine has the patch", () => all.some(has(text)));
    await site.setPaused(true);
  };
  await healed("max-podz");

  await t.step(
    "explain has the kubelet's error, and a revert that changes one machine",
    async () => {
      await site.patch("600-unrelated", "machine: {nodeLabels: {unrelated: x}}\n", "workers");
      await site.settled(() => all.slice(1).every(has("unrelated")));
      await breakAndPause("max-podz", "500-pods", BAD_KUBELET, "workers");
      const { sinceMs, machine, patches } = await reported();
      await server.end("SIGKILL");
      await server.start();
      strictEqual((await reported()).sinceMs, sinceMs);
      const [, text] = await ctl(server, "explain", "cluster", "one");
      match(text, /^Action required: kubelet keeps exiting after .*\(config patch "500-pods"\)$/m);
      match(text, /Log: +kubelet: failed to parse kubelet flag: unknown flag: --max-podz$/m);
      doesNotMatch(text, /MachineNotReady/);
      const change = String(patches[0]?.firstChange);
      match(text, /Remedy 1: +Undo .*"500-pods"\.\n +batuta ctl rollout undo one\//);
      doesNotMatch(text, /Undo .*600-unrelated/);
      const [code, plan] = await ctl(server, "rollout", "undo", `change/${change}`, "--yes");
      strictEqual(code, 0, plan);
      const [broken, spared] = [true, false].map((isBroken) =>
        all.slice(1).find(({ uuid }) => (uuid === machine) === isBroken)?.view().hostname ?? ""
      );
      match(plan, new RegExp(broken ?? ""));
      doesNotMatch(plan, new RegExp(spared ?? ""));
      await site.setPaused(false);
      await healed("max-podz");
      deepStrictEqual(await listResources(state, HealthGateFailure), []);
    },
  );

  const cases = [
    ["kube-apiserver", "cluster: {apiServer: {extraArgs: {oops: x}}}", /^unknown flag: --oops$/],
    ["kube-scheduler", "cluster: {scheduler: {extraArgs: {oops: x}}}", /^unknown flag: --oops$/],
    ["etcd", "cluster: {etcd: {extraArgs: {oops: x}}}", /^flag provided but not defined: -oops$/],
    ["kubelet", BAD_MOUNT, /^failed to create task: .* at "\/var\/lib\/a": .* no such device$/],
    ["cri", BAD_CONTAINERD, /^RunPodSandbox failed: .*for systemd cgroups/],
  ] as const;
  for (const [component, patch, error] of cases) {
    await t.step(`the log of ${component} is read`, async () => {
      const [text, set] = component === "cri"
        ? ["SystemdCgroup", undefined] as const
        : [component === "kubelet" ? "/var/lib/a" : "oops", "control-planes"] as const;
      await breakAndPause(text, "500-bad", patch, set);
      const failure = await reported();
      deepStrictEqual([failure.component, failure.patches[0]?.id], [component, "500-bad"]);
      match(failure.errorLine, error);
      await site.revert("500-bad");
      await site.setPaused(false);
      await healed(text);
    });
  }

  await t.step("a cluster that asks for it gets its previous patch back", async () => {
    const good = "machine: {kubelet: {extraArgs: {max-pods: '200'}}}\n";
    await site.patch("500-pods", good, "workers");
    await site.settled(() => all.slice(1).every(has("max-pods")));
    const cluster = await findResource(state, Cluster, "one");
    ok(cluster);
    const annotations = { ...cluster.metadata.annotations, [SETTINGS.autoRevertMs.key]: "0s" };
    await replaceResource(state, Cluster, cluster, { spec: cluster.spec, annotations });
    await site.patch("500-pods", BAD_KUBELET, "workers");
    await within(
      DEADLINE_MS,
      "the patch is reverted",
      async () => (await findResource(state, ConfigPatch, "500-pods"))?.spec.data === good,
    );
    await healed("max-podz");
    const reverts = (await findResource(state, AutoRevertStatus, "one"))?.spec.reverts;
    deepStrictEqual(reverts?.map(({ state, reason }) => [state, reason]), [[1, ""]]);
    match((await ctl(server, "history"))[1], /server .*updated .*500-pods/);
  });
});
