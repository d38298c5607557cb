// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the steps of the manual's workflow for pull requests, apart from its downloads. @module */

import assert from "node:assert/strict";
import { join } from "node:path";
import { parse } from "yaml";
import { hasProgram } from "../support/lab_server.ts";
import { readExampleFile } from "../support/manual_pages.ts";
import { openShell } from "../support/manual_shell.ts";

Deno.test("the workflow comments on a pull request, and fails on a risk (needs talosctl)", {
  ignore: !hasProgram("talosctl", "help"),
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const shell = await openShell("", cleanup, { GITHUB_STEP_SUMMARY: "summary.md", PR: "7" });
  const steps: { name?: string; run: string }[] =
    parse(readExampleFile("check-talos.yaml")).jobs.check.steps;
  const scriptOf = (wanted: string) => steps.find(({ name }) => name === wanted)?.run ?? "false";
  const write = (path: string, text: string) => {
    Deno.mkdirSync(join(shell.home, path, ".."), { recursive: true });
    Deno.writeTextFileSync(join(shell.home, path), text, { mode: 0o755 });
  };
  write("bin/gh", '#!/bin/sh\n[ "$1 $2 $3 $4" = "pr comment 7 --body-file" ] && cp "$5" posted.md');
  write("old/talos/patch.yaml", "machine: {env: {TZ: UTC}}");
  write("new/talos/patch.yaml", "machine: {kubelet: {extraConfig: {maxPods: many}}}");
  await shell.run("Render", scriptOf("Render"));
  await shell.run("Check", `sh -ec "$(cat <<'END'\n${scriptOf("Check")}END\n)"`, "failure");
  const comment = Deno.readTextFileSync(join(shell.home, "posted.md"));
  assert.match(comment, /^### batuta check: 1 serious finding\n\n.*2 of 2. Reboots: 2.\n/);
  assert.deepEqual(
    [...new Set(comment.match(/^[+-] {2,}\S.*/gm)?.map((line) => line.replace(/ +/, "")))],
    ["+extraConfig:", "+maxPods: many", "-env:", "-TZ: UTC"],
  );
  assert.doesNotMatch(comment, /LS0t/);
});
