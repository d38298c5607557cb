// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Tests Kubernetes upgrades, failures and reverts on emulated machines, with a server kill.

import { deepStrictEqual, match, ok, rejects } from "node:assert/strict";
import { minorOf } from "../../controllers/kubernetes/upgrade/order.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { findResource } from "../../lib/cosi/typed.ts";
import { type ClusterWorld, createWorld } from "../../lab/world.ts";
import { versionOfImage } from "../../lib/lang/version.ts";
import { KubernetesUpgradeStatusSpec_Phase as Phase } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { KubernetesUpgradeManifestStatus } from "../../resources/kubernetes/manifests.ts";
import { KubernetesUpgradeStatus } from "../../resources/kubernetes/upgrade.ts";
import { ANNOTATION_MACHINE_LOCKED, LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { edit } from "../support/edit.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  startTestMachine,
} from "../support/emulated_cluster.ts";
import {
  createResource,
  ctl,
  startServerProcess,
  TALOS_VERSION,
  within,
} from "../support/server_process.ts";
import { approveRisk } from "../support/approve_risk.ts";

const [OLD, NEW, BAD] = ["1.34.1", "1.35.0", "1.35.1"];
const MIRROR_PATCH = `machine: {kubelet: {image: "mirror.example:5000/kubelet:v${OLD}-slim"}}`;

function imagesOf({ nodes }: ClusterWorld): string[] {
  return nodes.list().flatMap((
    { spec },
  ) => [`kubelet:${spec.kubeletVersion}`, ...(spec.staticPods ?? []).map(({ image }) => image)]);
}

function versionsOf(cluster: ClusterWorld) {
  return [...new Set(imagesOf(cluster).map(versionOfImage))].sort();
}

/** Records each moment at which a component has a newer minor version than an API server. */
function watchSkew(cluster: ClusterWorld): string[] {
  const moments: string[] = [];
  cluster.nodes.subscribe(() => {
    const images = imagesOf(cluster);
    const minors = (isApi: boolean) =>
      images.filter((image) => image.includes("apiserver") === isApi).map((image) =>
        minorOf(versionOfImage(image) ?? "")
      );
    if (Math.max(...minors(false)) > Math.min(...minors(true))) moments.push(images.join());
  });
  return moments;
}

async function until(state: State, phase: Phase, words: RegExp): Promise<void> {
  let text = "";
  await within(2 * DEADLINE_MS, `${Phase[phase]} ${words}`, async () => {
    const spec = (await findResource(state, KubernetesUpgradeStatus, CLUSTER).catch(() => {}))
      ?.spec;
    text = `${spec?.lastUpgradeVersion} ${spec?.step}: ${spec?.status}`;
    return spec?.phase === phase && words.test(text);
  }).catch((cause) => Promise.reject(new Error(`The status says: ${text}`, { cause })));
}

Deno.test("an upgrade of Kubernetes", async (t) => {
  await using server = await startServerProcess({ versions: { [TALOS_VERSION]: [OLD, NEW, BAD] } });
  const { state } = server;
  const world = createWorld();
  await using cleanup = new AsyncDisposableStack();
  const machines = [1, 2, 3].map(() => cleanup.use(startTestMachine(server, world)));
  const [plane = "", worker = "", locked = ""] = machines.map(({ uuid }) => uuid);
  await createResource(state, ConfigPatch, "mirror", { data: MIRROR_PATCH }, {
    [LABEL_CLUSTER]: CLUSTER,
  });
  await createCluster(state, [plane], [worker, locked]);
  await createResource(state, ClusterMaintenance, CLUSTER, { controlPlaneWatch: "0s" });
  await within(
    DEADLINE_MS,
    "all nodes are seen",
    async () =>
      await isReady(state) &&
      (await findResource(state, KubernetesStatus, CLUSTER))?.spec.nodes.filter(({ ready }) =>
          ready
        ).length === 3,
  );
  const [cluster] = world.clusters().values();
  ok(cluster);
  const skewed = watchSkew(cluster);
  const boots = machines.map(({ bootId }) => bootId);
  const want = (kubernetesVersion: string) =>
    edit(state, Cluster, CLUSTER, { spec: { kubernetesVersion } });

  await t.step("changes nothing when an image cannot be pulled", async () => {
    world.faultyImages.set(`kubelet:v${BAD}`, "missing");
    await want(BAD);
    await until(
      state,
      Phase.Failed,
      /cannot pull mirror.example:5000\/kubelet:v1.35.1-slim: .*not found/,
    );
    deepStrictEqual(versionsOf(cluster), [OLD]);
    await want(OLD);
    await until(state, Phase.Done, /^1.34.1/);
  });

  await t.step("stops at a component that does not start, and can be reverted", async () => {
    world.faultyImages.clear();
    world.faultyImages.set(`scheduler:v${BAD}`, "crashes");
    await want(BAD);
    await until(state, Phase.Upgrading, /kube-scheduler, .* on .*CrashLoopBackOff/);
    match((await ctl(server, "cluster", "manifests", CLUSTER, "--apply"))[1], /must first finish/);
    await want(OLD);
    await approveRisk(server);
    await until(state, Phase.Done, /^1.34.1/);
    deepStrictEqual(versionsOf(cluster), [OLD]);
  });

  await t.step("survives a server kill, and lets a locked worker follow later", async () => {
    await edit(state, MachineSetNode, locked, { annotations: { [ANNOTATION_MACHINE_LOCKED]: "" } });
    await want(NEW);
    await within(DEADLINE_MS, "it has begun", () => versionsOf(cluster).includes(NEW));
    await server.end("SIGKILL");
    await server.start();
    await until(state, Phase.Done, /^1.35.0 .*\(1.34.1, locked\)/);
    await rejects(want(OLD), /cannot be downgraded/);
    await edit(state, MachineSetNode, locked, { annotations: {} });
    await until(state, Phase.Done, /^1.35.0 : the Kubernetes upgrade is not complete/);
    deepStrictEqual(versionsOf(cluster), [NEW]);
    ok(
      machines.every(({ config }) => config?.includes("mirror.example:5000/kubelet:v1.35.0-slim")),
    );
  });

  await t.step("shows kube-proxy as a difference, and applies it on request", async () => {
    const untilDiffering = (count: number) =>
      within(
        DEADLINE_MS,
        `${count} differ`,
        async () =>
          (await findResource(state, KubernetesUpgradeManifestStatus, CLUSTER))?.spec.outOfSync ===
            count,
      );
    await untilDiffering(1);
    match(
      (await ctl(server, "cluster", "status", CLUSTER))[1],
      /! the Kubernetes upgrade is not complete.* DaemonSet\/kube-system\/kube-proxy;/,
    );
    match(
      (await ctl(server, "cluster", "manifests", CLUSTER))[1],
      /^-.*proxy:v1.34.1\n\+.*proxy:v1.35.0$/m,
    );
    match((await ctl(server, "cluster", "manifests", CLUSTER, "--apply"))[1], /1 object changed/);
    await untilDiffering(0);
    await until(state, Phase.Done, /^1.35.0 : $/);
  });

  await t.step("a release channel installs the next patch release after its delay", async () => {
    world.faultyImages.clear();
    const follow = async (delay: string) => {
      await ctl(server, "cluster", "set", CLUSTER, "--channel", "patch", "--channel-delay", delay);
      return (await ctl(server, "cluster", "show", CLUSTER))[1];
    };
    match(await follow("7D"), /delay of 7d\n.*\n +Kubernetes 1.35.0: outdated, 1.35.1 is offered/);
    deepStrictEqual(versionsOf(cluster), [NEW]);
    await follow("0s");
    await until(state, Phase.Done, /^1.35.1 : the Kubernetes upgrade is not complete/);
    deepStrictEqual(versionsOf(cluster), [BAD]);
    const [code, output] = await ctl(server, "cluster", "upgrade", CLUSTER);
    match(output, /Kubernetes 1.35.1; .* not complete.*kube-proxy; review .* --apply\n$/);
    deepStrictEqual(code, 0);
  });

  deepStrictEqual(skewed, []);
  deepStrictEqual(machines.map(({ bootId }) => bootId), boots);
});
