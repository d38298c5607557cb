// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, ok } from "node:assert/strict";
import { createResource, listResources, peekResource } from "../../lib/cosi/typed.ts";
import { isSecretName } from "../../lib/lang/secret_references.ts";
import { GitSourceSpecSchema } from "../../proto/gen/batuta/git_source_pb.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import {
  credentialIdsOf,
  GIT_SOURCE_CONTROLLER,
  GitSource,
} from "../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../resources/git_sources/git_source_status.ts";
import { gitSources } from "./git_sources.ts";
import { migrateWithKills } from "./testing.ts";

Deno.test("a git source keeps its account, credentials, host key and inventory", async () => {
  const long = "n".repeat(63);
  const state = await migrateWithKills(gitSources, async (state) => {
    const Old = { ...GitSource, schema: GitSourceSpecSchema, access: "hidden" as const };
    await createResource(state, Old, "fleet", {
      spec: {
        settings: { url: "https://git.test/a", account: "ci", intervalSeconds: 90 },
        credentials: { username: "bot", password: "zq9wk4-token" },
        webhookSecret: "zq9wk4-hook",
        userId: "7",
        suspended: true,
      },
    });
    await createResource(state, Old, long, {
      spec: {
        settings: { url: "git@git.test:a", account: "anonymous", hostKeys: ["SHA256:k"] },
        credentials: { sshPrivateKey: "zq9wk4-key" },
      },
    });
    await createResource(state, GitSourceStatus, "fleet", {
      spec: { appliedCommit: "c1", inventory: [{ id: "shop" }] },
    });
  });
  const [https, ssh] = listResources(state, GitSource).map(({ spec }) => spec);
  ok(https && ssh && isSecretName(ssh.sshKeySecret));
  deepStrictEqual(
    [https, ssh].flatMap(credentialIdsOf).map((id) =>
      peekResource(state, ConfigSecret, id)?.spec.value
    ),
    ["zq9wk4-token", "zq9wk4-hook", "zq9wk4-key"],
  );
  deepStrictEqual([
    https.account,
    https.runAs?.userId,
    https.username,
    https.interval,
    https.suspended,
  ], ["ci", "7", "bot", "90s", true]);
  deepStrictEqual([ssh.account, ssh.runAs?.name, ssh.hostKeys], ["", "anonymous", ["SHA256:k"]]);
  for (const { protoSpec } of state.snapshot(GitSource)) {
    doesNotMatch(new TextDecoder().decode(protoSpec), /zq9wk4/);
  }
  const status = peekResource(state, GitSourceStatus, "fleet");
  deepStrictEqual([status?.metadata.owner, status?.spec.inventory[0]?.commit], [
    GIT_SOURCE_CONTROLLER,
    "c1",
  ]);
});
