// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { deepEqual, equal } from "node:assert/strict";
import { AccessPolicySpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { compileGlob } from "../../lib/lang/glob.ts";
import { checkPolicy } from "./policy.ts";

function problemsOf(spec: MessageInitShape<typeof AccessPolicySpecSchema>): string[] {
  const problems: string[] = [];
  checkPolicy(
    create(AccessPolicySpecSchema, spec),
    (field, rule) => problems.push(`${field} ${rule}`),
  );
  return problems;
}

const inGroups = (...groups: string[]) => ({ impersonate: { groups } });

const POLICY = {
  userGroups: {
    staff: { users: [{ match: "*@Example.com" }, { name: "ci" }] },
    senior: { users: [{ labelSelectors: ["level=2", "team/ops="] }] },
  },
  clusterGroups: { dev: { clusters: [{ match: "dev-*" }, { name: "lab" }] } },
  rules: [
    {
      users: ["group/staff"],
      clusters: ["group/dev"],
      role: "Reader",
      kubernetes: inGroups("view"),
    },
    {
      users: ["group/senior"],
      clusters: ["lab", "prod"],
      role: "operator",
      kubernetes: inGroups("ops"),
    },
  ],
};

function test(
  user: string,
  labels: Record<string, string>,
  cluster: string,
  role: string,
  ...groups: string[]
) {
  return {
    name: cluster,
    user: { name: user, labels },
    cluster: { name: cluster },
    expected: { role, kubernetes: inGroups(...groups) },
  };
}

Deno.test("a policy gives the highest role and all groups of the rules that match", () => {
  const tests = [
    test("A@example.COM", {}, "dev-1", "Reader", "view"),
    test("ci@serviceaccount.omni.sidero.dev", {}, "lab", "Reader", "view"),
    test("a@example.com", { "level": "2", "team/ops": "" }, "lab", "Operator", "view", "ops"),
    test("a@example.com", { level: "2" }, "prod", "None"),
    test("a@example.com.example.org", {}, "lab", "None"),
    test("a@example.com", {}, "my-dev-1", "None"),
  ];
  deepEqual(problemsOf({ ...POLICY, tests }), []);
});

Deno.test("checkPolicy() reports a failing policy test with the actual result", () => {
  deepEqual(problemsOf({ ...POLICY, tests: [test("a@example.com", {}, "lab", "Admin")] }), [
    'spec.tests[0] ("lab") fails: it expects the role Admin, the rules give Reader',
    'spec.tests[0] ("lab") fails: it expects the groups [], the rules give ["view"]',
  ]);
});

Deno.test("checkPolicy() reports all errors at once", () => {
  const problems = problemsOf({
    userGroups: {
      a: { users: [{}, { name: "a", match: "b" }, { match: "[a" }, { labelSelectors: [""] }] },
    },
    rules: [{ users: ["group/constructor", "*"], role: "Auditor", kubernetes: inGroups("a\r\nb") }],
    tests: [{}],
  });
  deepEqual(problems.map((problem) => problem.split(" ")[0]), [
    "spec.usergroups.a.users[0]",
    "spec.usergroups.a.users[1]",
    "spec.usergroups.a.users[2].match",
    "spec.usergroups.a.users[3].labelselectors",
    "spec.rules[0].role",
    "spec.rules[0].kubernetes.impersonate.groups",
    "spec.rules[0].users[0]",
    "spec.rules[0].users[1]",
    "spec.rules[0].clusters",
    "spec.tests[0]",
  ]);
});

Deno.test("compileGlob() matches whole texts as the shell does", () => {
  const cases = [
    ["*", "", true],
    ["a*b*c", "a.b@b-c", true],
    ["a*b", "abc", false],
    ["a?", "a", false],
    ["a.c", "abc", false],
    ["[a-c]x", "bx", true],
    ["[!a-c]x", "bx", false],
    ["[]-]", "-", true],
    ["\\*", "a", false],
    ["\\*", "*", true],
    [`${"*a".repeat(40)}b`, "a".repeat(200), false],
    ["a\\", "a", undefined],
  ] as const;
  for (const [pattern, text, expected] of cases) {
    equal(compileGlob(pattern)?.(text), expected, pattern);
  }
});
