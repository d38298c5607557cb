// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, putResource } from "../../lib/cosi/typed.ts";
import { secureRandom } from "../../link/addresses.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { awaitsConsent, consentOf, verdictOf } from "../../resources/cluster/wipe_consent.ts";
import { ANNOTATION_WIPE_CONSENT } from "../../resources/labels.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import { seedState } from "../seed/seed.ts";
import { configWith, migrateWithKills } from "./testing.ts";
import { wipeConsents } from "./wipe_consents.ts";

async function storeRemoval(state: StateCore, id: string, stage?: string): Promise<void> {
  const annotations = stage ? { "batuta.altlinux.org/unplanned-removal": stage } : {};
  await putResource(state, MachineSetNode, { id, spec: {}, annotations });
  await state.teardown(refOf(MachineSetNode, id));
}

Deno.test("a removal that 0.7.0 has begun goes on or waits as before, and a later one gets no consent", async () => {
  const state = await migrateWithKills(wipeConsents, async (old) => {
    await putResource(old, RiskPolicy, { id: RISK_POLICY_ID, spec: {} });
    for (const stage of ["allowed", "held", "pending"]) await storeRemoval(old, stage, stage);
    await storeRemoval(old, "planned");
    const annotations = { [ANNOTATION_WIPE_CONSENT]: "plan" };
    await putResource(old, MachineSetNode, { id: "staying", spec: {}, annotations });
  });
  await seedState(state, configWith(), { version: "test", random: secureRandom });
  await state.teardown(refOf(MachineSetNode, "staying"));
  strictEqual(await wipeConsents.run(state), 0);
  deepStrictEqual(
    listResources(state, MachineSetNode).map(({ metadata: node }) => [
      node.id,
      consentOf(node) ?? verdictOf(node),
      awaitsConsent(node, true),
    ]),
    [
      ["allowed", "scale-down", false],
      ["held", "held", true],
      ["pending", undefined, true],
      ["planned", "earlier-release", false],
      ["staying", undefined, true],
    ],
  );
});
