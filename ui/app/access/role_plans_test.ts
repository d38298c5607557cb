// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { withMember } from "../../../access/policy/members.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { State } from "../../../proto/gen/cosi/resource_pb.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { IdentityStatus } from "../../../resources/auth/accounts.ts";
import type { Role } from "../../../resources/auth/roles.ts";
import { createApi } from "../../core/connection/api.ts";
import { toWire } from "../../core/preview/documents.ts";
import { creation } from "../../core/preview/steps.ts";
import { findRoleConflicts, planMember } from "./role_plans.ts";

const ANN = "ann@example.org";
const REMOVED = "carl@example.org";

/** Ann is an Auditor of the server, and an Operator of the cluster "one", as a removed user was. */
const api = createApi(async function* (_path, request) {
  const { input, output } = State.method.get;
  const { id } = fromBinary(input, request);
  if (id === REMOVED) throw new CodedError("notFound", "There is no such account");
  const member = { cluster: "one", role: "Operator" } as const;
  const spec = withMember(withMember(undefined, { ...member, name: ANN }), {
    ...member,
    name: REMOVED,
  });
  const { type, after } = id === ANN
    ? creation(IdentityStatus, ANN, { spec: { role: "Auditor" } })
    : creation(AccessPolicy, ACCESS_POLICY_ID, { spec });
  ok(after);
  yield toBinary(output, create(output, { resource: toWire(type, after) }));
});

Deno.test("a role that another user has changed is a conflict", async () => {
  match(
    String(await findRoleConflicts(api, ANN, "Reader", "Admin")),
    /Another user changed "role"/,
  );
  deepStrictEqual(await findRoleConflicts(api, ANN, "Auditor", "Admin"), []);
  deepStrictEqual(await findRoleConflicts(api, ANN, "Reader", "Auditor"), []);
});

Deno.test("a member's form overwrites no role that it has not shown", async () => {
  const outcomeOf = async (cluster: string, held: Role | undefined, role: Role) => {
    const { steps, problems } = await planMember(api, cluster, ANN, held, role);
    return problems?.join() ?? `${steps.length} write`;
  };
  match(await outcomeOf("one", "Reader", "Admin"), /Another user changed "role"/);
  match(await outcomeOf("two", "Reader", "Admin"), /Another user changed "role"/);
  match(await outcomeOf("one", undefined, "Reader"), /already a member of one, as Operator/);
  strictEqual(await outcomeOf("one", "Operator", "Admin"), "1 write");
  strictEqual(await outcomeOf("one", "Operator", "None"), "1 write");
  strictEqual(await outcomeOf("two", undefined, "Reader"), "1 write");
});

Deno.test("a new member does not inherit the rules of a removed user", async () => {
  const { steps, problems } = await planMember(api, "two", REMOVED, undefined, "Reader");
  deepStrictEqual(steps, []);
  match(String(problems), /already names "carl@example.org": it has the role Operator on one/);
});
