// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { roleByRules } from "../../access/sign_in/role_rules.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { newMetadata, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { IdentityLabelRule } from "../../resources/auth/label_rule.ts";
import { ClusterConfigVersionContract, contractIn } from "../../resources/cluster/contract.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import { seedState } from "../seed/seed.ts";
import { inactiveResources } from "./inactive_resources.ts";
import { configWith, migrateWithKills } from "./testing.ts";
import { secureRandom } from "../../link/addresses.ts";

const OF_USER = { "oidc.batuta.altlinux.org/groups/ops": "" };

async function storeRequests(state: StateCore): Promise<void> {
  await putResource(state, ClusterConfigVersionContract, { id: "a", spec: { version: "v1.14" } });
  await putResource(state, IdentityLabelRule, {
    id: "ops",
    spec: {
      matchLabels: ["oidc.omni.sidero.dev/groups/ops"],
      assignRole: "Admin",
      updateOnEachLogin: true,
    },
  });
}

function effectsOf(state: StateCore): unknown[] {
  return [
    contractIn(peekResource(state, ClusterConfigVersionContract, "a")),
    roleByRules(state, OF_USER, "each"),
  ];
}

Deno.test("contracts and label rules that 0.7.0 stored keep their content, and have no effect", async () => {
  const state = await migrateWithKills(inactiveResources, async (old) => {
    await putResource(old, RiskPolicy, { id: RISK_POLICY_ID, spec: {} });
    await storeRequests(old);
    const metadata = newMetadata(IdentityLabelRule, "malformed");
    await old.create({ metadata, protoSpec: Uint8Array.of(10, 9), yamlSpec: "" });
  });
  deepStrictEqual(effectsOf(state), [undefined, "None"]);
  strictEqual(peekResource(state, ClusterConfigVersionContract, "a")?.spec.version, "v1.14");
  strictEqual(peekResource(state, IdentityLabelRule, "ops")?.spec.assignRole, "Admin");
  deepStrictEqual(peekResource(state, IdentityLabelRule, "malformed")?.metadata.annotations, {
    "batuta.altlinux.org/inactive": "Cgk=",
  });
});

Deno.test("those that this release has stored stay in effect over a restart", async () => {
  const state = await migrateWithKills(inactiveResources, async (current) => {
    await seedState(current, configWith(), { random: secureRandom, version: "0" });
    await storeRequests(current);
  }, false);
  deepStrictEqual(effectsOf(state), ["v1.14", "Admin"]);
});
