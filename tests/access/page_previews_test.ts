// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The web interface previews a change of an account or a policy as `ctl` does. A command without
// `--dry-run` runs after its preview, and must be the page's equivalent command.

import { match, ok, strictEqual } from "node:assert/strict";
import { createAccount } from "../../access/accounts/users.ts";
import { poll } from "../../lib/cosi/testing_until.ts";
import { createResource, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../resources/auth/access_policy.ts";
import { IdentityStatus } from "../../resources/auth/accounts.ts";
import { identityOf } from "../../resources/auth/names.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import {
  planRole,
  planServiceAccountRemoval,
  planUser,
  planUserRemoval,
} from "../../ui/app/access/account_plans.ts";
import { planMember } from "../../ui/app/access/role_plans.ts";
import { type Api, createApi } from "../../ui/core/connection/api.ts";
import { computePreview } from "../../ui/core/preview/preview_result.ts";
import type { Plan } from "../../ui/core/preview/proposal.ts";
import { removal, update } from "../../ui/core/preview/steps.ts";
import { batutaCommand } from "../support/program.ts";
import { assertSamePreview } from "../support/same_preview.ts";
import { startSecured } from "../support/secured_server.ts";

const [ANN, BOB, DEPLOY] = ["ann@example.org", "bob@example.org", identityOf("deploy")];
const INVITATION = `user create ${ANN} --role Reader`;

/** The command, the page's way to do the same, a part of what both must say, and the text of `FILE`. */
type Row = readonly [string, (api: Api) => Promise<Plan>, RegExp, string?];

async function getPolicy(api: Api) {
  const stored = await api.find(AccessPolicy, ACCESS_POLICY_ID);
  ok(stored);
  return stored;
}

/** An edit that leaves the policy with one rule, which makes this user an Operator. */
function policyEdit(user: string, cluster: string, expected: RegExp): Row {
  const spec = { rules: [{ users: [user], clusters: [cluster], role: "Operator" }] };
  return [
    "apply -f FILE --dry-run",
    async (api) => ({ steps: [update(AccessPolicy, await getPolicy(api), { spec })] }),
    expected,
    JSON.stringify({ metadata: { type: AccessPolicy.type, id: ACCESS_POLICY_ID }, spec }),
  ];
}

const ROWS: readonly Row[] = [
  policyEdit(BOB, "one", /^(?=[^]*Grants the role Operator.*bob@)(?=[^]*Revokes.*ann@)/),
  policyEdit(ANN, "oen", /exist.*oen|oen.*exist/),
  [
    `delete accesspolicy ${ACCESS_POLICY_ID} --dry-run`,
    async (api) => ({ steps: [removal(AccessPolicy, await getPolicy(api))] }),
    /Revokes the role Operator, leaving Reader, on one: ann@example.org/,
  ],
  [
    `user set-role ${BOB} --role Admin --cluster one`,
    (api) => planMember(api, "one", BOB, undefined, "Admin"),
    /Grants the role Admin.*bob@example.org/,
  ],
  [
    `user set-role ${BOB} --role Auditor`,
    (api) => planRole(api, BOB, { held: "Reader", role: "Auditor", isOwn: false }),
    /bob@example.org.*Auditor/,
  ],
  [INVITATION, (api) => planUser(api, ANN, "Reader", false), /ann@example.org.* already/],
  [`user delete ${ANN}`, (api) => planUserRemoval(api, ANN), /keeps the role Operator on one/],
  [INVITATION, (api) => planUser(api, ANN, "Reader", false), /has the role Operator on one/],
  [
    `${INVITATION} --inherit-access`,
    (api) => planUser(api, ANN, "Reader", true),
    /has the role Operator on one/,
  ],
  [
    "serviceaccount delete deploy",
    (api) => planServiceAccountRemoval(api, "deploy"),
    /keeps the role Operator on one/,
  ],
];

Deno.test("the page previews what the CLI does to accounts and policies", async (t) => {
  await using server = await startSecured({
    talosVersions: [{ version: "1.12.9", kubernetes: ["1.34.1"] }],
  });
  const { state } = server;
  const { channel, serviceKey } = await server.as("root", "Admin");
  await createResource(state, Cluster, "one", {
    spec: { talosVersion: "1.12.9", kubernetesVersion: "1.34.1" },
  });
  for (const identity of [ANN, BOB, DEPLOY]) {
    await createAccount(state, { identity, role: "Reader" });
  }
  const rules = [{ users: [ANN, DEPLOY], clusters: ["one"], role: "Operator" }];
  await putResource(state, AccessPolicy, { id: ACCESS_POLICY_ID, spec: { rules } });
  await poll(() => ok([ANN, BOB].every((id) => peekResource(state, IdentityStatus, id))));
  const api = createApi(async function* (path, request) {
    const call = channel.rawStream(path);
    await call.send(request);
    call.end();
    using _ = { [Symbol.dispose]: () => call.cancel() };
    yield* call.messages;
  });
  await using cleanup = new AsyncDisposableStack();
  const home = cleanup.adopt(
    await Deno.makeTempDir(),
    (at) => Deno.remove(at, { recursive: true }),
  );
  const env = {
    OMNI_ENDPOINT: server.endpoint,
    OMNI_SERVICE_ACCOUNT_KEY: serviceKey,
    XDG_CONFIG_HOME: home,
    NO_COLOR: "1",
  };
  for (const [line, plan, expected, text = ""] of ROWS) {
    await t.step(line, async () => {
      await Deno.writeTextFile(`${home}/file.yaml`, text);
      const preview = await computePreview(api, await plan(api));
      const words = line.split(" ").map((word) => word === "FILE" ? `${home}/file.yaml` : word);
      const { success, stdout, stderr } = await batutaCommand({
        args: ["ctl", ...words, "--yes"],
        env,
      }).output();
      const printed = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
      assertSamePreview(preview, { line, printed, hasFailed: !success }, expected);
      match(printed, expected);
      if (!line.endsWith("--dry-run")) strictEqual(preview.plan.command, `batuta ctl ${line}`);
    });
  }
});
