// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { createState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../resources/auth/access_policy.ts";
import { ANNOTATION_MANAGED_BY_GITOPS } from "../../resources/labels.ts";
import { createAccount, destroyAccount, findAccount } from "./users.ts";

type Policy = MessageInitShape<typeof AccessPolicy.schema>;

const BOB = { identity: "bob@example.org", role: "None" } as const;
const MEMBER = { users: ["Bob@Example.org"], clusters: ["prod"], role: "Operator" };
const OTHER = { users: ["ann@example.org"], clusters: ["prod"], role: "Reader" };
const IN_GIT = { [ANNOTATION_MANAGED_BY_GITOPS]: "git source fleet" };

/** Bob was created under this policy, and then deleted. */
async function afterDeletion(spec: Policy, annotations = {}): Promise<StateCore> {
  const state = createState({ store: openMemoryStore() }, []);
  await putResource(state, AccessPolicy, { id: ACCESS_POLICY_ID, spec, annotations });
  await createAccount(state, BOB);
  await destroyAccount(state, BOB.identity);
  return state;
}

function usersOfRules(state: StateCore): string[] | undefined {
  return peekResource(state, AccessPolicy, ACCESS_POLICY_ID)?.spec.rules
    .map(({ users }) => users.join());
}

Deno.test("a deleted account loses its memberships, and its name is free", async () => {
  const state = await afterDeletion({ rules: [MEMBER, OTHER] });
  deepStrictEqual(usersOfRules(state), ["ann@example.org"]);
  await createAccount(state, BOB);
});

Deno.test("a rule that outlasts its account goes to a new one only with consent", async () => {
  const tests = [{
    user: { name: BOB.identity },
    cluster: { name: "prod" },
    expected: { role: "Operator" },
  }];
  const cases: [Policy, object?][] = [
    [{ rules: [MEMBER] }, IN_GIT],
    [{ rules: [MEMBER], tests }],
    [{ rules: [{ ...MEMBER, users: [BOB.identity, "ann@example.org"] }] }],
    [{ rules: [{ ...MEMBER, kubernetes: { impersonate: { groups: ["ops"] } } }] }],
    [{
      rules: [{ ...MEMBER, users: ["group/ops"] }],
      userGroups: { ops: { users: [{ name: BOB.identity }] } },
    }],
  ];
  for (const [spec, annotations] of cases) {
    const state = await afterDeletion(spec, annotations);
    strictEqual(usersOfRules(state)?.length, 1);
    await rejects(
      createAccount(state, BOB),
      /inherit the role Operator.* on prod.*--inherit-access/,
    );
    strictEqual(findAccount(state, BOB.identity), undefined);
    await createAccount(state, { ...BOB, inheritAccess: true });
  }
});

Deno.test("a file that brings a removed membership back does not pass it on", async () => {
  const state = await afterDeletion({ rules: [MEMBER] });
  await putResource(state, AccessPolicy, { id: ACCESS_POLICY_ID, spec: { rules: [MEMBER] } });
  await rejects(createAccount(state, BOB), { code: "failedPrecondition" });
});

Deno.test("a pattern, and a rule for a future account, need no consent", async () => {
  const state = await afterDeletion({
    rules: [OTHER, { ...MEMBER, users: ["group/all"] }],
    userGroups: { all: { users: [{ match: "*@example.org" }] } },
  }, IN_GIT);
  await createAccount(state, BOB);
  await createAccount(state, { identity: "ann@example.org", role: "None" });
  strictEqual(usersOfRules(state)?.length, 2);
});
