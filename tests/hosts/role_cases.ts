// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies a role from a Keeper's Git repository to a container that has only Python. @module */

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { dumpRows, FAST_TIMINGS, serviceFiles, succeeds } from "../keeper/agents.ts";
import { startStack } from "../keeper/harness.ts";
import { byRest } from "../keeper/operator.ts";
import { WEB_ROLE } from "../soul/web_role.ts";
import type { Cases } from "./container.ts";
import { enrolContainer, prepareSsh } from "./transports.ts";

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
    using folder = openFolder();
    await using stack = await startStack();
    const ssh_config_file = await prepareSsh(host, folder.at);
    await host.sh("systemctl start systemd-journald");
    const { fleet, url } = await stack.startKeeper("a", {
      timings: { look: FAST_TIMINGS.timings.look },
      push: { ssh_config_file, identities: { default: { ssh_config: true } } },
    });
    const [admin, sid] = [byRest(url, stack.token), "a.test"];
    stack.services.vault.secrets.set("secret/services/a", { b: "MARKED-4711" });
    const vars = { web_root: "/srv/${ input.n }", web_sites: ["vault:secret/services/a#b"] };
    const tasks = [{ module: "core.ansible.role", params: { name: "site", vars } }];
    await stack.register("app", {
      ...serviceFiles({ converge: { create: true, input: { n: { type: "string" } }, tasks } }),
      ...WEB_ROLE,
      "roles/site/tasks/main.yml": SITE_TASKS,
    });
    await enrolContainer(stack, fleet, host, sid, ["edge"]);
    await admin("soul.ssh-target.update", { sid, soul_path: "/usr/local/bin/batuta" });
    for (const transport of ["agent", "ssh"]) {
      const name = `by-${transport}`;
      await admin("soul.transport", { sid, transport });
      const request = { name, service: "app", hosts: [{ sid }], input: { n: name } };
      await succeeds(stack, (await admin("incarnation.create", request)).apply_id);
      strictEqual(
        await host.sh(`cd /srv/${name}; cat sites restarts /tmp/${name}`),
        "MARKED-4711\nrestarted\nnobody a.test True",
      );
      const check = async () => (await admin("incarnation.check-drift", { name })).hosts[0].tasks;
      deepStrictEqual(await check(), []);
      await host.sh("dpkg -r socat");
      match((await check())[0].notes.join("\n"), /^changed: package$/m);
      await host.sh("systemctl stop soul; rm -r /var/lib/soul-stack/plugins; ! command -v socat");
    }
    doesNotMatch(await host.sh("journalctl") + await dumpRows(stack) + stack.logs, /MARKED/);
  },
};
