// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Follows the pages on `soulctl` without a Keeper. Every host is this computer. @module */

import { readExample } from "../support/manual_pages.ts";
import { openShell } from "../support/manual_shell.ts";
import { writeFiles } from "../support/write_files.ts";
import { followExample, translate } from "./follow_page.ts";

const LOCAL = "ansible_connection=local";

Deno.test("the page on SSH shows the dry run of its inventory", async () => {
  await using cleanup = new AsyncDisposableStack();
  const [page, shell] = ["docs/soul-stack/ssh.md", await openShell("", cleanup)];
  const [groups] = readExample(page, "[all:vars]").split("[all:vars]");
  writeFiles(shell.home, { "hosts.ini": `${groups}[all:vars]\n${LOCAL}\n` });
  await followExample(shell, page, "--dry-run", { names: translate({ "/srv/hello": shell.home }) });
});

Deno.test("the page on the journal shows the entry of a failed restart", async () => {
  await using cleanup = new AsyncDisposableStack();
  const shell = await openShell("", cleanup);
  writeFiles(shell.home, {
    hosts: `web1 ${LOCAL}\n`,
    "app/service.yml":
      "{name: app, fail_on_exit_code: true, state_schema_version: 1, state_schema: {type: object}}",
    "app/scenario/deploy/main.yml": `{name: deploy, create: true, tasks: [
      {name: Restart, serial: 1, module: core.cmd.shell, params: {cmd: ./restart shop}}]}`,
  });
  await shell.run(
    "the deployment",
    "soulctl apply app deploy -I hosts --state app.json",
    "failure",
  );
  await followExample(shell, "docs/soul-stack/journal.md", "journal list");
});
