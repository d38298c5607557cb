// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sets up a git source, notifications and a staged upgrade from one file. @module */

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { commitOf } from "../../../adapters/git/testing_checkout.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import {
  NotificationSilence,
  NotificationTarget,
} from "../../../resources/notifications/notifications.ts";
import { StagedUpgradeConfig } from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { NEXT } from "../rollouts/operations.ts";
import { startFixture } from "../world/fixture.ts";
import { receiveNotifications } from "./notifications.ts";

const SMALL = { controlPlanes: 1, workers: 0, spares: 0 };
const REMOTE = "https://git.example/fleet.git";
const PASSWORD = "hush-password";
const UPGRADE = { clusters: ["later"], talosVersion: NEXT.talos };
const TARGET = { type: "webhook", url: "https://hook.example/ops", tokenSecret: "key" };

const WAITS = {
  gitsource: /secret set https:\S+ token/,
  notificationtarget: /secret set https:\S+ key/,
  stagedupgradeconfig: /"later" does not exist/,
};

function document({ type }: ResourceType, id: string, spec: object): string {
  return `---\nmetadata: {type: ${type}, id: ${id}}\nspec: ${JSON.stringify(spec)}\n`;
}

function fileWith(time: string): string {
  return document(GitSource, "main", { url: REMOTE, passwordSecret: "token", interval: time }) +
    document(NotificationTarget, "main", { ...TARGET, delay: time }) +
    document(StagedUpgradeConfig, "main", { ...UPGRADE, soak: time });
}

Deno.test("one apply sets up a source, notifications and an upgrade", async (t) => {
  await using fixture = await startFixture(SMALL);
  const { site, world } = fixture;
  await receiveNotifications(fixture);

  await t.step("explain names the missing secrets and the missing cluster", async () => {
    const applied = await fixture.ctl("apply -f FILE", fileWith("11m"));
    strictEqual(applied.match(/ created$/gm)?.length, 3, applied);
    await fixture.wait(0.5);
    for (const [type, wait] of Object.entries(WAITS)) {
      match((await fixture.attempt(`explain ${type} main`)).output, wait);
    }
  });

  await t.step(
    "with its secret, the source applies a target, a silence and an upgrade",
    async () => {
      world.head = commitOf({
        "all.yaml": document(NotificationSilence, "git", { target: "git", duration: "1h" }) +
          document(NotificationTarget, "git", TARGET) +
          document(StagedUpgradeConfig, "git", UPGRADE),
      });
      await fixture.ctl(`secret set ${REMOTE} token --from-file FILE`, PASSWORD);
      const status = () => world.get(GitSourceStatus, "main").spec;
      await site.until(
        "the commit is applied before the next poll",
        () => status().appliedCommit === world.head.commit,
        60_000,
      );
      await fixture.ctl("source sync main");
      deepStrictEqual([status().code, status().drift, status().inventory.length], ["", [], 3]);
    },
  );

  await t.step("a change is compared, shown, recorded and reverted", async () => {
    const difference = await fixture.refused("diff -f FILE", fileWith("12m"));
    strictEqual(difference.match(/-.*11m\n *\+.*12m/g)?.length, 3, difference);
    await fixture.ctl("apply -f FILE", fileWith("12m"));
    await fixture.wait(0.1);
    strictEqual((await fixture.ctl("history")).match(/ updated .*main/g)?.length, 3);
    for (const type of Object.keys(WAITS)) {
      match(await fixture.ctl(`get ${type} main -o yaml`), /: 12m$/m);
      const change = await fixture.ctl(`history ${type} main --limit 1 -o name`);
      await fixture.ctl(`rollout undo change/${/^\d+$/m.exec(change)?.[0]}`);
    }
    await fixture.ctl("diff -f FILE", fileWith("11m"));
  });

  doesNotMatch(site.timeline, new RegExp(PASSWORD));
});

Deno.test("commands name the source that manages a target or a silence", async () => {
  await using fixture = await startFixture(SMALL);
  // A process gives each warning once, so each command has a source of its own.
  const commands = {
    a: "notification silence --end a",
    b: `notification create b --replace --type slack --url ${TARGET.url}`,
    c: "notification delete c",
  };
  fixture.world.head = commitOf({
    "a/all.yaml": document(NotificationSilence, "a", { duration: "1h" }),
    "b/all.yaml": document(NotificationTarget, "b", TARGET),
    "c/all.yaml": document(NotificationTarget, "c", TARGET),
  });
  for (const [name, command] of Object.entries(commands)) {
    await fixture.ctl(`source create ${name} ${REMOTE} --path ${name}`);
    await fixture.ctl(`rollout pause source/${name}`);
    match(await fixture.ctl(command), new RegExp(`warning: .* git source ${name} manages`));
  }
});
