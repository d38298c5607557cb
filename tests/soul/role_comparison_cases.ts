// SPDX-License-Identifier: AGPL-3.0-or-later

/** The roles that must give the result of `ansible-playbook`, or be refused. @module */

import {
  deepStrictEqual,
  doesNotMatch,
  match,
  notStrictEqual,
  strictEqual,
} from "node:assert/strict";
import { type Ansible, applyWithBoth, type Outcome } from "./role_comparison.ts";
import { VAULT_FILE, VAULT_VALUE, VAULT_VARIABLES } from "./vault_texts.ts";

const TASKS = "site/roles/app/tasks/main.yml";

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

/** Each host evaluates one expression, and its refusal must name this. */
const READS: Readonly<Record<string, readonly [expression: string, named: string]>> = {
  search: ["lookup('first_found', 'vars/' ~ ansible_facts.system ~ '.yml')", "vars/Linux.yml"],
  test: ["'/etc/passwd' is file", "/etc/passwd"],
  glob: ["(playbook_dir ~ '/*.txt') | fileglob", "notes.txt"],
  plugin: ["'HOME' | own", "environment"],
  variable: ["ansible_inventory_sources", "ansible_inventory_sources"],
};

function filterPlugin(code: string): string {
  return `import os\nclass FilterModule:\n    def filters(self):\n        return {"own": ${code}}\n`;
}

async function applyEqually(...args: Parameters<typeof applyWithBoth>): Promise<Outcome> {
  const [theirs, ours] = await applyWithBoth(...args);
  deepStrictEqual([theirs.code, ours.code], [0, 0], theirs.said + ours.said);
  deepStrictEqual(ours.hosts, theirs.hosts);
  return ours;
}

export const COMPARISONS: Readonly<Record<string, (ansible: Ansible) => Promise<void>>> = {
  async "a role sees the inventory as under ansible-playbook"(ansible) {
    const [theirs, ours] = await applyWithBoth(ansible, {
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
      [TASKS]: `
- template: {src: probe.j2, dest: "{{ out }}/{{ inventory_hostname }}.probe"}
  notify: restart
- copy: {content: "{{ lookup('file', 'motd') }} {{ lookup('file', 'key') }}", dest: "{{ out }}/first.{{ inventory_hostname }}"}
  when: inventory_hostname == ansible_play_hosts[0]`,
      "site/roles/app/handlers/main.yml":
        '- {name: restart, shell: "echo x >>{{ out }}/{{ inventory_hostname }}.restarts"}',
    }, { params: { hostvars: ["zone", "ratio"] } });
    deepStrictEqual([theirs.code, ours.code], [0, 0], theirs.said + ours.said);
    deepStrictEqual(ours.hosts, theirs.hosts);
    strictEqual(ours.hosts["first.web9"], "from the repository role-key");
    match(
      ours.hosts["web9.probe"] ?? "",
      /^\S+ 2222 ssh\n[^]*^host role inventory project web9-a/m,
    );
    doesNotMatch(ours.said, /whole-file|inline-|role-key/);
  },

  async "a role fails where it does under ansible-playbook, and runs no handler"(ansible) {
    const [theirs, ours] = await applyWithBoth(ansible, {
      [TASKS]: `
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

  async "tasks that ansible-playbook includes on the first host only run on no other"(ansible) {
    const [theirs, ours] = await applyWithBoth(ansible, {
      [TASKS]: "- {include_tasks: migrate.yml, run_once: true, when: zone is defined}",
      "site/roles/app/tasks/migrate.yml": '- shell: "echo x >{{ out }}/{{ inventory_hostname }}"',
    });
    deepStrictEqual([theirs.code, Object.keys(theirs.hosts)], [0, ["web9"]], theirs.said);
    deepStrictEqual([ours.code, ours.hosts], [1, {}], ours.said);
    match(ours.said, /migrate.yml:1.*add run_once to/);
  },

  async "a setting of ansible.cfg that changes the result is refused"(ansible) {
    const [, ours] = await applyWithBoth(ansible, {
      "site/ansible.cfg": "[defaults]\nhash_behaviour = merge",
      [TASKS]: '- shell: "echo x >{{ out }}/{{ inventory_hostname }}"',
    });
    deepStrictEqual(ours.hosts, {});
    match(ours.said, /site\/ansible.cfg:2:1: error ansible_role_differs/);
  },

  async "a role finds the repository's files and the inventory's paths as under ansible-playbook"(
    ansible,
  ) {
    const { hosts } = await applyEqually(ansible, {
      "site/templates/motd.j2": "of the site {% include 'footer.j2' %}",
      "site/templates/footer.j2": "and its footer",
      "site/vars/web9.yml": "level: gold",
      "site/files/conf.d/a.conf": "",
      "site/notes.txt": "",
      "site/filter_plugins/site.py": filterPlugin("lambda text: text.upper()"),
      "site/roles/app/templates/default.j2": "of the role",
      "site/roles/app/templates/probe.j2": `{{ level | default('free') | own }}
{{ (playbook_dir ~ '/templates/footer.j2') is file }} {{ (playbook_dir ~ '/vars') is directory }}
{{ (playbook_dir ~ '/vars/none.yml') is exists }} {{ (role_path ~ '/tasks/../templates') | realpath | basename }}
{{ (playbook_dir ~ '/files/conf.d/*') | fileglob | map('basename') | join }} {{ query('fileglob', '*.pem') | length }}
{{ inventory_file }} {{ inventory_dir | basename }} {{ '/a' is abs }} {{ '/a/b' | relpath('/a') }}
{{ lookup('password', '/dev/null', seed='a') }} {{ lookup('pipe', 'date -u -d @0 +%Y') }}`,
      [TASKS]: `
- include_vars: "{{ item }}"
  with_first_found: [{files: ["{{ inventory_hostname }}.yml"], skip: true}]
- template: {src: "{{ item }}", dest: "{{ out }}/{{ inventory_hostname }}.motd"}
  with_first_found: [motd.j2, default.j2]
- template: {src: probe.j2, dest: "{{ out }}/{{ inventory_hostname }}.probe"}`,
    });
    strictEqual(hosts["web1.motd"], "of the site and its footer");
    match(hosts["web1.probe"] ?? "", /^FREE\n/);
    match(
      hosts["web9.probe"] ?? "",
      /^GOLD\nTrue True\nFalse templates\na.conf 0\n\/.*\/hosts inventory/,
    );
  },

  async "a role that reads what only the control node has is refused, and leaves no journal entry"(
    ansible,
  ) {
    const [theirs, ours] = await applyWithBoth(ansible, {
      "site/notes.txt": "",
      "site/vars/Linux.yml": "a: b",
      "site/roles/app/filter_plugins/own.py": filterPlugin("lambda name: os.environ.get(name)"),
      [TASKS]: JSON.stringify([
        ...Object.entries(READS).map(([name, [expression]]) => ({
          set_fact: { seen: `{{ ${expression} }}` },
          when: `inventory_hostname == '${name}'`,
        })),
        { copy: { content: "x{{ seen }}", dest: "{{ out }}/{{ inventory_hostname }}" } },
      ]),
    }, { hosts: Object.keys(READS) });
    deepStrictEqual(Object.keys(theirs.hosts), Object.keys(READS).sort(), theirs.said);
    deepStrictEqual([ours.code, ours.hosts], [1, {}], ours.said);
    for (const [name, [, named]] of Object.entries(READS)) {
      match(ours.said, new RegExp(`failed +${name} .*\\n.*not_begun.* is refused .*${named}`));
    }
    doesNotMatch(ours.said, /entry|entries/);
  },

  async "a module sees the session as under ansible-playbook, and nothing of earlier modules or roles"(
    ansible,
  ) {
    const { hosts } = await applyEqually(ansible, {
      "site/roles/first/filter_plugins/own.py": filterPlugin("lambda text: text"),
      "site/roles/first/tasks/main.yml": `
- shell: echo "$ONCE" >{{ out }}/once
  args: {chdir: /usr}
  environment: {ONCE: "a 'b' ü"}
- {command: printenv LC_ALL, environment: {LC_ALL: POSIX}, register: locale}
- {shell: "echo {{ locale.stdout | own }} >{{ out }}/locale", async: 60, poll: 1}`,
      [TASKS]: `
- {shell: "pwd; umask; env | cut -d= -f1 | sort | grep -v '^_$\\\\|^SHLVL\\\\|^OLDPWD'; ls /proc/self/fd; grep SigIgn /proc/self/status", register: session}
- {file: {path: /nowhere/at/all, state: file}, register: missing, ignore_errors: true}
- copy:
    dest: "{{ out }}/session"
    content: |
      {{ ansible_facts.env.SITE }} {{ ansible_facts.env.PATH }} {{ missing.msg }}
      {{ session.stdout }}`,
    }, { roles: ["first", "app"], hosts: ["web1"], session: "SITE=berlin" });
    deepStrictEqual([hosts["once"], hosts["locale"]], ["a 'b' ü\n", "POSIX\n"]);
    match(hosts["session"] ?? "", /^berlin .* is absent[^]*^SSH_CONNECTION$/m);
  },

  async "a role sees who has called sudo"(ansible) {
    const { hosts } = await applyEqually(ansible, {
      [TASKS]:
        `- copy: {content: "{{ ansible_facts.env.SUDO_USER | default('root') }}", dest: "{{ out }}/admin"}`,
    }, { hosts: ["web1"], session: "SUDO_USER=deploy" });
    strictEqual(hosts["admin"], "deploy");
  },
};
