// SPDX-License-Identifier: AGPL-3.0-or-later

// The credentials of git sources and notification targets, when their resources are edited.

import { deepEqual, doesNotMatch, equal, match, rejects } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../adapters/git/testing.ts";
import { NotificationService } from "../../proto/gen/batuta/notification_pb.ts";
import { SecretService } from "../../proto/gen/batuta/secret_pb.ts";
import { ConfigSecret, secretNameOf } from "../../resources/config/config_secret.ts";
import { GitSource } from "../../resources/git_sources/git_source.ts";
import {
  NotificationSilence,
  NotificationTarget,
} from "../../resources/notifications/notifications.ts";
import { StagedUpgradeConfig } from "../../resources/staged_upgrades/staged_upgrade_config.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { startSourceSite } from "./git_source_site.ts";

Deno.test("credentials", async (test) => {
  await using site = await startSourceSite();
  await using repository = await createRepository();
  await using other = await serveHttps(repository);
  const { admin: { state, channel }, git: { remote: { url } } } = site;
  const secrets = createClient(SecretService, channel);
  const targets = createClient(NotificationService, channel);
  const [ca, name] = [`${site.git.remote.ca}\n${other.remote.ca}`, "git.fleet.password"];
  equal((await site.add()).code, "");

  await test.step("follow no other CA: in the source, in a target, or by a revert", async () => {
    const spec = { url, ca, path: "fleet", account: "gitops", passwordSecret: name };
    await putResource(state, GitSource, { id: "fleet", spec });
    equal((await site.sync()).code, "GitSecretMissing");
    const bearer = { type: "alertmanager", url, ca, tokenSecret: name };
    await putResource(state, NotificationTarget, { id: "bearer", spec: bearer });
    await rejects(targets.test({ name: "bearer" }), /missing for this URL and CA/);
    await targets.remove({ name: "bearer" });
    await secrets.set({ cluster: url, name, value: "wrong" });
    await rejects(secrets.set({ cluster: url, name, restoreVersion: 1 }), /but not 1/);
    await secrets.set({ cluster: url, name, value: GIT_PASSWORD });
    equal((await site.sync()).code, "");
  });

  await test.step("of a source's account run the staged upgrades that it applies", async () => {
    const metadata = { type: StagedUpgradeConfig.type, id: "git" };
    const spec = { clusters: ["later"], talosVersion: "1.12.9" };
    equal((await site.push({ "fleet/upgrade.yaml": JSON.stringify({ metadata, spec }) })).code, "");
    equal(peekResource(site.server.state, StagedUpgradeConfig, "git")?.spec.runAs?.name, "gitops");
  });

  await test.step("that add has stored are deleted with their resource, and no others", async () => {
    const names = () =>
      site.server.state.snapshot(ConfigSecret).map(({ metadata }) => secretNameOf(metadata)).sort();
    await secrets.set({ cluster: url, name: "by-hand", value: "kept" });
    await targets.add({ name: "ops", settings: { type: "slack" }, credentials: { url } });
    // Its controller has now seen the target.
    await rejects(targets.test({ name: "ops" }), /Cannot notify/);
    deepEqual(names(), ["by-hand", name, "notification.ops.url"]);
    await state.teardownAndDestroy(refOf(GitSource, "fleet"));
    await state.teardownAndDestroy(refOf(NotificationTarget, "ops"));
    deepEqual(names(), ["by-hand"]);
  });

  await test.step("are not in the audit log, which has the settings and a target's origin", async () => {
    const spec = { type: "webhook", url: "http://127.0.0.1:1/hook", tokenSecret: "key" };
    await putResource(state, NotificationTarget, { id: "hook", spec });
    await putResource(state, NotificationSilence, {
      id: "a",
      spec: { target: "hook", duration: "1h" },
    });
    const chunks = await Array.fromAsync(site.admin.management.readAuditLog({}));
    const audit = chunks.map(({ auditLog }) => new TextDecoder().decode(auditLog)).join("");
    match(audit, /"git_source":\{"url":"https:[^}]*"account":"gitops","allow_destructive":false/);
    match(audit, /"notification":\{"type":"webhook","destination":"http:[^}]*"severity":"info"/);
    match(audit, /"notification":\{"target":"hook"[^}]*"seconds":3600/);
    doesNotMatch(audit, new RegExp(`/hook|${GIT_PASSWORD}`));
  });
});
