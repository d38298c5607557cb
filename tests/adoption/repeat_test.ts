// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** A repeated `batuta ctl cluster adopt` converges. @module */

import assert from "node:assert/strict";
import { readAccess } from "../../cli/ctl/adoption/access.ts";
import { applyWithoutReboot, findNodes } from "../../cli/ctl/adoption/nodes.ts";
import { waitFor } from "../../cli/ctl/wait.ts";
import { hashText } from "../../controllers/config/config_hash.ts";
import { createResource, findResource, findResources } from "../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { differences } from "../../talos/config/adoption/compare.ts";
import { hasAdoptionMarker } from "../../talos/config/adoption/join_documents.ts";
import { loadConfig } from "../../talos/config/config_load.ts";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { ctl, startServerProcess } from "../support/server_process.ts";
import { adopt, type Site, startUnmanagedCluster } from "./unmanaged_cluster.ts";

const OWN = "# Our names\nmachine:\n  certSANs: [talos.example.org]\n";
const LOGIN =
  "machine: {registries: {config: {r.example: {auth: {username: u, password: hunter2-x}}}}}";
const name = "standalone";

async function expectOutput({ server }: Site, command: string, pattern: RegExp): Promise<void> {
  const [code, output] = await ctl(server, ...command.split(" "));
  assert.match(output, pattern);
  assert.equal(code, 0, output);
}

async function applyByHand(site: Site, index: number, config: string): Promise<void> {
  const options = {
    talosconfig: site.talosconfigFile,
    nodes: site.addresses.slice(index, index + 1),
  };
  using found = await findNodes(await readAccess(options, Date.now()));
  assert.ok(found.nodes[0]);
  await applyWithoutReboot(found.nodes[0], config);
}

async function stopsAtUnhealthyNode(site: Site): Promise<void> {
  const changed = () => site.machines.filter(({ config }) => hasAdoptionMarker(config ?? ""));
  const stops = site.machines.map((machine) =>
    machine.onChange(() => {
      if (changed().includes(machine) && machine.view().isReady) machine.failService("kubelet");
    })
  );
  for (const timeout of ["15s", "2s"]) {
    await assert.rejects(
      adopt(site, { timeout }),
      /is not ready .*kubelet.*no further node changes/,
    );
    assert.equal(changed().length, 1);
  }
  for (const stop of stops) stop();
  changed()[0]?.reboot();
  await changed()[0]?.until(({ isReady, stage }) => isReady && stage === "running");
}

async function plansWhileLocked(site: Site): Promise<void> {
  const upgrade = `cluster upgrade ${name} --talos 1.13.9`;
  await expectOutput(site, `${upgrade} --dry-run`, /until its adoption is finished/);
  const [code, output] = await ctl(site.server, ...upgrade.split(" "), "--yes");
  assert.notEqual(code, 0);
  assert.match(output, /must not change while/);
  const worker = site.machines[1]?.uuid;
  const template = site.file(
    (await ctl(site.server, "template", "export", name))[1].replace("v1.12.11", "v1.13.9"),
  );
  await expectOutput(site, `template sync -f ${template} --dry-run`, /reboots into Talos 1.13.9/);
  await expectOutput(site, `cluster scale ${name} --remove ${worker} --dry-run`, /wipe/i);
  const detach = `cluster export ${name} --to ${site.talosconfigFile}.export --detach`;
  await expectOutput(site, `${detach} --dry-run`, /until its adoption is finished[^]*Dry run/);
  const [detachCode, refusal] = await ctl(site.server, ...detach.split(" "), "--yes");
  assert.notEqual(detachCode, 0);
  assert.match(refusal, /Cannot detach cluster "standalone": the cluster is being adopted/);
}

async function reconnects(site: Site, old: string): Promise<void> {
  const drifted = applyPatches(old, ["machine: {nodeLabels: {old: files}}"]);
  await applyByHand(site, 1, drifted);
  const before = site.configs();
  assert.match(await adopt(site, { dryRun: true }), /has lost its join documents/);
  assert.deepEqual(site.configs(), before);
  await adopt(site, {});
  assert.equal(site.configs()[0], before[0]);
  await waitFor(site.server.state, {
    untilMs: Date.now() + DEADLINE_MS,
    timeout: "The server has not read the node again",
    async isReached(state) {
      const status = await findResource(
        state,
        ClusterMachineConfigStatus,
        site.machines[1]?.uuid ?? "",
      );
      return status?.spec.drift?.sha256 === hashText(site.configs()[1] ?? "");
    },
  });
  const diff = `machine diff ${site.machines[1]?.uuid}`;
  await expectOutput(site, diff, /^# nothing is pending\n# drift[^]*^\+ +old: files$/m);
}

async function addsNode(site: Site, old: string): Promise<void> {
  const config = applyPatches(old, ["machine: {nodeLabels: {pool: spot}}"]);
  const machine = site.addMachine(config);
  await machine.until(({ isReady, stage }) => isReady && stage === "running");
  const { bootId, uuid } = machine;
  await expectOutput(site, `cluster lock ${name}`, /lock/);
  await assert.rejects(adopt(site, {}), /Cannot connect .*locked/);
  await expectOutput(site, `cluster unlock ${name}`, /unlock/);
  assert.equal(machine.config, config);
  const output = await adopt(site, {});
  assert.match(output, /joins standalone-workers/);
  const patch = await findResource(site.server.state, ConfigPatch, `901-adopted-${uuid}`);
  assert.equal(patch?.spec.data, "machine:\n  nodeLabels:\n    pool: spot\n");
  assert.equal(hasAdoptionMarker(machine.config ?? ""), false, "the server has configured it");
  assert.deepEqual(differences(loadConfig(machine.config ?? ""), loadConfig(config)), []);
  assert.equal(machine.bootId, bootId);
}

async function upgradesOlderNode(site: Site, old: string): Promise<void> {
  const machine = site.addMachine(old.replaceAll("v1.34.1", "v1.34.0"));
  await machine.until(({ isReady, stage }) => isReady && stage === "running");
  assert.match(await adopt(site, {}), /It runs Talos 1.12.11 and Kubernetes 1.34.0/);
  assert.match(machine.config ?? "", /kubelet:v1.34.1/);
}

Deno.test("a repeated adoption", async ({ step }) => {
  const kubernetes = ["1.34.1"];
  await using server = await startServerProcess({
    versions: { "1.12.11": kubernetes, "1.13.9": kubernetes },
  });
  await using site = await startUnmanagedCluster(server, { patches: [OWN, LOGIN] });
  const old = site.configs()[1] ?? "";

  await step("touches no node after one that became unhealthy", () => stopsAtUnhealthyNode(site));
  await adopt(site, { patch: [site.file(OWN)], keepLocked: true });
  await step("plans changes while it is locked", () => plansWhileLocked(site));
  await step("keeps the owner's file, also without --patch", async () => {
    await createResource(server.state, ClusterMaintenance, name, {
      spec: { controlPlaneWatch: "1s" },
    });
    await adopt(site, {});
    const texts = (await findResources(server.state, ConfigPatch)).map(({ spec }) => spec.data);
    assert.deepEqual(texts.filter((text) => text.includes("certSANs")), [OWN]);
  });
  await step("adds a new node as it is", () => addsNode(site, old));
  await step("gives an older node the cluster's version", () => upgradesOlderNode(site, old));
  await step("reconnects a node that got its old configuration", () => reconnects(site, old));
  assert.equal(await adopt(site, {}), `cluster ${name} is already adopted\n`);
});
