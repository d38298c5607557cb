// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Takes the machines of a cluster with replicated storage down, against a real control plane.

import { deepStrictEqual, match, notStrictEqual, ok, strictEqual } from "node:assert/strict";
import { findResource } from "../../lib/cosi/typed.ts";
import { asTrees, readNode, readPod } from "../../adapters/kubernetes/objects.ts";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { CLUSTER, isReady } from "../support/emulated_cluster.ts";
import { hasProgram } from "../support/lab_server.ts";
import { ctl } from "../support/server_process.ts";
import { deploymentOn, startStorageSite, type StorageSite } from "./storage_site.ts";

const programs = findKubernetesPrograms();
const ignore = !programs || !hasProgram("kubectl", "help");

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
  "replicated storage survives a drain, a reboot and a removal (needs Kubernetes and etcd)",
  { ignore },
  async (t) => {
    ok(programs);
    await using cleanup = new AsyncDisposableStack();
    const site = await startStorageSite(cleanup, programs);
    const steps = {
      "the plan shows the budget, and the preset that applies": showsThePreset,
      "a drain evicts the storage after the application's volume is detached": drainsInOrder,
      "a rolling reboot power-cycles a machine that does not survive kexec": powerCycles,
      "a removal waits for a PodDisruptionBudget, and wipes a data disk": keepsTheLastReplica,
    };
    for (const [name, step] of Object.entries(steps)) {
      if (!await t.step(name, () => step(site))) break;
    }
  },
);
