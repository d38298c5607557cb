// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { AccessPolicySpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { accessReader, describeOtherAccess, listMembers, withMember } from "./members.ts";

const ANN = "ann@example.org";
const WRITTEN = create(AccessPolicySpecSchema, {
  userGroups: { all: { users: [{ match: "*" }] } },
  rules: [
    { users: ["group/all"], clusters: ["shop"], role: "Reader" },
    { users: [ANN, "bob@example.org"], clusters: ["shop"], role: "Reader" },
    { users: [ANN], clusters: ["shop", "edge"], role: "Operator" },
    { users: [ANN], clusters: ["shop"], kubernetes: { impersonate: { groups: ["dev"] } } },
    { users: [ANN], clusters: ["edge"], role: "Reader" },
  ],
  tests: [{ name: "kept" }],
});

Deno.test("adding, changing and removing a member leaves every other part of the policy", () => {
  const added = withMember(WRITTEN, { name: " Ann@Example.org", cluster: "shop", role: "Reader" });
  const changed = withMember(added, { name: ANN, cluster: "shop", role: "Admin" });
  deepStrictEqual({ ...changed, rules: changed.rules.slice(0, -1) }, WRITTEN);
  const { users, clusters, role } = changed.rules.at(-1) ?? {};
  deepStrictEqual([users, clusters, role], [[ANN], ["shop"], "Admin"]);
  deepStrictEqual([listMembers(WRITTEN, "shop"), listMembers(changed, "shop")], [[], [ANN]]);
  deepStrictEqual(withMember(changed, { name: ANN, cluster: "shop", role: "None" }), WRITTEN);
});

Deno.test("a lower role replaces every membership of the account, however it is spelled", () => {
  const policy = create(AccessPolicySpecSchema, {
    rules: ["CI", "ci@serviceaccount.omni.sidero.dev"].map((name) => (
      { users: [name], clusters: ["shop"], role: "Operator" }
    )),
  });
  const { rules } = withMember(policy, { name: "ci", cluster: "shop", role: "Reader" });
  deepStrictEqual(rules.map(({ users, role }) => [users, role]), [[["CI"], "Reader"]]);
});

Deno.test("the rules and the own role that outrank a membership are named", () => {
  const access = accessReader(WRITTEN, "edge")({ identity: ANN, labels: {} });
  deepStrictEqual(access, { member: "Reader", rules: [{ number: 3, role: "Operator" }] });
  deepStrictEqual(describeOtherAccess(access, "Reader", "None"), [
    "has the role Reader on all clusters",
    "has the role Operator by rule 3 of the access policy",
  ]);
  deepStrictEqual(describeOtherAccess(access, "Reader", "Operator"), []);
});
