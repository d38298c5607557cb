// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Upgrades of Talos by a real server on emulated machines.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { META_UPGRADE } from "../../lab/boot/status.ts";
import type { ClusterWorld } from "../../lab/world.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { KubernetesHealthCheck } from "../../resources/kubernetes/health_check.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import {
  ExtensionsConfiguration,
  MachineExtensionsStatus,
} from "../../resources/talos/extensions.ts";
import { KernelArgs, KernelArgsStatus } from "../../resources/talos/kernel_args.ts";
import { CLUSTER, DEADLINE_MS, isReady } from "../support/emulated_cluster.ts";
import { createResource, ctl, JOIN_TOKEN, within } from "../support/server_process.ts";
import {
  bringUp,
  setVersion,
  type Site,
  startUpgradeSite,
  untilStatus,
} from "../support/talos_site.ts";
import { unprotect } from "../support/unprotect.ts";

const IN_CLUSTER = { [LABEL_CLUSTER]: CLUSTER };
const JOB =
  "kind: Job\nspec: {backoffLimit: 1, template: {spec: {containers: [{name: a, image: a}]}}}";

function versionsOf({ machines }: Site): string[] {
  return machines.map((machine) => machine.view().version);
}

Deno.test(
  "a cluster is upgraded in order, after its health check, across a server kill",
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const site = await startUpgradeSite(cleanup, 4);
    const { server, state, machines } = site;
    const { etcd, nodes, pods } = await bringUp(site, 3);
    const leader = machines.find(({ disk: { etcdMemberId: id } }) =>
      id !== undefined && etcd.status(id).leader === id
    );
    const configs = machines.map(({ config }) => config);
    const closed = machines[1]?.view().hostname ?? "";
    nodes.edit(closed, { unschedulable: true });
    const order = new Set<EmulatedMachine>();
    let mostAway = 0;
    for (const machine of machines) {
      machine.quirks.keepsFallback = true;
      cleanup.defer(machine.onChange(() => {
        const away = machines.filter((each) => each.view().stage !== "running");
        mostAway = Math.max(mostAway, away.length);
        for (const each of away) order.add(each);
      }));
    }
    pods.deploy({ namespace: "cni", name: "operator", replicas: 1, toleratesCordon: true });
    pods.jobs.failure = "ceph is degraded";
    await createResource(state, KubernetesHealthCheck, "ceph", {
      job: JOB,
      interval: { seconds: 5n },
    }, IN_CLUSTER);
    await setVersion(site, "1.13.9");
    await untilStatus(site, /^Upgrading 1.12.11: health check "ceph" fails: ceph is degraded/);
    strictEqual(order.size, 0);
    strictEqual(await isReady(state), false);
    pods.jobs.failure = undefined;
    await within(DEADLINE_MS, "a machine leaves", () => order.size > 0);
    await server.end("SIGKILL");
    await server.start();
    await untilStatus(site, /^Done 1.13.9/);
    strictEqual(mostAway, 1);
    deepStrictEqual([...order].slice(2).map(({ uuid }) => uuid), [leader?.uuid, machines[3]?.uuid]);
    ok(pods.jobs.passed >= machines.length);
    for (const [index, { installation, meta, config }] of machines.entries()) {
      deepStrictEqual(
        [installation?.version, installation?.other?.version, meta.has(META_UPGRADE)],
        [
          "v1.13.9",
          "v1.12.11",
          false,
        ],
      );
      ok(config === configs[index], "the configuration is as before");
    }
    deepStrictEqual(
      nodes.list().filter((node) => node.unschedulable).map(({ spec }) => spec.name),
      [
        closed,
      ],
    );
    await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
  },
);

interface Pair extends Site {
  readonly cluster: ClusterWorld;
  readonly control: EmulatedMachine;
  readonly worker: EmulatedMachine;
}

async function undoUpgrade({ server }: Site): Promise<void> {
  const [code, output] = await ctl(server, "rollout", "undo", `${CLUSTER}/talos`);
  strictEqual(code, 0, output);
}

async function upgrade({ server }: Site, exitCode: number, ...args: string[]): Promise<string> {
  const [code, output] = await ctl(
    server,
    "cluster",
    "upgrade",
    CLUSTER,
    "--timeout",
    "4m",
    ...args,
  );
  strictEqual(code, exitCode, output);
  return output;
}

async function showsAPlan(site: Pair): Promise<void> {
  const plan = await upgrade(site, 0, "--talos", "1.13.9", "--kubernetes", "1.35.0", "--dry-run");
  match(plan, /one-control-planes +1.12.11 → 1.13.9 +1.34.1 → 1.35.0 +drain.*\n.*one-workers/);
  match(
    await upgrade(site, 1, "--talos", "1.14.0"),
    /rollback .* impossible: upgrade to 1.13 first/,
  );
  strictEqual((await findResource(site.state, Cluster, CLUSTER))?.spec.talosVersion, "1.12.11");
}

async function stopsAtAPull(site: Pair): Promise<void> {
  const { bootId } = site.control;
  site.control.quirks.badImages = { "v1.12.12": "pull" };
  await setVersion(site, "1.12.12");
  await untilStatus(site, /^Failed 1.12.11: .*cannot be pulled.*v1.12.12": not found/);
  await setVersion(site, "1.12.11");
  await untilStatus(site, /^Done 1.12.11/);
  strictEqual(site.control.bootId, bootId);
}

async function marksARevert(site: Pair): Promise<void> {
  const { worker } = site;
  worker.quirks.badImages = { "v1.13.9": "boot" };
  const output = await upgrade(site, 1, "--talos", "v1.13.9");
  match(
    output,
    /has stopped .*: talos-\S+ the machine went back to 1.12.11 instead of running 1.13.9/,
  );
  match(output, /v1.13.9 cannot mount EPHEMERAL/);
  ok(!output.includes(JOIN_TOKEN));
  strictEqual(worker.calls.get("Upgrade"), 1);
  await upgrade(site, 1, "--retry");
  await undoUpgrade(site);
  match(await upgrade(site, 0), /is at Talos 1.12.11/);
  deepStrictEqual(versionsOf(site), ["v1.12.11", "v1.12.11"]);
  // After each fallback the working image is installed again, so that it is the default boot entry.
  deepStrictEqual([worker.calls.get("Upgrade"), worker.installation?.other?.version], [
    4,
    "v1.12.11",
  ]);
  strictEqual(site.control.calls.get("LifecycleService/Upgrade"), 1);
  worker.quirks.badImages = {};
}

async function changesAnImage(site: Pair): Promise<void> {
  const { state, worker, control } = site;
  const { bootId } = control;
  const labels = { ...IN_CLUSTER, [LABEL_MACHINE_SET]: "one-workers" };
  const requestExtension = (name: string) =>
    putResource(state, ExtensionsConfiguration, { id: "w", labels, spec: { extensions: [name] } });
  await requestExtension("iscsi");
  await untilStatus(site, /^Failed .*no extension "iscsi" for 1.12.11/);
  await createResource(state, KernelArgs, worker.uuid, { args: ["quiet  nosmt", ""] });
  await requestExtension(" ISCSI-tools");
  await within(DEADLINE_MS, "the machine runs with the requested extensions", async () => {
    const [item] =
      (await findResource(state, MachineExtensionsStatus, worker.uuid))?.spec.extensions ?? [];
    const args = (await findResource(state, KernelArgsStatus, worker.uuid))?.spec;
    return item?.name === "siderolabs/iscsi-tools" &&
      /quiet nosmt .*siderolink\.api=[^?\s]+ /.test(args?.currentCmdline ?? "");
  });
  await untilStatus(site, /^Done/);
  strictEqual(control.bootId, bootId);
}

async function stopsAtABudget(site: Pair): Promise<void> {
  site.cluster.pods.deploy({ namespace: "shop", name: "db", replicas: 1, minAvailable: 1 });
  await setVersion(site, "1.13.9", { [SETTINGS.drainTimeoutMs.key]: "1s" });
  await untilStatus(site, /^Failed .*shop\/db-\d+ \(PodDisruptionBudget "db"\)/);
  deepStrictEqual(versionsOf(site), ["v1.13.9", "v1.12.11"]);
  const output = await upgrade(site, 0, "--reboot-anyway", "--kubernetes", "1.35.0");
  match(output, /Upgrading Kubernetes to 1.35.0.*is at Talos 1.13.9 and Kubernetes 1.35.0/s);
  deepStrictEqual(versionsOf(site), ["v1.13.9", "v1.13.9"]);
  ok(site.worker.config?.includes("kubelet:v1.35.0"));
  match(site.worker.installation?.schematicText ?? "", /iscsi-tools/);
}

async function rollsBackEtcd(site: Pair): Promise<void> {
  const { control, worker, cluster: { etcd } } = site;
  const versions = () => {
    const { protocolVersion, storageVersion } = etcd.status(control.disk.etcdMemberId ?? 0n);
    return [protocolVersion.slice(0, 3), storageVersion];
  };
  worker.quirks.badImages = { "v1.14.0": "boot" };
  await upgrade(site, 1, "--talos", "1.14.0", "--reboot-anyway");
  deepStrictEqual(versions(), ["3.7", "3.7.0"]);
  // The worker gets its working image again, and the disruption budget would block its drain.
  await undoUpgrade(site);
  match(await upgrade(site, 0, "--reboot-anyway"), /is at Talos 1.13.9/);
  deepStrictEqual(versions(), ["3.6", "3.6.0"]);
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(site.state));
  worker.quirks.badImages = {};
}

async function upgradesInMaintenance({ state, worker }: Pair): Promise<void> {
  await unprotect(state, CLUSTER);
  await state.teardownAndDestroy(refOf(Cluster, CLUSTER));
  const labels = { [LABEL_CLUSTER]: "two", [LABEL_CONTROL_PLANE_ROLE]: "" };
  let stage = "";
  const stop = worker.onChange(() => {
    if (worker.installation?.version === "v1.14.0") stage ||= worker.view().stage;
  });
  await createResource(state, Cluster, "two", {
    talosVersion: "1.14.0",
    kubernetesVersion: "1.34.1",
  });
  await createResource(state, MachineSet, "two-control-planes", {}, labels);
  await createResource(state, MachineSetNode, worker.uuid, {}, {
    ...labels,
    [LABEL_MACHINE_SET]: "two-control-planes",
  });
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
  stop();
  deepStrictEqual([worker.view().version, stage], ["v1.14.0", "maintenance"]);
}

Deno.test("an upgrade stops at a failure and reports it", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startUpgradeSite(cleanup, 2);
  const [control, worker] = site.machines;
  ok(control && worker);
  const pair = { ...site, control, worker, cluster: await bringUp(site, 1) };
  const steps = {
    "a dry run shows the plan, and a refusal its reasons": showsAPlan,
    "an image that cannot be pulled disturbs no machine": stopsAtAPull,
    "a machine that rolled back is marked, and the cluster is reverted": marksARevert,
    "extensions and kernel arguments are applied by one upgrade": changesAnImage,
    "a disruption budget blocks the upgrade until the user overrides it": stopsAtABudget,
    "a rollback to an older etcd downgrades etcd first": rollsBackEtcd,
    "an installed machine is upgraded before it joins a newer cluster": upgradesInMaintenance,
  };
  for (const [name, step] of Object.entries(steps)) {
    if (!await t.step(name, () => step(pair))) break;
  }
});
