// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { globSync } from "node:fs";
import { NEEDS_ANSIBLE, openRoleSite } from "./role_site.ts";
import { WEB_ROLE } from "./web_role.ts";

Deno.test(
  "a role applies, finds drift and keeps values as text (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    using site = openRoleSite(WEB_ROLE);
    const vars = { web_port: 81, web_title: "{{ 6 * 7 }}", web_sites: ["{{ 1 + 1 }}", "007"] };
    const first = await site.apply(0, vars);
    strictEqual(site.read("web.conf"), "port 81\nworkers <4>\ntitle {{ 6 * 7 }}\n");
    deepStrictEqual(["sites", "index.html", "restarts"].map(site.read), [
      "{{ 1 + 1 }}\n007\n",
      "Grüße\n",
      "restarted\n",
    ]);
    match(
      first,
      /changed: Write the configuration\n[^]*skipped: Configure Windows\nrunning .*: changed: handler restart web\n/,
    );
    strictEqual(first.match(/Configure Windows/g)?.length, 1, first);
    doesNotMatch(first, /\+007/, "the diff of a private file is withheld");

    Deno.writeTextFileSync(site.at("web.conf"), site.read("web.conf").replace("81", "82"));
    const check = await site.apply(3, vars, "--check");
    match(check, /ok: Copy the start page[^]*-port 82\n +\+port 81\n/);
    strictEqual(check.match(/-port 82/g)?.length, 1, check);
    match(site.read("web.conf"), /^port 82/);
    strictEqual(site.read("restarts"), "restarted\n");
    deepStrictEqual(
      globSync(["ansible/run-*", "ansible-runs/*"], { cwd: site.at("cache") }),
      [],
    );
  },
);

Deno.test(
  "the roles of a run share one Ansible, and their modules start no Python (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    // The parents of a module are its supervisor and the server of modules, which the runner has started.
    const tasks = `- shell: |
    pid=$PPID; for up in 1 2 3; do read _ _ _ pid _ </proc/$pid/stat; done
    echo $pid $(tr '\\0' '\\n' </proc/$pid/cmdline | grep -o 'runner.py$') {{ seen | default('unseen') }} >>{{ web_root }}/out
- set_fact: {"{{ 'se' ~ 'en' }}": leaked}`;
    using site = openRoleSite({ "roles/web/tasks/main.yml": tasks }, 2);
    await site.apply(0, {});
    match(site.read("out"), /^(\d+ runner.py unseen\n)\1$/);
  },
);
