// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies the same roles with `ansible-playbook` and with `soulctl apply`, and compares the hosts.
 * Both reach this machine over SSH, and the roles write to the folder `out` only.
 *
 * @module
 */

import { globSync } from "node:fs";
import { homedir, userInfo } from "node:os";
import { resolve } from "node:path";
import { findCollection } from "../../soulstack/keeper/sources/ansible.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { BATUTA, BATUTA_IN_SHELL } from "../support/program.ts";
import { writeFiles } from "../support/write_files.ts";
import { VAULT_PASSWORD } from "./vault_texts.ts";

type Texts = Readonly<Record<string, string>>;

export const SSHD = "/usr/sbin/sshd";

/** An installation of Ansible, and the Python that the hosts use with it. */
export interface Ansible {
  readonly python: string;
  /** The variables with which both tools find it. */
  readonly env: Texts;
}

export interface Outcome {
  readonly code: number;
  readonly said: string;
  /** The path in the variable `out`, and the files that this machine has there. */
  readonly out: string;
  readonly hosts: Readonly<Record<string, string>>;
}

export interface Options {
  /** Further parameters of the task. */
  readonly params?: object;
  /** The roles, which Soul Stack applies in a task each. */
  readonly roles?: readonly string[];
  /** The hosts of the run. Those that the inventory lacks are added to its group of web servers. */
  readonly hosts?: readonly string[];
  /** Further variables of the SSH sessions, as `NAME=VALUE`. */
  readonly session?: string;
  /** Another host than this machine, with the lines that it needs in `[all:vars]`. */
  readonly remote?: { readonly sshConfig: string; readonly variables: string };
}

export function ansibleOnPath(): Ansible {
  const root = findCollection("ansible.builtin")?.root ?? "";
  return { python: "/usr/bin/python3", env: { PYTHONPATH: root } };
}

/** `prefix` is a virtual or conda environment with Python and ansible-core. */
export function ansibleIn(prefix: string): Ansible {
  const env = { PATH: `${prefix}/bin:${Deno.env.get("PATH")}`, PYTHONPATH: "" };
  return { python: `${prefix}/bin/python3`, env };
}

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
`;

/** Each connection gets its own sshd, through a pipe, whatever its address and port. */
async function writeSshConfig(folder: string, session: string): Promise<void> {
  if (Deno.uid() === 0) Deno.mkdirSync("/run/sshd", { recursive: true });
  await runProgram(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", `${folder}/key`]);
  const cache = Deno.env.get("DENO_DIR") ??
    `${Deno.env.get("XDG_CACHE_HOME") ?? `${homedir()}/.cache`}/deno`;
  writeFiles(folder, {
    "sshd_config": `HostKey ${folder}/key\nAuthorizedKeysFile ${folder}/key.pub\nStrictModes no
SetEnv HOME=${folder} SOUL_PLUGIN_CACHE=${folder}/cache ${session}\nSubsystem sftp internal-sftp\n`,
    "ssh_config": `ProxyCommand ${SSHD} -i -f ${folder}/sshd_config\nIdentityFile ${folder}/key
KexAlgorithms curve25519-sha256\nStrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nLogLevel ERROR\n`,
    "batuta": `#!/bin/sh\nDENO_DIR='${cache}' exec ${BATUTA_IN_SHELL} "$@"\n`,
  });
  Deno.chmodSync(`${folder}/batuta`, 0o755);
}

/** Returns the outcome of Ansible, and that of Soul Stack. */
export async function applyWithBoth(
  { python, env: ansibleEnv }: Ansible,
  files: Texts,
  { params = {}, roles = ["app"], hosts = [], session = "", remote }: Options = {},
): Promise<[theirs: Outcome, ours: Outcome]> {
  using folder = openFolder();
  const cwd = resolve(folder.at("."));
  const outOf = (tool: string) => ({ out: folder.at(tool) });
  const tasks = roles.map((name) => ({
    module: "core.ansible.role",
    on: ["web-servers"],
    params: { name, python, vars: outOf("ours"), ...params },
  }));
  await writeSshConfig(cwd, session);
  if (remote) Deno.copyFileSync(remote.sshConfig, `${cwd}/ssh_config`);
  writeFiles(cwd, {
    "password": `${VAULT_PASSWORD}\r\n`,
    "inventory/hosts": [
      `${INVENTORY}ansible_async_dir=${cwd}/async`,
      `ansible_python_interpreter=${python}`,
      `soul_path=${cwd}/batuta`,
      remote?.variables ?? "",
      "[Web_Servers]",
      ...hosts,
    ].join("\n"),
    "site/service.yml": "{name: site, state_schema_version: 1, state_schema: {type: object}}",
    "site/scenario/go/main.yml": JSON.stringify({ name: "go", create: true, tasks }),
    "site/play.yml": JSON.stringify([{
      hosts: "Web_Servers",
      vars: outOf("theirs"),
      roles,
    }]),
    ...files,
  });
  const run = async (tool: string, command: string[], env: Texts = {}) => {
    Deno.mkdirSync(folder.at(tool));
    const flags = [
      "--inventory=inventory/hosts",
      "--vault-password-file=password",
      `--limit=${hosts.join() || "Web_Servers"}`,
    ];
    const { code, stdout, stderr } = await runProgram([...command, ...flags], {
      cwd,
      env: { ...Deno.env.toObject(), ...ansibleEnv, ...env },
    });
    const written = globSync("*", { cwd: folder.at(tool) }).sort()
      .map((name) => [name, Deno.readTextFileSync(folder.at(`${tool}/${name}`))]);
    return {
      code,
      said: stdout + stderr,
      out: folder.at(tool),
      hosts: Object.fromEntries(written),
    };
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
    }),
    run("ours", [...BATUTA, ...apply.split(" ")]),
  ]);
}
