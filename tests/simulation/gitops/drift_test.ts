// SPDX-License-Identifier: AGPL-3.0-or-later

/** Another tool reconfigures a worker. Only a change whose risk is approved undoes that. @module */

import { doesNotMatch, match, ok } from "node:assert/strict";
import { commitOf } from "../../../adapters/git/testing_checkout.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER_MACHINE } from "../../../resources/labels.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import { applyPatches } from "../../../talos/config/patch/patch.ts";
import { fullTest } from "../../support/full_tier.ts";
import { NEXT } from "../rollouts/operations.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { IN_CLUSTER } from "../world/user.ts";

const SMALL = { controlPlanes: 1, workers: 1, spares: 0 };

function configOf(fixture: Fixture): string {
  return fixture.machine("worker-1").config?.text ?? "";
}

function hasDrift(fixture: Fixture): boolean {
  const { id } = fixture.machine("worker-1");
  return fixture.world.get(ClusterMachineConfigStatus, id).spec.drift !== undefined;
}

async function drift(fixture: Fixture): Promise<void> {
  const patch = "machine: {nodeLabels: {by: hand}}";
  fixture.editByHand("worker-1", (text) => applyPatches(text, [patch]));
  await fixture.site.until("the drift is reported", () => hasDrift(fixture));
}

/** The worker waits with its drift, and gets this text once the risk is approved. */
async function approve(fixture: Fixture, text: string): Promise<void> {
  const { site, world } = fixture;
  await site.until("the worker waits", () => site.waitCodes.includes("ConfigDrift"));
  await fixture.wait(2);
  match(configOf(fixture), /by: hand/);
  await fixture.ctl(`rollout approve ${world.get(ClusterRiskStatus).spec.risks[0]?.id}`);
  await site.until(`the worker has ${text}`, () => configOf(fixture).includes(text));
  doesNotMatch(configOf(fixture), /by: hand/);
}

Deno.test("a reboot keeps the drift, and a patch undoes it once that is approved", async () => {
  await using fixture = await startFixture(SMALL);
  const worker = fixture.machine("worker-1");
  await drift(fixture);
  worker.reboot();
  await fixture.wait(3);
  ok(worker.isReady);
  match(configOf(fixture), /by: hand/);
  const labels = { ...IN_CLUSTER, [LABEL_CLUSTER_MACHINE]: worker.id };
  const file = JSON.stringify({
    metadata: { type: ConfigPatch.type, id: "rack", labels },
    spec: { data: "machine: {nodeLabels: {rack: east}}" },
  });
  match(await fixture.ctl("apply -f FILE", file), /drift in machine.nodeLabels/);
  await approve(fixture, "rack: east");
});

fullTest(
  "the plan of an upgrade names the drift, and the upgrade goes on once that is approved",
  async () => {
    await using fixture = await startFixture(SMALL);
    await drift(fixture);
    match(
      await fixture.ctl(`cluster upgrade one --kubernetes ${NEXT.kubernetes} --no-wait`),
      /drift in machine/,
    );
    await approve(fixture, `kubelet:v${NEXT.kubernetes}`);
  },
);

Deno.test("a git source keeps the drift until its commit is approved", async () => {
  await using fixture = await startFixture(SMALL);
  await fixture.patch("rack", "machine: {nodeLabels: {rack: east}}", "--set workers --wait");
  await drift(fixture);
  const template = await fixture.ctl("template export");
  fixture.world.head = commitOf({ "one.yaml": template });
  await fixture.ctl("source create fleet https://git.example/fleet.git");
  await fixture.wait(2);
  ok(hasDrift(fixture));
  fixture.world.head = commitOf({ "one.yaml": template.replace("east", "west") });
  await fixture.ctl("source sync fleet");
  await approve(fixture, "rack: west");
});
