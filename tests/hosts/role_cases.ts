// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies a role from a Keeper's Git repository to a container that has only Python. @module */

import { match, strictEqual } from "node:assert/strict";
import { WEB_ROLE } from "../soul/web_role.ts";
import type { Cases } from "./container.ts";
import { convergeByEachTransport } from "./each_transport.ts";

const SITE_TASKS = `
- package: {name: socat}
- import_role: {name: web}
- shell: echo $(id -un) {{ inventory_hostname }} {{ "edge" in group_names }} >/tmp/{{ web_root | basename }}
  changed_when: false
  become: true
  become_user: nobody
`;

export const ROLE_CASES: Cases = {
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
