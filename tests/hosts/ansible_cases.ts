// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs common modules of this machine's Ansible in a container that has only Python. @module */

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { until } from "../keeper/agents.ts";
import type { Cases } from "./container.ts";
import { convergeByEachTransport } from "./each_transport.ts";
import { ROLE_CASES } from "./role_cases.ts";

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
    const manifest = { ansible_collections: ["ansible.posix", "community.general"] };
    const service = { tasks: TASKS, manifest, requires: "python3-apt" };
    await convergeByEachTransport(host, service, async (name, check) => {
      const proofs = Object.values(MODULES).flatMap(([, proof]) => proof ?? []);
      await host.sh(`set -x; n=${name}; cd /srv/$n; ${proofs.join("\n")}`);
      await host.sh(`echo >/srv/${name}/f; systemctl stop cron; dpkg -r socat`);
      deepStrictEqual(
        (await check()).map(({ name, status }) => `${name} ${status}`),
        ["apt changed", "systemd changed", "community.general.ini_file changed"],
      );
      strictEqual(await host.sh(`cat /srv/${name}/f; systemctl stop soul`), "");
      await until(
        "the modules are removed",
        async () => !/ansible/.test(await host.sh("ls -A /tmp ~")),
      );
    });
  },
};
