// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies the same roles with `ansible-playbook` and with `soulctl apply`, and compares the hosts.
 * Each host is a folder, which the roles get as `out`.
 *
 * @module
 */

import {
  deepStrictEqual,
  doesNotMatch,
  match,
  notStrictEqual,
  strictEqual,
} from "node:assert/strict";
import { globSync } from "node:fs";
import { findCollection } from "../../soulstack/keeper/sources/ansible.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { BATUTA } from "../support/program.ts";
import { writeFiles } from "../support/write_files.ts";
import { NEEDS_ANSIBLE } from "./role_site.ts";
import { VAULT_FILE, VAULT_PASSWORD, VAULT_VALUE, VAULT_VARIABLES } from "./vault_texts.ts";

type Texts = Readonly<Record<string, string>>;

const INVENTORY = `
[prod:children]
Web_Servers
db
[db]
db2 ansible_host=192.0.2.2 ratio=8.0
[Web_Servers]
web9 ansible_port=2222 ansible_user=deploy tier=host zone=a
web1 zone=b
[all:vars]
ansible_connection=local
`;

/** Returns the exit code, the output and the files of the hosts, first of Ansible. */
async function applyWithBoth(files: Texts, params: object = {}) {
  using folder = openFolder();
  const [cwd, root] = [folder.at("."), findCollection("ansible.builtin")?.root ?? ""];
  const outOf = (tool: string) => ({ out: folder.at(tool) });
  const task = {
    module: "core.ansible.role",
    where: "'web-servers' in soulprint.self.covens",
    params: { name: "app", vars: outOf("ours"), ...params },
  };
  writeFiles(cwd, {
    "password": `${VAULT_PASSWORD}\r\n`,
    "inventory/hosts": INVENTORY,
    "site/service.yml": "{name: site, state_schema_version: 1, state_schema: {type: object}}",
    "site/scenario/go/main.yml": JSON.stringify({ name: "go", create: true, tasks: [task] }),
    "site/play.yml": JSON.stringify([{
      hosts: "Web_Servers",
      vars: outOf("theirs"),
      roles: ["app"],
    }]),
    ...files,
  });
  const env = { HOME: cwd, LC_ALL: "C.UTF-8", SOUL_PLUGIN_CACHE: folder.at("cache") };
  const run = async (tool: string, command: string[], more: Texts) => {
    Deno.mkdirSync(folder.at(tool));
    const flags = ["--inventory=inventory/hosts", "--vault-password-file=password"];
    const { code, stdout, stderr } = await runProgram([...command, ...flags], {
      cwd,
      env: { ...env, ...more },
    });
    const hosts = globSync("*", { cwd: folder.at(tool) }).sort()
      .map((name) => [name, Deno.readTextFileSync(folder.at(`${tool}/${name}`))]);
    return { code, said: stdout + stderr, hosts: Object.fromEntries(hosts) };
  };
  return await Promise.all([
    run("theirs", ["python3", "-m", "ansible.cli.playbook", "site/play.yml"], {
      ...Deno.env.toObject(),
      ANSIBLE_HOME: folder.at("home"),
      ANSIBLE_PYTHON_INTERPRETER: "python3",
      ANSIBLE_PIPELINING: "true",
      LC_ALL: "C.UTF-8",
      PYTHONPATH: root,
    }),
    run("ours", [...BATUTA, "soulctl", "apply", "site", "--state=state.json"], {
      ...Deno.env.toObject(),
      SOUL_PLUGIN_CACHE: env.SOUL_PLUGIN_CACHE,
    }),
  ]);
}

const PROBE = `
{{ ansible_user | default("nobody") if zone == "a" else "" }} {{ ansible_port | default(22) }} {{ ansible_connection }}
{{ group_names | join(",") }} {{ groups.all | join(",") }} {{ groups.prod | join(",") }} {{ groups | list | join(",") }}
{{ ansible_play_hosts | join(",") }} {{ ansible_play_batch | join(",") }}
{% for host in groups.prod %}{{ hostvars[host].ansible_host | default("-") }} {{ hostvars[host].zone | default("-") }} {{ hostvars[host].ratio | default("-") }} {{ hostvars[host].nowhere is defined }}
{% endfor %}
{{ ordered | to_json }} {{ typed | map("string") | join("|") }}
{{ tier }} {{ of_role }} {{ of_default }} {{ of_project }} {{ derived }} {{ raw }} {{ raws[0] }}
{{ password }} {{ token }} {{ in_role }}
`;

Deno.test(
  "a role sees the inventory as under ansible-playbook (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    const [theirs, ours] = await applyWithBoth({
      "inventory/group_vars/all/main.yml": `
ordered: {z: 1, 10: a, "9": b, a: {<<: {y: 1}, b: 2}}
typed: [8.0, 0644, yes, "yes", 1e3, 12:30, 2020-01-02, ~, "a, [b]: c", 1_000, "größe\\x85"]
tier: all
of_role: inventory
of_default: inventory
of_project: inventory
derived: "{{ inventory_hostname }}-{{ zone }}"
raw: !unsafe "{{ raw }}"
raws: !unsafe ["{{ raws }}"]
token: "{{ vault_token }}"
password: ${VAULT_VALUE}`,
      "inventory/group_vars/all/vault.yml": VAULT_VARIABLES,
      "inventory/group_vars/Web_Servers.yml": "tier: group",
      "site/group_vars/all.yml": "of_project: project",
      "site/files/motd": "from the repository",
      "site/roles/app/defaults/main.yml": "of_default: default\npassword: public",
      "site/roles/app/vars/main.yml": `in_role: ${VAULT_VALUE}of_role: role`,
      "site/roles/app/files/key": VAULT_FILE,
      "site/roles/app/templates/probe.j2": PROBE,
      "site/roles/app/tasks/main.yml": `
- template: {src: probe.j2, dest: "{{ out }}/{{ inventory_hostname }}.probe"}
  notify: restart
- copy: {content: "{{ lookup('file', 'motd') }} {{ lookup('file', 'key') }}", dest: "{{ out }}/first.{{ inventory_hostname }}"}
  when: inventory_hostname == ansible_play_hosts[0]`,
      "site/roles/app/handlers/main.yml":
        '- {name: restart, shell: "echo x >>{{ out }}/{{ inventory_hostname }}.restarts"}',
    }, { hostvars: ["zone", "ratio"] });
    deepStrictEqual([theirs.code, ours.code], [0, 0], theirs.said + ours.said);
    deepStrictEqual(ours.hosts, theirs.hosts);
    strictEqual(ours.hosts["first.web9"], "from the repository role-key");
    match(ours.hosts["web9.probe"], /^deploy 2222 local\n[^]*^host role inventory project web9-a/m);
    doesNotMatch(ours.said, /whole-file|inline-|role-key/);
  },
);

Deno.test(
  "a role fails where it does under ansible-playbook, and runs no handler (needs ansible-core)",
  NEEDS_ANSIBLE,
  async () => {
    const [theirs, ours] = await applyWithBoth({
      "site/roles/app/tasks/main.yml": `
- {shell: "echo x >{{ out }}/{{ inventory_hostname }}.conf", notify: restart}
- {name: test, command: "true", changed_when: "zone == 'a' and nowhere > 1"}`,
      "site/roles/app/handlers/main.yml":
        '- {name: restart, shell: "echo x >{{ out }}/{{ inventory_hostname }}.restarts"}',
    });
    notStrictEqual(theirs.code, 0);
    deepStrictEqual([ours.code, ours.hosts], [1, theirs.hosts]);
    deepStrictEqual(Object.keys(ours.hosts), ["web1.conf", "web1.restarts", "web9.conf"]);
    match(ours.said, /failed at "test".*'nowhere' is undefined/);
  },
);
