// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs common modules of this machine's Ansible in a container that has only Python. @module */

import { deepStrictEqual, doesNotMatch, strictEqual } from "node:assert/strict";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { dumpRows, FAST_TIMINGS, serviceFiles, succeeds, until } from "../keeper/agents.ts";
import { startStack } from "../keeper/harness.ts";
import { byRest } from "../keeper/operator.ts";
import type { Cases } from "./container.ts";
import { ROLE_CASES } from "./role_cases.ts";
import { enrolContainer, prepareSsh } from "./transports.ts";

const [N, KEY] = ["${ input.n }", `ssh-ed25519 AAAA${"a".repeat(64)}`];
const DIR = `/srv/${N}`;

/** Each module with its parameters, and a command that succeeds once it has had its effect. */
const MODULES: Readonly<Record<string, readonly [params: object, proof?: string]>> = {
  "group": [{ name: N }, "getent group $n"],
  "user": [{ name: N, group: N }, "id $n"],
  "file": [{ path: DIR, state: "directory", owner: N }, "[ $(stat -c %U .) = $n ]"],
  "lineinfile": [
    { path: `${DIR}/a`, line: "vault:secret/services/a#b", create: true },
    "grep MARKED a",
  ],
  "blockinfile": [{ path: `${DIR}/b`, block: "x\ny", create: true }, "grep -x y b"],
  "copy": [{ src: "/etc/issue", dest: `${DIR}/c`, remote_src: true }, "cmp c /etc/issue"],
  "command": [{ argv: ["cp", "/etc/issue", `${DIR}/d`], creates: `${DIR}/d` }, "[ -s d ]"],
  "replace": [{ path: `${DIR}/d`, regexp: "Debian", replace: N }, "grep $n d"],
  "cron": [{ name: N, job: "true", user: N, hour: "3" }, "crontab -lu $n"],
  "known_hosts": [{ path: `${DIR}/e`, name: N, key: `${N} ${KEY}` }, "grep ed25519 e"],
  "debconf": [
    { name: "x", question: "x/y", value: N, vtype: "string" },
    "debconf-show x | grep $n",
  ],
  "apt": [{ name: "socat" }, "dpkg -s socat"],
  "systemd": [{ name: "cron", state: "started" }, "systemctl is-active cron"],
  "service": [{ name: "cron", enabled: true }, "systemctl is-enabled cron"],
  "stat": [{ path: "/etc/issue" }],
  "find": [{ paths: "/etc", patterns: "issue" }],
  "slurp": [{ src: "/etc/issue" }],
  "ansible.posix.authorized_key": [{ user: N, key: KEY }, "grep ed25519 /home/$n/.ssh/*"],
  "ansible.posix.mount": [
    { path: `/mnt/${N}`, src: "none", fstype: "tmpfs", state: "mounted" },
    "findmnt /mnt/$n",
  ],
  "community.general.ini_file": [
    { path: `${DIR}/f`, section: "s", option: "o", value: N },
    'grep "o = $n" f',
  ],
  "community.general.alternatives": [
    { name: `my-${N}`, link: `${DIR}/g`, path: "/bin/true" },
    "./g",
  ],
};

const TASKS = [
  ...Object.entries(MODULES).map(([name, [params]]) => ({
    name,
    params,
    module: name.includes(".") ? name : `ansible.builtin.${name}`,
    register: name.split(".").at(-1),
  })),
  {
    module: "core.noop.run",
    params: {},
    failed_when:
      "!register.stat.stat.isreg || register.find.matched != 1 || register.slurp.content == ''",
  },
];

export const ANSIBLE_CASES: Cases = {
  ...ROLE_CASES,
  async "Ansible's modules converge and find drift, over SSH and by agent"(host) {
    using folder = openFolder();
    await using stack = await startStack();
    const ssh_config_file = await prepareSsh(host, folder.at);
    await host.sh("apt-get -qq install python3-apt; systemctl start systemd-journald");
    const { fleet, url } = await stack.startKeeper("a", {
      timings: { look: FAST_TIMINGS.timings.look },
      push: { ssh_config_file, identities: { default: { ssh_config: true } } },
    });
    const [admin, sid] = [byRest(url, stack.token), "a.test"];
    stack.services.vault.secrets.set("secret/services/a", { b: "MARKED-4711" });
    const converge = { create: true, input: { n: { type: "string" } }, tasks: TASKS };
    const ansible_collections = ["ansible.posix", "community.general"];
    await stack.register("app", serviceFiles({ converge }, { ansible_collections }));
    await enrolContainer(stack, fleet, host, sid);
    await admin("soul.ssh-target.update", { sid, soul_path: "/usr/local/bin/batuta" });
    for (const transport of ["agent", "ssh"]) {
      const name = `by-${transport}`;
      await admin("soul.transport", { sid, transport });
      const request = { name, service: "app", hosts: [{ sid }], input: { n: name } };
      await succeeds(stack, (await admin("incarnation.create", request)).apply_id);
      const proofs = Object.values(MODULES).flatMap(([, proof]) => proof ?? []);
      await host.sh(`set -x; n=${name}; cd /srv/$n; ${proofs.join("\n")}`);
      const check = async () => (await admin("incarnation.check-drift", { name })).hosts[0].tasks;
      deepStrictEqual(await check(), []);
      await host.sh(`echo >/srv/${name}/f; systemctl stop cron; dpkg -r socat`);
      deepStrictEqual(
        (await check()).map(({ name, status }: Record<string, string>) => `${name} ${status}`),
        ["apt changed", "systemd changed", "community.general.ini_file changed"],
      );
      strictEqual(await host.sh(`cat /srv/${name}/f; systemctl stop soul`), "");
      await until(
        "the modules are removed",
        async () => !/ansible/.test(await host.sh("ls -A /tmp ~")),
      );
    }
    doesNotMatch(await host.sh("journalctl") + await dumpRows(stack) + stack.logs, /MARKED/);
  },
};
