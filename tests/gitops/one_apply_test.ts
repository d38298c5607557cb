// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Sets up a git source, notifications and a staged upgrade on an empty server from one file.

import { deepEqual, doesNotMatch, equal, match } from "node:assert/strict";
import { enrol } from "../../access/accounts/testing.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../adapters/git/testing.ts";
import { GitSourceService } from "../../proto/gen/batuta/git_source_pb.ts";
import { GitSource } from "../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../resources/git_sources/git_source_status.ts";
import {
  NotificationSilence,
  NotificationTarget,
} from "../../resources/notifications/notifications.ts";
import { StagedUpgradeConfig } from "../../resources/staged_upgrades/staged_upgrade_config.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../resources/system/controller_wait.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { startSecured } from "../support/secured_server.ts";
import { within } from "../support/server_process.ts";
import { runCtl } from "./site.ts";

function document({ type }: ResourceType, id: string, spec: object): string {
  return `---\nmetadata: {type: ${type}, id: ${id}}\nspec: ${JSON.stringify(spec)}\n`;
}

const UPGRADE = { clusters: ["later"], talosVersion: "1.12.9" };

Deno.test("one apply sets up a source, notifications and an upgrade", async (test) => {
  await using repository = await createRepository();
  await using git = await serveHttps(repository);
  await using receiver = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => new Response(),
  );
  await using server = await startSecured({
    talosVersions: [{ version: "1.12.9", kubernetes: ["1.34.1"] }],
  });
  const { state } = server;
  const admin = await server.as("ci", "Admin");
  await enrol(state, "gitops", "Admin");
  const env = {
    BATUTA_ENDPOINT: server.endpoint,
    OMNI_SERVICE_ACCOUNT_KEY: admin.serviceKey,
    NO_COLOR: "1",
  };
  const run = (args: string, input = "") => runCtl(args.split(" "), input, env);
  const ctl = async (args: string, input = "", expected = 0): Promise<string> => {
    const { code, out, errors } = await run(args, input);
    equal(code, expected, out + errors);
    doesNotMatch(out + errors, new RegExp(GIT_PASSWORD));
    return out;
  };
  const { url, ca } = git.remote;
  const target = {
    type: "webhook",
    url: `http://127.0.0.1:${receiver.addr.port}/hook`,
    tokenSecret: "key",
  };
  const fileWith = (time: string): string =>
    document(GitSource, "main", {
      url,
      ca,
      account: "gitops",
      passwordSecret: "token",
      interval: time,
    }) +
    document(NotificationTarget, "main", { ...target, delay: time }) +
    document(StagedUpgradeConfig, "main", { ...UPGRADE, soak: time });
  const WAITS = {
    gitsource: /secret set https:\S+ token/,
    notificationtarget: /secret set http:\S+ key/,
    stagedupgradeconfig: /"later" does not exist/,
  };

  await test.step("explain names the missing secrets and the missing cluster", async () => {
    equal((await ctl("apply -f -", fileWith("11m"))).match(/ created$/gm)?.length, 3);
    await within(
      60_000,
      "all three wait",
      () =>
        listResources(state, ControllerWait).filter(({ metadata }) =>
          metadata.labels[LABEL_ITEM_ID] === "main"
        ).length >= 3,
    );
    for (const [type, wait] of Object.entries(WAITS)) {
      match((await run(`explain ${type} main`)).out, wait);
    }
  });
  await test.step("with its secret, the source applies a target, a silence and an upgrade", async () => {
    const commit = await repository.commit({
      "all.yaml": document(NotificationSilence, "git", { target: "git", duration: "1h" }) +
        document(NotificationTarget, "git", target) + document(StagedUpgradeConfig, "git", UPGRADE),
    });
    await ctl(`secret set ${url} token`, GIT_PASSWORD);
    await within(
      60_000,
      "the commit is applied",
      () => peekResource(state, GitSourceStatus, "main")?.spec.appliedCommit === commit,
    );
    deepEqual(listResources(state, StagedUpgradeConfig).map(({ spec }) => spec.runAs?.name), [
      "gitops",
      "ci",
    ]);
    const { status } = await createClient(GitSourceService, admin.channel).sync({ name: "main" });
    deepEqual([status?.code, status?.drift, status?.inventory.length], ["", [], 3]);
  });
  await test.step("a change is compared, shown, recorded and reverted", async () => {
    equal((await ctl("diff -f -", fileWith("12m"), 1)).match(/-.*11m\n *\+.*12m/g)?.length, 3);
    await ctl("apply -f -", fileWith("12m"));
    equal((await ctl("history")).match(/ updated .*main/g)?.length, 3);
    for (const type of Object.keys(WAITS)) {
      match(await ctl(`get ${type} main -o yaml`), /: 12m$/m);
      const change = await ctl(`history ${type} main --limit 1 -o name`);
      await ctl(`rollout undo change/${/^\d+$/m.exec(change)?.[0]} --yes`);
    }
    await ctl("diff -f -", fileWith("11m"));
  });
  await test.step("the audit log has the settings, and only the origin of a target", async () => {
    const chunks = await Array.fromAsync(admin.management.readAuditLog({}));
    const audit = chunks.map(({ auditLog }) => new TextDecoder().decode(auditLog)).join("");
    match(audit, /"git_source":\{"url":"https:[^}]*"account":"gitops","allow_destructive":false/);
    match(audit, /"notification":\{"type":"webhook","destination":"http:[^}]*"severity":"info"/);
    match(audit, /"notification":\{"target":"git"[^}]*"seconds":3600/);
    doesNotMatch(audit, /\/hook/);
  });
  await test.step("commands name the source that manages a target or a silence", async () => {
    await ctl("rollout pause source/main");
    const add = `notification create git --replace --type slack --url ${target.url}`;
    for (const command of ["notification silence --end git", add, "notification delete git"]) {
      const { code, errors } = await run(command);
      equal(code, 0, errors);
      match(errors, /warning: .* git source main manages/);
    }
  });
});
