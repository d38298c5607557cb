// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies roles to a container that has only Python. @module */

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { ansibleOnPath, applyWithBoth } from "../soul/role_comparison.ts";
import { WEB_ROLE } from "../soul/web_role.ts";
import type { Cases } from "./container.ts";
import { convergeByEachTransport } from "./each_transport.ts";
import { prepareSsh } from "./transports.ts";

const SITE_TASKS = `
- package: {name: socat}
- import_role: {name: web}
- shell: echo $(id -un) {{ inventory_hostname }} {{ "edge" in group_names }} >/tmp/{{ web_root | basename }}
  changed_when: false
  become: true
  become_user: nobody
`;

const WHO = '"echo $(id -un) ${SUDO_USER-none} ${SUDO_UID-none} $HOME $PWD >>{{ out }}/seen"';

const LOGIN_TASKS = `
- file: {path: "{{ out }}", state: directory, mode: "0777"}
- copy: {dest: "{{ out }}/seen", content: "{{ ansible_facts.env.SUDO_USER }}\\n", mode: "0666"}
- {shell: ${WHO}}
- {shell: ${WHO}, become_user: other}
- {shell: ${WHO}, vars: {ansible_become: false}}
- {lineinfile: {path: "{{ out }}/own", line: x, create: true}, become_user: other}
- shell: stat -c %U {{ out }}/own >>{{ out }}/seen
`;

export const ROLE_CASES: Cases = {
  async "an Ansible role sees its login and sudo as under ansible-playbook"(host) {
    using folder = openFolder();
    const sshConfig = await prepareSsh(host, folder.at);
    await host.sh(`apt-get -qq install sudo
      for user in deploy other; do useradd -m -p '*' $user; done
      install -D -o deploy /opt/key.pub ~deploy/.ssh/authorized_keys
      printf 'deploy ALL=(ALL) NOPASSWD: ALL\nDefaults !fqdn\n' >/etc/sudoers.d/test
      echo "127.0.0.1 $(hostname)" >>/etc/hosts`);
    const variables =
      "ansible_user=deploy\nansible_become=true\nansible_remote_tmp=~/.ansible/tmp\nsoul_path=/usr/local/bin/batuta";
    const outcomes = await applyWithBoth(ansibleOnPath(), {
      "site/roles/app/tasks/main.yml": LOGIN_TASKS,
    }, { hosts: ["web1"], remote: { sshConfig, variables } });
    deepStrictEqual(outcomes.map(({ code }) => code), [0, 0], outcomes.map((e) => e.said).join());
    const [theirs, ours] = await Promise.all(outcomes.map(({ out }) => host.sh(`cat ${out}/seen`)));
    strictEqual(ours, theirs);
    match(ours ?? "", /^deploy\nroot deploy \d+ .*\nother deploy \d+ .*\ndeploy none none /);
  },

  async "an Ansible role converges and finds drift, over SSH and by agent"(host) {
    const vars = { web_root: "/srv/${ input.n }", web_sites: ["vault:secret/services/a#b"] };
    const tasks = [{ module: "core.ansible.role", params: { name: "site", vars } }];
    const files = { ...WEB_ROLE, "roles/site/tasks/main.yml": SITE_TASKS };
    await convergeByEachTransport(host, { tasks, files }, async (name, check) => {
      strictEqual(
        await host.sh(`cd /srv/${name}; cat sites restarts /tmp/${name}`),
        "MARKED-4711\nrestarted\nnobody a.test True",
      );
      await host.sh("dpkg -r socat");
      match((await check())[0]?.notes.join("\n") ?? "", /^changed: package$/m);
      await host.sh("systemctl stop soul; rm -r /var/lib/soul-stack/plugins; ! command -v socat");
    });
  },
};
