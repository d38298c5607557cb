// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Rolls a bad and a good patch out to a fleet of emulated clusters, through the CLI.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { findResources } from "../../lib/cosi/typed.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { AppliedPatches, ConfigRollback } from "../../resources/config/config_rollback.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { hasEnded, StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import { has } from "../rollouts/empty_cluster.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { ctl, within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";
import { countReady, createLabeledCluster } from "../support/staged_fleet.ts";

const CLUSTERS = 30;
const BAD = "machine: {kubelet: {extraArgs: {max-podz: '200'}}}\n";
const GOOD = "machine: {kubelet: {extraArgs: {max-pods: '200'}}}\n";

Deno.test("a bad patch for 30 clusters touches one machine, which is healed", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const { server, state, startMachine } = await startSite(cleanup, 0);
  // The test cluster has a worker, and comes last by its name.
  const machines = Array.from(
    { length: CLUSTERS + 1 },
    (_, at) => startMachine({ hardware: hardwareOf(crypto.randomUUID(), at + 1) }),
  );
  const ids = machines.map(({ uuid }) => uuid);
  await createLabeledCluster(state, "test", "test", ids.slice(0, 2));
  for (const [at, id] of ids.slice(2).entries()) {
    await createLabeledCluster(state, `prod-${at + 1}`, "prod", [id]);
  }
  await within(
    2 * DEADLINE_MS,
    "the clusters are ready",
    async () =>
      await countReady(state) === CLUSTERS &&
      (await findResources(state, AppliedPatches)).filter(({ spec }) =>
          spec.passed && !spec.pending
        ).length === ids.length,
  );
  const original = machines.map(({ config }) => config);
  const touched = new Set<number>();
  const note = () =>
    machines.forEach(({ config }, at) => config !== original[at] && touched.add(at));
  cleanup.adopt(setInterval(note, 50), clearInterval);
  const file = await Deno.makeTempFile({ suffix: ".yaml" });
  cleanup.defer(() => Deno.remove(file));
  const patch = async (text: string, ...options: string[]) => {
    await Deno.writeTextFile(file, text);
    const waves = "-l env --waves env=test,25% --soak 0s --concurrency 10".split(" ");
    return await ctl(server, "fleet", "patch", "pods", "-f", file, ...waves, ...options);
  };
  const wait = (name: string) =>
    within(DEADLINE_MS, `${name} stops`, async () =>
      (await findResources(state, StagedUpgrade))
        .some(({ metadata, spec }) => metadata.id === name && (spec.needsUser || hasEnded(spec))))
      .then(() => ctl(server, "fleet", "status", name, "--wait"));

  await t.step("the first rollback stops it", async () => {
    const [started, plan] = await patch(BAD);
    strictEqual(started, 0, plan);
    match(plan, /^\+ +max-podz[^]*^1 \(canary\) +test +patch pods \(2 machines\)$/m);
    const [code, status] = await wait("patch-1");
    strictEqual(code, 1, status);
    match(status, /stopped by test: .* kubelet keeps exiting/);
    await within(
      DEADLINE_MS,
      "the machine is healed",
      async () =>
        (await findResources(state, ConfigRollback))[0]?.spec.isComplete === true &&
        machines.every((machine) => machine.view().isReady),
    );
    deepStrictEqual([...touched], [1]);
    deepStrictEqual(machines.map(({ config }) => config), original);
    strictEqual((await findResources(state, ConfigPatch)).length, 1);
    const [repeated, text] = await patch(BAD);
    strictEqual(repeated, 1, text);
    match(text, /"patch-1" has this change already/);
  });

  await t.step("the revert removes the patch, and changes no machine", async () => {
    const [code, text] = await ctl(server, "rollout", "undo", "fleet/patch-1");
    strictEqual(code, 0, text);
    strictEqual((await wait("revert-2"))[0], 0);
    deepStrictEqual(await findResources(state, ConfigPatch), []);
    deepStrictEqual([...touched], [1]);
  });

  await t.step("a good patch passes its canary, and waits for the approval", async () => {
    strictEqual((await patch(GOOD, "--approval", "after-canary"))[0], 0);
    const [code, status] = await wait("patch-3");
    strictEqual(code, 1, status);
    match(status, /needs you: wave 2 needs an approval/);
    deepStrictEqual(machines.filter(has("max-pods")), machines.slice(0, 2));
    strictEqual(touched.size, 2);
  });
});
