// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual, throws } from "node:assert/strict";
import type { Host } from "../host/host.ts";
import { openFolder } from "../testing.ts";
import { type Args, secretModeOf } from "./ansible_secrets.ts";

const REPO = "https://me:key@example.org/a.git";

function decide(name: string, args: Args, hasSecret = true) {
  const host = { hasSecret, warnings: new Set<string>() } as Host;
  const mode = secretModeOf(`ansible.builtin.${name}`, args, host);
  return { mode, warnings: [...host.warnings].join() };
}

Deno.test("an Ansible module that would leave its secret readable is refused, with advice", async () => {
  using folder = openFolder();
  await folder.sh("mkdir -p old/.git; touch jobs");
  const refused: [string, Args, RegExp][] = [
    ["git", { repo: REPO, dest: folder.at("new") }, /core\.git\.pulled.*umask/],
    ["git", { name: REPO, dest: folder.at("old") }, /core\.git\.pulled/],
    ["git", { repo: REPO, dest: folder.at("old"), umask: "0077" }, /\.git mode: "0700"/],
    ["cron", { job: "key", cron_file: folder.at("jobs") }, /core\.cron\.present/],
    ["cron", { job: "key", cron_file: "no-such-file" }, /core\.cron\.present/],
    ["apt_repository", { repo: `deb ${REPO} a b` }, /core\.repo\.present.*mode/],
    ["deb822_repository", { uris: REPO }, /core\.repo\.present/],
    ["yum_repository", { password: "key", mode: null }, /core\.repo\.present/],
  ];
  for (const [name, args, advice] of refused) {
    throws(() => decide(name, args), advice);
    strictEqual(decide(name, args, false).mode, undefined);
  }
});

Deno.test("an Ansible module runs if it stores no secret, stores it privately, or names a mode", async () => {
  using folder = openFolder();
  await folder.sh("mkdir -p old/.git open/.git; touch jobs; chmod go= jobs old/.git");
  const dest = folder.at("new");
  const allowed: [string, Args][] = [
    ["git", { repo: REPO, dest, umask: "0027" }],
    ["git", { repo: REPO, dest: folder.at("old") }],
    ["git", { repo: REPO, dest: folder.at("open"), umask: "0022" }],
    ["git", { repo: REPO, clone: false, update: false }],
    ["git", { repo: "ssh://git@example.org/a.git", dest }],
    ["git", { repo: "git@example.org:a.git", dest }],
    ["git", { repo: "https://example.org/a.git", dest }],
    ["cron", { job: "key" }],
    ["cron", { job: "key", cron_file: folder.at("jobs") }],
    ["cron", { cron_file: "no-such-file", state: "absent" }],
    ["yum_repository", { password: "key", mode: "0644" }],
    ["apt_repository", { repo: REPO, state: "absent" }],
  ];
  for (const [name, args] of allowed) strictEqual(decide(name, args).mode, undefined);
});

Deno.test("a download with a secret into a directory announces that its file becomes private", () => {
  using folder = openFolder();
  const { mode, warnings } = decide("get_url", { url: REPO, dest: folder.at(".") });
  strictEqual(mode, "go-rwx");
  match(warnings, /other users cannot read.*set owner, group or mode/);
  strictEqual(decide("get_url", { url: REPO, dest: folder.at("new") }).warnings, "");
});
