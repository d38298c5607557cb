// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { readLines } from "../../soulstack/destiny/modules/wire.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { until } from "../keeper/agents.ts";
import { writeFiles } from "../support/write_files.ts";
import { NEEDS_ANSIBLE, openRoleSite } from "./role_site.ts";
import { VAULT_VALUE } from "./vault_texts.ts";

const TASKS = "roles/web/tasks/main.yml";

/** Changes a file, and then runs the variable `script`. Its handler fails while `broken` exists. */
const SCRIPTED = {
  [TASKS]: `
- {name: configure, lineinfile: {path: "{{ web_root }}/conf", line: a, create: true}, notify: changes}
- {name: script, shell: "cd {{ web_root }}; {{ script | default('true') }}", changed_when: false}
`,
  "roles/web/handlers/main.yml": `
- {name: restart, listen: changes, shell: "cd {{ web_root }}; [ ! -e broken ] && echo x >>restarts"}
`,
};

async function hasEnded(pid: string): Promise<boolean> {
  return /^(?:Z|$)/.test((await runProgram(["ps", "-o", "stat=", "-p", pid.trim()])).stdout.trim());
}

Deno.test(
  "a failed role leaves its handlers to the next run (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    using site = openRoleSite(SCRIPTED);
    match(
      await site.apply(1, { script: "echo broken >&2; exit 3" }),
      /Role "web" failed at "script" \(roles\/web\/tasks\/main.yml:3\): .*non-zero.*\n +broken/,
    );
    strictEqual(site.read("restarts"), "");
    await site.apply(1, { script: "exit 3" });
    strictEqual(site.read("restarts"), "");
    await site.apply(0, { script: "exit 0" });
    strictEqual(site.read("restarts"), "x\n");
  },
);

Deno.test(
  "a cancellation ends a role, whose handler is pending until it succeeds (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    using site = openRoleSite(SCRIPTED);
    const child = site.start({ script: "trap '' TERM; echo $$ >pid; exec sleep 600" });
    await until("the script runs", () => site.read("pid") !== "");
    let printed = "";
    for await (const line of readLines(child.stdout)) {
      if (/^running .*changed: configure/.test(line)) child.kill("SIGINT");
      printed += `${line}\n`;
    }
    await Promise.all([child.status, child.stderr.cancel()]);
    // At a user's first run, Ansible also warns that it has created its temporary folder.
    match(printed, /^ +stopped: script\n(?:.*remote_tmp.*\n)?.*"changes" is pending/m);
    await until("the script has ended", () => hasEnded(site.read("pid")));
    match(await site.apply(3, {}, "--check"), /changed: configure\n[^]*handler restart/);
    Deno.writeTextFileSync(site.at("broken"), "");
    match(await site.apply(1, {}), /failed at "handler restart"/);
    Deno.removeSync(site.at("broken"));
    await site.apply(0, {});
    strictEqual(site.read("restarts"), "x\n");
    await site.apply(0, {}, "--check");
  },
);

Deno.test(
  "a cancellation lets a role's package manager finish (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    using site = openRoleSite({
      [TASKS]: `[{apk: {root: "{{ web_root }}"}}, {command: "touch {{ web_root }}/later"}]`,
      "roles/web/library/apk.py": `from ansible.module_utils.basic import AnsibleModule
module = AnsibleModule({"root": {}})
module.run_command(["sh", "-c", "echo x >begun; sleep 5; echo x >done"], cwd=module.params["root"])
module.exit_json(changed=True)`,
    });
    const child = site.start({});
    await until("the module runs", () => site.read("begun") !== "");
    child.kill("SIGINT");
    ok(!(await child.output()).success);
    deepStrictEqual([site.read("done"), existsSync(site.at("later"))], ["x\n", false]);
  },
);

Deno.test(
  "a role hides secrets and the results of no_log (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    using site = openRoleSite({
      [TASKS]: `
- copy: {content: "{{ password }}", dest: "{{ web_root }}/out", mode: "0644"}
  no_log: true
- debug: {msg: "{{ password | upper }}"}
  no_log: "{{ hides }}"
- shell: cd {{ web_root }}; printf {{ role_path }} >play; readlink {{ role_path }}/../../.play.json | tr -d "\\n" >vars; grep -rls 'marke[d]-{' cache /proc/$PPID/cmdline /proc/$PPID/environ >leaks; true
- command: ls {{ item | upper | quote }}
  loop: ["{{ password }}"]
  no_log: "{{ hides }}"
`,
    });
    const unlogged = await site.apply(1, { password: "marked", hides: true });
    match(unlogged, /failed at "command".*Hidden by "no_log"/);
    const secret = await site.apply(1, { password: "vault:a/b#c", hides: false });
    match(secret, /failed at "command"/);
    doesNotMatch(unlogged + secret, /marked/i);
    deepStrictEqual(["out", "leaks"].map(site.read), ["marked-{{ 6 * 7 }}", ""]);
    ok(!["play", "vars"].map(site.read).some(existsSync), "the folders of the play are removed");
  },
);

Deno.test(
  "a role never runs a task of another host, and reports unchecked tasks (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    using site = openRoleSite({
      [TASKS]: `
- {command: "false", delegate_to: db.invalid, when: false}
- {name: mark, shell: "echo x >>{{ web_root }}/out", delegate_to: "{{ target }}"}
`,
    });
    match(await site.apply(4, { target: "localhost" }, "--check"), /check mode skips "mark"/);
    match(
      await site.apply(1, { target: "db.invalid" }),
      /failed at "mark".*cannot delegate a task to "db.invalid"/,
    );
    strictEqual(site.read("out"), "");
  },
);

Deno.test(
  "a role gets committed collections, and installed ones in the pinned version (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    using site = openRoleSite({
      "requirements.yml": "collections: [{name: my.installed, version: 1.2.0}]",
      "roles/web/meta/main.yml": "dependencies: [my.committed.one, my.installed.two]",
      "collections/ansible_collections/my/committed/roles/one/tasks/main.yml": "- debug: msg=one",
    });
    const install = (version: string) =>
      writeFiles(site.at("ansible_collections/my/installed"), {
        "MANIFEST.json": JSON.stringify({ collection_info: { version } }),
        "roles/two/tasks/main.yml": "- debug: msg=two",
      });
    install("1.2.0");
    match(await site.apply(0, {}), /ok: debug: one\n +ok: debug: two\n/);
    install("1.3.0");
    match(await site.apply(1, {}), /pinned to 1.2.0, but the Keeper or soulctl has 1.3.0/);
  },
);

Deno.test(
  "a difference that only the run shows fails the role, although it ignores errors (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    using site = openRoleSite({
      [TASKS]: `
- {name: read, debug: {msg: "{{ hostvars.other[key] | default('none') }}"}, ignore_errors: true, no_log: true}
- {name: own, debug: {msg: "{{ lookup('vars', 'wo' ~ 'rd', default='none') if key == 'own' else '' }}"}}
- shell: echo x >>{{ web_root }}/out
`,
    });
    writeFiles(site.at("."), {
      "hosts": "own\nother zone=b\n[all:vars]\nansible_connection=local",
      "host_vars/own.yml": `word: ${VAULT_VALUE}`,
    });
    const apply = (code: number, key: string) =>
      site.apply(code, { key }, "-I", "hosts", "--limit", "own");
    match(await apply(1, "zone"), /refused at "read" \(roles.*:2\): .*name it in "hostvars"/);
    match(await apply(1, "ansible_eth0"), /cannot read the fact or result "ansible_eth0"/);
    match(await apply(1, "own"), /refused at "own".*own.yml:1 encrypts it/);
    strictEqual(site.read("out"), "");
    await apply(0, "nowhere");
  },
);

Deno.test(
  "a role is refused on a Python that its Ansible does not support (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    using site = openRoleSite({ [TASKS]: "- shell: echo x >>{{ web_root }}/out" });
    writeFiles(site.at("packages"), {
      "ansible/__init__.py": "",
      "ansible/module_utils/a.py": "",
      "ansible_core-9.0.dist-info/METADATA":
        "Version: 9.0\nClassifier: Programming Language :: Python :: 3.98\nClassifier: Programming Language :: Python :: 3.99\n",
    });
    const said = await site.apply(1, {});
    match(said, /ansible-core 9.0 needs Python 3.98 to 3.99 .* "python"/);
    doesNotMatch(said, /entry|collection/);
  },
);

Deno.test(
  "a repeated role shows its handlers the earlier changes, and fails if it skips begun work (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    using site = openRoleSite({
      [TASKS]: `
- {copy: {dest: "{{ web_root }}/{{ item }}", content: a}, loop: [shop], register: confs, notify: restart}
- {stat: {path: "{{ web_root }}/version"}, register: old}
- {include_tasks: upgrade.yml, when: upgrades and not old.stat.exists}
`,
      "roles/web/tasks/upgrade.yml":
        '- {name: upgrade, shell: "touch {{ web_root }}/version; false"}',
      "roles/web/handlers/main.yml": `
- name: restart
  shell: cd {{ web_root }}; [ ! -e broken ] && echo {{ item.item }} >>restarts
  loop: "{{ confs.results }}"
  when: item.changed
`,
    });
    Deno.writeTextFileSync(site.at("broken"), "");
    await site.apply(1, { upgrades: false });
    Deno.removeSync(site.at("broken"));
    await site.apply(0, { upgrades: false });
    strictEqual(site.read("restarts"), "shop\n");
    await site.apply(1, { upgrades: true });
    match(await site.apply(1, { upgrades: true }), /its conditions skip "upgrade"/);
    await site.apply(0, { upgrades: true }, "--close-entries=all");
  },
);

Deno.test(
  "a cancellation spares the daemons of earlier tasks, and removes the play's files (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    using site = openRoleSite({
      [TASKS]: `
- shell: cd {{ web_root }}; sleep 600 >/dev/null 2>&1 & echo $! >daemon
- shell: cd {{ web_root }}; readlink {{ role_path }}/../../.play.json >play; echo $$ >pid; exec sleep 600`,
    });
    const child = site.start({});
    await until("the script runs", () => site.read("pid") !== "");
    using _ = { [Symbol.dispose]: () => Deno.kill(Number(site.read("daemon"))) };
    child.kill("SIGINT");
    await child.output();
    await until("the script has ended", () => hasEnded(site.read("pid")));
    ok(!await hasEnded(site.read("daemon")));
    ok(!existsSync(dirname(dirname(site.read("play")))));
  },
);

Deno.test(
  "a module sees a Python package that an earlier task has installed (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    using site = openRoleSite({
      [TASKS]: `
- command: "{{ ansible_playbook_python }} -m site --user-site"
  register: folder
  failed_when: false
- file: {path: "{{ folder.stdout }}", state: directory}
- copy: {dest: "{{ folder.stdout }}/a.pth", content: "import os; os.environ['FROM_PACKAGE'] = 'seen'"}
- shell: echo $FROM_PACKAGE >{{ web_root }}/out`,
    });
    await site.apply(0, {});
    strictEqual(site.read("out"), "seen\n");
  },
);

Deno.test(
  "no diff shows a secret that an edit has kept from an old line (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    using site = openRoleSite({
      [TASKS]: `
- replace: {path: "{{ web_root }}/old", regexp: a=1, replace: a=2}
- lineinfile: {path: "{{ web_root }}/old", regexp: "b=1(.*)", line: 'b=2\\1', backrefs: true}
- replace: {path: "{{ web_root }}/old", regexp: "^b=2(.*)", replace: 'b=2\\1\\nd\\1'}
- lineinfile: {path: "{{ web_root }}/old", regexp: a=, state: absent}
- copy: {dest: "{{ web_root }}/new", content: "c=1\\n", mode: "0644"}
- replace: {path: "{{ web_root }}/new", regexp: c=1, replace: c=2}`,
    });
    Deno.writeTextFileSync(site.at("old"), "a=1 hush\nb=1 hush\n");
    Deno.chmodSync(site.at("old"), 0o644);
    const said = await site.apply(0, {});
    doesNotMatch(said, /hush/);
    match(said, /-c=1\n *\+c=2\n/);
    strictEqual(site.read("old"), "b=2 hush\nd hush\n");
  },
);
