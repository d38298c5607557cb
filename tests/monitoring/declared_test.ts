// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Sets up notifications and a staged upgrade from one file on an empty server.

import { doesNotMatch, equal, match } from "node:assert/strict";
import { startReceiver } from "../../server/services/notifications/testing_receiver.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { ctl, startServerProcess, TALOS_VERSION, within } from "../support/server_process.ts";

const fileOf = (url: string, time: string): string => `
metadata: {type: NotificationTargets.batuta.altlinux.org, id: ops}
spec: {type: slack, url: "${url}", urlSecret: hook, delay: ${time}}
---
metadata: {type: NotificationSilences.batuta.altlinux.org, id: rack}
spec: {target: ops, events: [MachineLost], duration: ${time}}
---
metadata: {type: StagedUpgradeConfigs.batuta.altlinux.org, id: spring}
spec: {selector: env, talosVersion: ${TALOS_VERSION}, waves: [50%], soak: ${time}}
`;

Deno.test("apply, get, diff, history, revert and explain work on targets, silences and staged upgrades", async () => {
  await using receiver = startReceiver();
  let path = "";
  await using server = await startServerProcess({
    prepare: (directory) => Deno.writeTextFile(path = `${directory}/input`, ""),
  });
  const run = async (command: string, expected = 0): Promise<string> => {
    const [code, output] = await ctl(server, ...command.split(" "));
    equal(code, expected, output);
    doesNotMatch(output, /hidden-path/);
    return output;
  };
  const withFile = (text: string, command: string, expected = 0) =>
    Deno.writeTextFile(path, text).then(() => run(`${command} ${path}`, expected));
  const explains = (what: string, pattern: RegExp) =>
    within(
      DEADLINE_MS,
      what,
      async () => pattern.test((await ctl(server, "explain", ...what.split(" ")))[1]),
    );
  const [first, second] = [fileOf(receiver.url, "1h"), fileOf(receiver.url, "2h")];

  const url = `${receiver.url}/hidden-path`;
  match(await withFile(fileOf(url, "1h"), "apply -f", 1), /the URL is a credential/);
  await withFile(first, "apply -f");
  await explains("stagedupgradeconfig spring", /no cluster matches the selector/);
  await explains("notificationtarget ops", /secret set \S+ hook/);
  await withFile(`${url}\n`, `secret set ${receiver.url} hook --from-file`);
  await run("notification test ops");
  equal(receiver.accepted[0]?.path, "/hidden-path");
  match(await run("get notificationsilencestatuses"), /rack +\d+ +true/);

  equal((await withFile(second, "diff -f", 1)).match(/^ +\+.*: 2h$/gm)?.length, 3);
  await withFile(second, "apply -f");
  equal((await run("history")).match(/updated/g)?.length, 3);
  for (
    const what of [
      "notificationtarget ops",
      "notificationsilence rack",
      "stagedupgradeconfig spring",
    ]
  ) {
    const change = await run(`history ${what} --limit 1 -o name`);
    await run(`rollout undo change/${/^\d+$/m.exec(change)?.[0]} --yes`);
  }
  equal((await withFile(first, "apply -f")).match(/unchanged$/gm)?.length, 3);
});
