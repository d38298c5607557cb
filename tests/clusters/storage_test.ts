// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Takes the machines of a cluster with replicated storage down, against a real control plane.

import { deepStrictEqual, match, notStrictEqual, ok, strictEqual } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { asTrees, readNode, readPod } from "../../adapters/kubernetes/objects.ts";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRepairStatus } from "../../resources/maintenance/cluster_repair_status.ts";
import { ClusterDisruptions, MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { ExtensionsConfiguration } from "../../resources/talos/extensions.ts";
import { unprotect } from "../support/unprotect.ts";
import { CLUSTER, isReady } from "../support/emulated_cluster.ts";
import { hasProgram } from "../support/lab_server.ts";
import { createResource, ctl } from "../support/server_process.ts";
import { deploymentOn, startStorageSite, type StorageSite } from "./storage_site.ts";

const programs = findKubernetesPrograms();
const ignore = !programs || !hasProgram("kubectl", "help");

const REBOOTING_PATCH = "machine: {udev: {rules: ['SUBSYSTEM==\"storage-test\"']}}";

async function run({ server }: StorageSite, line: string, exitCode = 0): Promise<string> {
  const [code, output] = await ctl(server, ...line.split(" "));
  strictEqual(code, exitCode, output);
  return output;
}

async function listCordoned({ kube }: StorageSite): Promise<string[]> {
  return asTrees((await kube("/api/v1/nodes")).items).map(readNode)
    .filter(({ isUnschedulable }) => isUnschedulable).map(({ name }) => name);
}

async function podsOn({ kube }: StorageSite, machine: EmulatedMachine): Promise<string[]> {
  return asTrees((await kube("/api/v1/namespaces/default/pods")).items).map(readPod)
    .filter(({ node, phase, isTerminating }) =>
      node === machine.view().hostname && phase === "Running" && !isTerminating
    )
    .map(({ labels }) => labels.app ?? "").sort();
}

function untilReason(site: StorageSite, { uuid }: EmulatedMachine, pattern: RegExp): Promise<void> {
  return site.until(
    String(pattern),
    async () =>
      pattern.test((await findResource(site.state, MachineDisruption, uuid))?.spec.reason ?? ""),
  );
}

function untilRest(site: StorageSite): Promise<void> {
  return site.until(
    "all machines are in service",
    async () =>
      (await site.state.list(MachineDisruption)).length === 0 && site.replicas.down.length === 0 &&
      await isReady(site.state),
  );
}

async function showsThePreset(site: StorageSite): Promise<void> {
  const plan = await run(site, `cluster upgrade ${CLUSTER} --talos 1.13.9 --dry-run`);
  match(plan, /at most 1 machine of one at once/);
  match(plan, /Each machine waits for the health check rook-ceph/);
  match(
    await run(site, `cluster set ${CLUSTER} --health-checks rook`, 1),
    /none of the presets/,
  );
}

async function overlapsAllOperations(site: StorageSite): Promise<void> {
  const { state, server, sets, workers, until } = site;
  const [broken, , ...pair] = workers;
  const leaving = pair[
    (await Promise.all(pair.map((each) => podsOn(site, each)))).findIndex(({ length }) =>
      length > 0
    )
  ];
  ok(broken && leaving);
  broken.failService("kubelet");
  await until(
    "a worker is down",
    async () => !(await findResource(state, ClusterMachineStatus, broken.uuid))?.spec.ready,
  );

  // The removal waits for the broken worker, whose repair must not wait for the removal.
  await unprotect(state, CLUSTER);
  await state.teardown(refOf(MachineSetNode, leaving.uuid));
  await untilReason(site, leaving, /budget is used up/);
  const repair = { after: "1s", replaceAfter: "1h", rebootOnly: true };
  await putResource(state, ClusterMaintenance, {
    id: CLUSTER,
    spec: { controlPlaneWatch: "0s", repair },
  });
  await until(
    "the repair starts",
    async () =>
      (await findResource(state, ClusterRepairStatus, CLUSTER))?.spec.events.some(({ what }) =>
        what === "reboot"
      ) === true,
  );
  for (const name of sets.keys()) {
    const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_MACHINE_SET]: `${CLUSTER}-${name}` };
    await createResource(state, ExtensionsConfiguration, name, {
      extensions: ["siderolabs/iscsi-tools"],
    }, labels);
    await createResource(state, ConfigPatch, `500-${name}`, { data: REBOOTING_PATCH }, labels);
  }

  // The server is killed under three different grants.
  const seen = new Set<string>();
  const staying = workers.filter((each) => each !== leaving);
  await until("every operation has finished", async () => {
    const [grant] = (await findResource(state, ClusterDisruptions, CLUSTER))?.spec.grants ?? [];
    if (
      grant !== undefined && seen.size < 3 && !seen.has(grant.disruption) &&
      site.replicas.down.length > 0
    ) {
      seen.add(grant.disruption);
      await server.end("SIGKILL");
      await server.start();
    }
    return await findResource(state, MachineSetNode, leaving.uuid) === undefined &&
      staying.every(({ config, installation }) =>
        config?.includes("storage-test") && installation?.schematicText?.includes("iscsi-tools")
      );
  });
  await untilRest(site);
  strictEqual(site.replicas.worst.length, 1, `down at once: ${site.replicas.worst}`);
  deepStrictEqual([seen.size, leaving.config, await listCordoned(site)], [3, undefined, []]);
}

async function drainsInOrder(site: StorageSite): Promise<void> {
  const { kube, workers: [worker], until } = site;
  ok(worker);
  await kube("/apis/apps/v1/namespaces/default/deployments/web", deploymentOn("web", [worker]));
  const attachment = "/apis/storage.k8s.io/v1/volumeattachments/web";
  await kube(attachment, {
    apiVersion: "storage.k8s.io/v1",
    kind: "VolumeAttachment",
    spec: {
      attacher: "csi.example.org",
      nodeName: worker.view().hostname,
      source: { persistentVolumeName: "pv-web" },
    },
  });
  await until("the application runs", async () => (await podsOn(site, worker)).includes("web"));
  await run(site, `machine drain ${worker.uuid} --no-wait`);
  await untilReason(site, worker, /still attached to the node: pv-web/);
  deepStrictEqual(await podsOn(site, worker), ["osd-a"]);
  // During each retry of the drain, `explain` reports the request instead.
  await until(
    "explain names the volume",
    async () =>
      /still attached to the node: pv-web/.test(await run(site, `explain machine ${worker.uuid}`)),
  );
  await kube(attachment, undefined, "DELETE");
  match(await run(site, `machine drain ${worker.uuid}`), /is drained/);
  deepStrictEqual([await podsOn(site, worker), await listCordoned(site)], [[], [
    worker.view().hostname,
  ]]);
  await run(site, `machine uncordon ${worker.uuid}`);
  await untilRest(site);
  deepStrictEqual(await listCordoned(site), []);
}

async function powerCycles(site: StorageSite): Promise<void> {
  const worker = site.workers[1];
  ok(worker);
  const { bootId } = worker;
  worker.quirks.hangsInKexec = true;
  match(await run(site, `cluster reboot ${CLUSTER} --set b --power-cycle --yes`), /is rebooted/);
  notStrictEqual(worker.bootId, bootId);
  await untilRest(site);
  strictEqual(site.replicas.worst.length, 1);
}

async function keepsTheLastReplica(site: StorageSite): Promise<void> {
  const worker = site.workers[1];
  ok(worker);
  const budget = "/apis/policy/v1/namespaces/default/poddisruptionbudgets/last-replica";
  const spec = { minAvailable: 1, selector: { matchLabels: { app: "osd-b" } } };
  await site.kube(budget, { apiVersion: "policy/v1", kind: "PodDisruptionBudget", spec });
  await run(site, `cluster set ${CLUSTER} --drain-timeout 1s`);
  match(
    await run(site, `machine wipe ${worker.uuid} --data-disk vda --yes`, 1),
    /it has \/dev\/vdb/,
  );
  await run(site, `machine wipe ${worker.uuid} --data-disk vdb --yes --no-wait`);
  await untilReason(site, worker, /cannot be drained: .*"last-replica".*machine release/);
  strictEqual(worker.calls.get("Reset"), undefined);
  await site.kube(budget, undefined, "DELETE");
  await site.until(
    "the machine has left",
    async () => !await findResource(site.state, MachineSetNode, worker.uuid),
  );
  deepStrictEqual([worker.config, worker.calls.get("WipeUserDisk /dev/vdb")], [undefined, 1]);
}

Deno.test(
  "replicated storage survives every disruption (needs Kubernetes and etcd)",
  { ignore },
  async (t) => {
    ok(programs);
    await using cleanup = new AsyncDisposableStack();
    const site = await startStorageSite(cleanup, programs);
    const steps = {
      "the plan shows the budget, and the preset that applies": showsThePreset,
      "never two replicas are down in an upgrade, a patch, a repair and a removal, across kills":
        overlapsAllOperations,
      "a drain evicts the storage after the application's volume is detached": drainsInOrder,
      "a rolling reboot power-cycles a machine that does not survive kexec": powerCycles,
      "a removal waits for a PodDisruptionBudget, and wipes a data disk": keepsTheLastReplica,
    };
    for (const [name, step] of Object.entries(steps)) {
      if (!await t.step(name, () => step(site))) break;
    }
  },
);
