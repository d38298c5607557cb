// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Benchmarks one Ansible role over SSH, with `soulctl apply` and with `ansible-playbook`, on one
 * host and on ten. Numeric arguments set other numbers of hosts.
 *
 * All hosts are one sshd on loopback, each with its own home folder and caches. The first contact
 * uploads the agent and Ansible, and makes all changes. The second run changes nothing. Ansible has
 * pipelining, ten forks and one new connection per host. Both gather facts, with the same Python.
 *
 * @module
 */

import { deepStrictEqual } from "node:assert";
import { startStack } from "../keeper/harness.ts";
import { WEB_ROLE } from "../soul/web_role.ts";
import { writeExecutable } from "../support/program.ts";
import { runProgram } from "../support/run_program.ts";
import { writeFiles } from "../support/write_files.ts";
import { report, sized } from "./figures.ts";
import { installPeer, prepareAnsible } from "./keeper_peers.ts";
import { namesOf } from "./keeper_setup.ts";
import { contentOf, timed } from "./soul_playbook.ts";
import { startSshHosts } from "./ssh_hosts.ts";

/** The role's tasks that change a new host, with its handler. */
const CHANGES = 5;

async function measure(count: number): Promise<void> {
  await using stack = await startStack();
  const [{ folder }, sids] = [stack, namesOf("ssh", count)];
  const program = `${folder}/batuta`;
  const [bin] = await Promise.all([installPeer("ansible"), writeExecutable(program)]);
  const { sshd, sshConfig } = await startSshHosts(stack, sids);
  const vars = { web_root: `${folder}/ours/\${ soulprint.self.sid }` };
  const task = {
    module: "core.ansible.role",
    params: { name: "web", vars, python: `${bin}/python` },
  };
  writeFiles(`${folder}/web`, {
    ...WEB_ROLE,
    "destiny.yml": "name: web",
    "tasks/main.yml": JSON.stringify([task]),
  });
  const ansible = await prepareAnsible(stack, sshd, sshConfig, sids, {
    roles: [`${folder}/web/roles/web`],
    vars: { web_root: `${folder}/theirs/{{ inventory_hostname }}` },
  });
  const apply = () =>
    runProgram(program, [
      "soulctl",
      "apply",
      "web",
      "--inventory",
      "hosts",
      "--ssh-config",
      sshConfig,
    ], {
      cwd: folder,
      env: { PATH: `${bin}:${Deno.env.get("PATH")}`, XDG_STATE_HOME: `${folder}/state` },
    });
  for (const [run, changes] of [["first contact", CHANGES], ["second run", 0]] as const) {
    const value = await timed(
      apply,
      new RegExp(`^Hosts: ${count} ${changes > 0 ? "changed" : "ok"}$`, "m"),
    );
    const peerValue = await timed(ansible.play, new RegExp(`changed=${changes} `)).finally(
      ansible.disconnect,
    );
    deepStrictEqual(contentOf(`${folder}/ours`), contentOf(`${folder}/theirs`));
    report(`a role on ${count === 1 ? "one host" : `${count} hosts`}, ${run}`, value, "ms", {
      peer: "Ansible 2.19",
      peerValue,
    });
  }
}

for (const count of Deno.args.length > 0 ? Deno.args.map(Number) : sized([1, 10], [1])) {
  await measure(count);
}
