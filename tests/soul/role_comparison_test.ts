// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies the same roles with `ansible-playbook` and with `soulctl apply`, and compares the hosts.
 * Both reach this machine over SSH, and the roles write to the folder `out` only.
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
import { existsSync, globSync } from "node:fs";
import { homedir, userInfo } from "node:os";
import { resolve } from "node:path";
import { findCollection } from "../../soulstack/keeper/sources/ansible.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { BATUTA, BATUTA_IN_SHELL } from "../support/program.ts";
import { writeFiles } from "../support/write_files.ts";
import { NEEDS_ANSIBLE } from "./role_site.ts";
import { VAULT_FILE, VAULT_PASSWORD, VAULT_VALUE, VAULT_VARIABLES } from "./vault_texts.ts";

type Texts = Readonly<Record<string, string>>;

const SSHD = "/usr/sbin/sshd";
const NEEDS_BOTH = { ignore: NEEDS_ANSIBLE.ignore || !existsSync(SSHD) };

const INVENTORY = `
[prod:children]
Web_Servers
db
[db]
db2 ansible_host=db.invalid ratio=8.0
[Web_Servers]
web9 ansible_port=2222 tier=host zone=a
web1 zone=b
[all:vars]
ansible_user=${userInfo().username}
ansible_python_interpreter=/usr/bin/python3
`;

/** Each connection gets its own sshd, through a pipe, whatever its address and port. */
async function writeSshConfig(folder: string): Promise<void> {
  if (Deno.uid() === 0) Deno.mkdirSync("/run/sshd", { recursive: true });
  await runProgram(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", `${folder}/key`]);
  const cache = Deno.env.get("DENO_DIR") ??
    `${Deno.env.get("XDG_CACHE_HOME") ?? `${homedir()}/.cache`}/deno`;
  writeFiles(folder, {
    "sshd_config": `HostKey ${folder}/key\nAuthorizedKeysFile ${folder}/key.pub\nStrictModes no
SetEnv HOME=${folder} SOUL_PLUGIN_CACHE=${folder}/cache\nSubsystem sftp internal-sftp\n`,
    "ssh_config": `ProxyCommand ${SSHD} -i -f ${folder}/sshd_config\nIdentityFile ${folder}/key
KexAlgorithms curve25519-sha256\nStrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nLogLevel ERROR\n`,
    "batuta": `#!/bin/sh\nDENO_DIR='${cache}' exec ${BATUTA_IN_SHELL} "$@"\n`,
  });
  Deno.chmodSync(`${folder}/batuta`, 0o755);
}

/** Returns the exit code, the output and the files of the hosts, first of Ansible. */
async function applyWithBoth(files: Texts, params: object = {}) {
  using folder = openFolder();
  const cwd = resolve(folder.at("."));
  const outOf = (tool: string) => ({ out: folder.at(tool) });
  const task = {
    module: "core.ansible.role",
    on: ["web-servers"],
    params: { name: "app", vars: outOf("ours"), ...params },
  };
  await writeSshConfig(cwd);
  writeFiles(cwd, {
    "password": `${VAULT_PASSWORD}\r\n`,
    "inventory/hosts": `${INVENTORY}soul_path=${cwd}/batuta`,
    "site/service.yml": "{name: site, state_schema_version: 1, state_schema: {type: object}}",
    "site/scenario/go/main.yml": JSON.stringify({ name: "go", create: true, tasks: [task] }),
    "site/play.yml": JSON.stringify([{
      hosts: "Web_Servers",
      vars: outOf("theirs"),
      roles: ["app"],
    }]),
    ...files,
  });
  const run = async (tool: string, command: string[], env: Texts = {}) => {
    Deno.mkdirSync(folder.at(tool));
    const flags = [
      "--inventory=inventory/hosts",
      "--vault-password-file=password",
      "--limit=Web_Servers",
    ];
    const { code, stdout, stderr } = await runProgram([...command, ...flags], {
      cwd,
      env: { ...Deno.env.toObject(), ...env },
    });
    const hosts = globSync("*", { cwd: folder.at(tool) }).sort()
      .map((name) => [name, Deno.readTextFileSync(folder.at(`${tool}/${name}`))]);
    return { code, said: stdout + stderr, hosts: Object.fromEntries(hosts) };
  };
  const apply =
    "soulctl apply site --state=state.json --ssh-config=ssh_config --agent-executable=batuta";
  return await Promise.all([
    run("theirs", ["ansible-playbook", "site/play.yml"], {
      ANSIBLE_HOME: folder.at("home"),
      ANSIBLE_PIPELINING: "true",
      ANSIBLE_REMOTE_TMP: folder.at("tmp"),
      ANSIBLE_SSH_ARGS: `-F ${cwd}/ssh_config`,
      LC_ALL: "C.UTF-8",
      PYTHONPATH: findCollection("ansible.builtin")?.root ?? "",
    }),
    run("ours", [...BATUTA, ...apply.split(" ")]),
  ]);
}

const PROBE = `
{{ ansible_user }} {{ ansible_port | default(22) }} {{ ansible_connection }}
{{ group_names | join(",") }} {{ groups.all | join(",") }} {{ groups.prod | join(",") }} {{ groups | list | join(",") }}
{{ ansible_play_hosts | join(",") }} {{ ansible_play_batch | join(",") }}
{% for host in groups.prod %}{{ hostvars[host].ansible_host | default("-") }} {{ hostvars[host].zone | default("-") }} {{ hostvars[host].ratio | default("-") }} {{ hostvars[host].nowhere is defined }}
{% endfor %}
{{ ordered | to_json }} {{ typed | map("string") | join("|") }}
{{ tier }} {{ of_role }} {{ of_default }} {{ of_project }} {{ derived }} {{ raw }} {{ raws[0] }}
{{ password }} {{ token }} {{ in_role }}
`;

Deno.test(
  "a role sees the inventory as under ansible-playbook (needs ansible-core and sshd)",
  NEEDS_BOTH,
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
    match(ours.hosts["web9.probe"], /^\S+ 2222 ssh\n[^]*^host role inventory project web9-a/m);
    doesNotMatch(ours.said, /whole-file|inline-|role-key/);
  },
);

Deno.test(
  "a role fails where it does under ansible-playbook, and runs no handler (needs ansible-core and sshd)",
  NEEDS_BOTH,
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

Deno.test(
  "tasks that ansible-playbook includes on the first host only run on no other (needs ansible-core and sshd)",
  NEEDS_BOTH,
  async () => {
    const [theirs, ours] = await applyWithBoth({
      "site/roles/app/tasks/main.yml":
        "- {include_tasks: migrate.yml, run_once: true, when: zone is defined}",
      "site/roles/app/tasks/migrate.yml": '- shell: "echo x >{{ out }}/{{ inventory_hostname }}"',
    });
    deepStrictEqual([theirs.code, Object.keys(theirs.hosts)], [0, ["web9"]], theirs.said);
    deepStrictEqual([ours.code, ours.hosts], [1, {}], ours.said);
    match(ours.said, /migrate.yml:1.*add run_once to/);
  },
);

Deno.test(
  "a setting of ansible.cfg that changes the result is refused (needs ansible-core and sshd)",
  NEEDS_BOTH,
  async () => {
    const [, ours] = await applyWithBoth({
      "site/ansible.cfg": "[defaults]\nhash_behaviour = merge",
      "site/roles/app/tasks/main.yml": '- shell: "echo x >{{ out }}/{{ inventory_hostname }}"',
    });
    deepStrictEqual(ours.hosts, {});
    match(ours.said, /site\/ansible.cfg:2:1: error ansible_role_differs/);
  },
);
