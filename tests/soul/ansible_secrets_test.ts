// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Follows the advice of the Ansible modules that refuse to leave a secret readable. @module */

import { doesNotMatch, match, strictEqual } from "node:assert/strict";
import { findProgram, runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { BATUTA } from "../support/program.ts";
import { writeFiles } from "../support/write_files.ts";
import { NEEDS_ANSIBLE } from "./role_site.ts";

/** Ansible's `cron` looks for `crontab`, but does not run it for a `cron_file`. */
const SETUP = `mkdir bin repos; ln -s /bin/false bin/crontab
  git init -q -b main origin
  git -C origin -c user.name=a -c user.email=a@example.org commit -qm a --allow-empty
  git clone -q origin old`;

Deno.test("Ansible's git, cron and yum_repository keep a secret private (needs ansible-core)", {
  ignore: NEEDS_ANSIBLE.ignore || !findProgram("git"),
}, async () => {
  using folder = openFolder();
  const { at } = folder;
  await folder.sh(SETUP);
  const url = "vault:a/b#url";
  const ansible = (name: string, params: object) => ({ module: `ansible.builtin.${name}`, params });
  const git = (name: string, more = {}) => ansible("git", { repo: url, dest: at(name), ...more });
  const cron = ansible("cron", { name: "a", user: "root", job: url, cron_file: at("jobs") });
  const yum = (more = {}) =>
    ansible("yum_repository", {
      name: "a",
      description: "a",
      baseurl: url,
      reposdir: at("repos"),
      ...more,
    });
  const apply = async (tasks: readonly object[]) => {
    writeFiles(at("."), {
      "secrets": `a/b: {url: "file://me:hush@localhost${at("origin")}"}`,
      "part/destiny.yml": "name: part",
      "part/tasks/main.yml": JSON.stringify(tasks),
    });
    const { code, stdout, stderr } = await runProgram(
      [...BATUTA, "soulctl", "apply", "part", "--secrets=secrets"],
      {
        cwd: at("."),
        env: {
          ...Deno.env.toObject(),
          PATH: `${at("bin")}:${Deno.env.get("PATH")}`,
          SOUL_PLUGIN_CACHE: at("cache"),
          XDG_STATE_HOME: at("state"),
        },
      },
    );
    strictEqual(code, 0, stdout + stderr);
    doesNotMatch(stdout + stderr, /hush/);
    return stdout;
  };
  const listSecrets = () =>
    folder.sh("grep -ls hush jobs repos/a.repo new/.git/config old/.git/config || :");

  const refused = [git("new"), git("old", { umask: "0077" }), cron, yum()];
  const said = await apply(refused.map((task) => ({ ...task, failed_when: false })));
  strictEqual(await listSecrets(), "");
  match(said, /(?:would leave the task's secret[^]*){4}/);

  await apply([
    git("new", { umask: "0077" }),
    { module: "core.directory.present", params: { path: at("old/.git"), mode: "0700" } },
    git("old"),
    { module: "core.file.present", params: { path: at("jobs"), mode: "0600" } },
    cron,
    yum({ mode: "0600" }),
    // Later runs are not refused.
    git("new", { umask: "0077" }),
    cron,
  ]);
  strictEqual(await listSecrets(), "jobs\nrepos/a.repo\nnew/.git/config\nold/.git/config");
  strictEqual(
    await folder.sh("stat -c %a jobs repos/a.repo new/.git old/.git"),
    "600\n600\n700\n700",
  );
});
