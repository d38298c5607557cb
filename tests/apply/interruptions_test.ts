// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Signals, a second process and a broken API server, with the real Lease and marks. @module */

import assert from "node:assert/strict";
import { readAccess } from "../../cli/ctl/adoption/access.ts";
import { applyWithoutReboot, findNodes } from "../../cli/ctl/adoption/nodes.ts";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { type ApplySite, type Run, startApplySite } from "./fixture.ts";

const REBOOT = 'machine: {udev: {rules: ["# A rule."]}}';

/** Sends the signal at the moment at which the first node has its file. */
async function signalAtFirstChange(site: ApplySite, run: Run, signal: Deno.Signal): Promise<void> {
  using cleanup = new DisposableStack();
  let isSent = false;
  for (const machine of site.machines) {
    const file = site.fileOf(machine);
    cleanup.defer(machine.onChange(() => {
      if (isSent || machine.disk.config !== file) return;
      isSent = true;
      run.child.kill(signal);
    }));
  }
  const { output } = await run.ended;
  assert.ok(isSent, output);
}

Deno.test("after SIGKILL, the same command performs the reboot that is owed", async () => {
  await using site = await startApplySite({ talosVersion: "v1.15.0", contract: "v1.12" });
  site.render(REBOOT);
  await signalAtFirstChange(site, site.start("apply", "--yes"), "SIGKILL");
  assert.deepEqual(site.reboots(), [0, 0, 0]);
  assert.match(site.leftovers().join("\n"), /cordon[^]*Lease/);
  assert.match((await site.start("check").ended).output, /batuta apply/);
  await site.apply(0);
  site.assertConverged();
  assert.deepEqual(site.reboots(), [1, 1, 1]);
});

Deno.test("Ctrl-C lets the node in flight finish, and leaves no cordon", async () => {
  await using site = await startApplySite();
  site.render(REBOOT);
  const run = site.start("apply", "--yes");
  await signalAtFirstChange(site, run, "SIGINT");
  const { code, output } = await run.ended;
  assert.equal(code, 130, output);
  assert.deepEqual(site.reboots().toSorted(), [0, 0, 1], output);
  assert.deepEqual(site.leftovers(), []);
});

Deno.test("a second run is refused while the first is alive", async () => {
  await using site = await startApplySite({ workers: 1 });
  site.kubernetes.pods.deploy({ namespace: "shop", name: "web", replicas: 1 });
  site.render("machine: {sysctls: {vm.swappiness: '1'}}");
  const first = site.start("apply", "--yes", "--watch", "10m");
  await within(
    DEADLINE_MS,
    "the first run has the Lease",
    () => /Lease/.test(site.leftovers().join()),
  );
  assert.match(await site.apply(3), /[Aa]nother run/);
  first.child.kill("SIGINT");
  await first.ended;
  await site.apply(0);
  site.assertConverged();
});

Deno.test("the earlier files repair the only API server", async () => {
  await using site = await startApplySite({ workers: 1 });
  const access = await readAccess({ talosconfig: site.talosconfig }, Date.now());
  using found = await findNodes({ ...access, nodes: site.cluster.addresses.slice(0, 1) });
  const [[node], [machine]] = [found.nodes, site.machines];
  assert.ok(node && machine);
  const fatal = "cluster: {apiServer: {extraArgs: {no-such-flag: '1'}}}";
  await applyWithoutReboot(node, applyPatches(node.config, [fatal]));
  const signal = AbortSignal.timeout(DEADLINE_MS);
  await machine.until(({ servingPods }) => !servingPods.includes("kube-apiserver"), signal);
  assert.match(await site.apply(3), /--no-lease/);
  await site.apply(0, "--no-lease");
  site.assertConverged();
  assert.ok(machine.view().servingPods.includes("kube-apiserver"));
});
