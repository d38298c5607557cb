// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta apply` as a process, with emulated machines and the default timers. @module */

import assert from "node:assert/strict";
import { fullTest } from "../support/full_tier.ts";
import { freeTcpPort } from "../support/ports.ts";
import { type ApplySite, type Edit, ofWorkers, startApplySite } from "./fixture.ts";
import { applyPatches } from "../../talos/config/patch/patch.ts";

const SYSCTL = "machine: {sysctls: {vm.swappiness: '1'}}";
const REBOOT = 'machine: {udev: {rules: ["# A rule."]}}';

/** What a generator may write, and an encoder would lose. */
const withComment: Edit = (text) => `# Rendered by a generator.\n${text}\n\n`;

function assertNoSecrets({ machines }: ApplySite, output: string): void {
  const keys = machines[0]?.config?.match(/(?<=(?:key|token|[sS]ecret): )\S{16,}/g) ?? [];
  assert.ok(keys.length >= 8);
  assert.deepEqual(keys.filter((key) => output.includes(key)).length, 0);
}

/** Runs the command, which must send no configuration. */
async function applyInVain(site: ApplySite, code: number, ...args: string[]): Promise<string> {
  const before = site.count("ApplyConfiguration");
  const output = await site.apply(code, ...args);
  assert.deepEqual(site.count("ApplyConfiguration"), before, output);
  return output;
}

Deno.test("apply puts the files on the nodes byte for byte, and a rerun does nothing", async () => {
  await using site = await startApplySite({ workers: 1 });
  site.render("machine: {nodeLabels: {team: a}}", withComment);
  const output = await site.apply(0);
  assert.match(output, /^\+ +team: a$/m);
  assert.match(output, /^All 2 nodes run their files/m);
  assertNoSecrets(site, output);
  site.assertConverged();
  await applyInVain(site, 0);
  assert.deepEqual(site.reboots(), [0, 0]);
  assert.deepEqual(site.leftovers(), []);
});

fullTest("apply rolls a bad change back at its canary, and stays stopped", async () => {
  await using site = await startApplySite();
  const before = site.machines.map(({ config }) => config);
  site.render(ofWorkers("machine: {kubelet: {extraArgs: {max-podz: '200'}}}"));
  assert.match(await applyInVain(site, 1), /^Refused:/m);

  const accepted = ["--accept-risk", "UnknownFlag"];
  const output = await site.apply(1, ...accepted);
  assert.match(output, /^Stopped:/m);
  assert.match(output, /unknown flag: --max-podz/);
  assert.doesNotMatch(output, /batuta ctl/);
  assertNoSecrets(site, output);
  assert.equal(site.count("ApplyConfiguration").filter(Boolean).length, 1, output);
  assert.ok(site.machines.every(({ config }, at) => config === before[at]), output);
  assert.deepEqual(site.leftovers(), []);

  assert.match(await applyInVain(site, 1, ...accepted), /--retry/);
  site.render();
  await applyInVain(site, 0);
});

for (const talosVersion of ["v1.12.11", "v1.15.0"]) {
  fullTest(
    `apply reboots each node once, also the only control plane: ${talosVersion}`,
    async () => {
      await using site = await startApplySite({ talosVersion, contract: "v1.12" });
      site.kubernetes.pods.deploy({ namespace: "shop", name: "web", replicas: 2, minAvailable: 1 });
      site.render(REBOOT, withComment);
      await site.apply(0);
      site.assertConverged();
      assert.deepEqual(site.reboots(), [1, 1, 1]);
    },
  );
}

fullTest(
  "apply reaches workers that admit only the cluster, also across their reboots",
  async () => {
    await using site = await startApplySite({
      configure: ({ machineType, address }, text) =>
        machineType !== "worker" ? text : applyPatches(text, [JSON.stringify({
          apiVersion: "v1alpha1",
          kind: "NetworkRuleConfig",
          name: "apid",
          portSelector: { ports: [50000], protocol: "tcp" },
          ingress: [{ subnet: address.replace(/\d+$/, "0/24") }],
        })]),
    });
    site.render(REBOOT);
    await site.apply(0);
    site.assertConverged();
    assert.deepEqual(site.reboots(), [1, 1, 1]);
  },
);

fullTest("apply upgrades Talos and Kubernetes to the versions in the files", async () => {
  await using site = await startApplySite({ workers: 1 });
  site.render(
    (text) => text.replaceAll(":v1.12.11", ":v1.13.9").replaceAll(":v1.34.1", ":v1.35.0"),
    SYSCTL,
  );
  await site.apply(0);
  site.assertConverged();
  assert.deepEqual(site.machines.map((each) => each.view().version), ["v1.13.9", "v1.13.9"]);
  assert.deepEqual(site.reboots(), [1, 1]);
  const { nodes, objects } = site.kubernetes;
  assert.deepEqual(nodes.list().map(({ spec }) => spec.kubeletVersion), ["v1.35.0", "v1.35.0"]);
  assert.match(JSON.stringify(objects.list("DaemonSet", "kube-system")), /kube-proxy:v1\.35\.0/);
});

fullTest("apply changes nothing without consent, all nodes, or with other CAs", async () => {
  await using site = await startApplySite();
  await using other = await startApplySite({ workers: 0 });
  site.render(SYSCTL);
  assert.equal((await site.start("apply").ended).code, 2);
  assert.match(await site.apply(0, "--dry-run"), /vm\.swappiness/);
  const crtOf = (text = ""): string => /crt: (\S+)/.exec(text)?.[1] ?? "";
  site.render((text) => text.replaceAll(crtOf(text), crtOf(other.machines[0]?.config)));
  assert.match(await site.apply(1), /^Refused:/m);
  site.render(SYSCTL);
  await site.machines[2]?.powerOff();
  await site.apply(3);
  assert.deepEqual(site.count("ApplyConfiguration"), [0, 0, 0]);
  assert.deepEqual(site.leftovers(), []);
});

fullTest("apply refuses a cluster that a server manages", async () => {
  const apiUrl = `grpc://127.0.0.1:${freeTcpPort()}?jointoken=token`;
  await using site = await startApplySite({
    workers: 1,
    patches: [JSON.stringify({ apiVersion: "v1alpha1", kind: "SideroLinkConfig", apiUrl })],
  });
  site.render(SYSCTL);
  assert.match(await applyInVain(site, 1), /a server manages the node/);
});
