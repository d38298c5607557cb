// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { refOf } from "../../../lib/cosi/resource.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { type Content, putResource } from "../../../lib/cosi/typed.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { Identity, User } from "../../../resources/auth/accounts.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { createOverlay } from "../../api/overlay.ts";
import { readerOfAll } from "../explain/cluster.ts";
import { predictAccess } from "./access.ts";
import { derive } from "./context.ts";

type Policy = Content<typeof AccessPolicy>["spec"];

const ROLES = { ann: "Reader", bob: "None", eve: "Admin" };

/** The effects of a change between two policies. A warning starts with "!". */
async function predict(was: Policy, is: Policy): Promise<string[]> {
  const before = createState({ store: openMemoryStore() }, []);
  for (const [name, role] of Object.entries(ROLES)) {
    await putResource(before, User, { id: name, spec: { role } });
    await putResource(before, Identity, { id: `${name}@x.org`, spec: { userId: name } });
  }
  for (const id of ["lab", "shop"]) await putResource(before, Cluster, { id, spec: {} });
  await putResource(before, AccessPolicy, { id: ACCESS_POLICY_ID, spec: was });
  const after = createOverlay(before);
  derive(after, AccessPolicy, ACCESS_POLICY_ID, { spec: is });
  const effects = await predictAccess({
    before,
    after,
    made: [{ index: 0, ref: refOf(AccessPolicy, ACCESS_POLICY_ID) }],
    filteredView: readerOfAll(before, 0),
    nowMs: 0,
    pause: () => Promise.resolve(),
  });
  return effects.map(({ text, weight }) => weight === undefined ? `! ${text}` : text);
}

const OF_BOB = { users: ["bob@x.org"], clusters: ["lab", "shop"], role: "Reader" };

Deno.test("a policy's preview names the accounts that gain a right, also through a pattern", async () => {
  const userGroups = { all: { users: [{ match: "*@x.org" }] } };
  const rules = [{ users: ["group/all"], clusters: ["shop"], role: "Operator" }];
  deepStrictEqual(await predict({}, { userGroups, rules }), [
    "Grants the role Operator, in place of Reader, on shop: ann@x.org.",
    "Grants the Kubernetes group system:masters on shop: ann@x.org, bob@x.org.",
    "Grants the role Operator on shop: bob@x.org.",
  ]);
});

Deno.test("a policy's preview names a lost membership, and a cluster that does not exist", async () => {
  const mistyped = { ...OF_BOB, clusters: ["lba", "shop"] };
  deepStrictEqual(await predict({ rules: [OF_BOB] }, { rules: [mistyped] }), [
    "Revokes the role Reader on lab: bob@x.org.",
    '! The access policy names the cluster "lba", which does not exist.',
  ]);
});

Deno.test("a policy's preview is silent about a rule that changes nobody's rights", async () => {
  const ofAdmin = { ...OF_BOB, users: ["eve@x.org"] };
  deepStrictEqual(await predict({ rules: [OF_BOB] }, { rules: [ofAdmin, OF_BOB] }), []);
});
