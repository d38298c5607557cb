// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Ansible and Salt from PyPI, set up to write the same files as a Keeper's hosts, all on loopback.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { userInfo } from "node:os";
import { freeTcpPort } from "../support/ports.ts";
import { ROOT } from "../../scripts/tree.ts";
import { runProgram } from "../support/run_program.ts";
import type { Stack } from "../keeper/harness.ts";
import { startProcess } from "../keeper/processes.ts";
import type { startSshd } from "../keeper/sshd.ts";

/** Each host gets `out/SID.NAME` with its SID in it. */
export const FILES = ["one", "two"];

/** Installs Ansible or Salt if needed, and returns the folder of its executables. */
export async function installPeer(name: "ansible" | "salt"): Promise<string> {
  const [project, version] = name === "salt" ? ["salt", "3008.4"] : ["ansible-core", "2.19.15"];
  const home = `${ROOT}/dist/${name}-${version}`;
  if (!existsSync(`${home}/bin/${name}`)) {
    await runProgram("python3", ["-m", "venv", home]);
    await runProgram(`${home}/bin/pip`, ["install", "--quiet", `${project}==${version}`]);
  }
  return `${home}/bin`;
}

/** Prepares an Ansible run with pipelining, one connection per host and ten forks. */
export async function prepareAnsible(
  { folder }: Stack,
  sshd: Awaited<ReturnType<typeof startSshd>>,
  sshConfig: string,
  sids: readonly string[],
  /** The keys of the play. By default, it writes `FILES` and gathers no facts. */
  content?: object,
): Promise<{ play: () => Promise<string>; disconnect: () => Promise<unknown> }> {
  const bin = await installPeer("ansible");
  const tasks = FILES.map((name) => ({
    lineinfile: {
      path: `${folder}/out/{{ inventory_hostname }}.${name}`,
      line: "{{ inventory_hostname }}",
      create: true,
    },
  }));
  await Deno.writeTextFile(
    `${folder}/play.yml`,
    JSON.stringify([{ hosts: "all", ...content ?? { gather_facts: false, tasks } }]),
  );
  const sockets = `${folder}/cp`;
  await Deno.mkdir(sockets);
  const env = {
    LC_ALL: "C.UTF-8",
    ANSIBLE_PIPELINING: "1",
    ANSIBLE_HOME: `${folder}/ansible`,
    ANSIBLE_SSH_CONTROL_PATH_DIR: sockets,
    ANSIBLE_REMOTE_TMP: sshd.home,
    ANSIBLE_PYTHON_INTERPRETER: `${bin}/python`,
    ANSIBLE_SSH_ARGS: `-F ${sshConfig} -o ControlMaster=auto -o ControlPersist=60s`,
  };
  const play = (...more: string[]) =>
    runProgram(`${bin}/ansible-playbook`, ["-f10", "-i", `${sids},`, "play.yml", ...more], {
      cwd: folder,
      env,
    });
  await play("--syntax-check");
  const disconnect = async () => {
    for (const { name } of Deno.readDirSync(sockets)) {
      await runProgram("ssh", ["-F", sshConfig, "-S", `${sockets}/${name}`, "-O", "exit", "any"]);
    }
  };
  return { play, disconnect };
}

/** Starts a Salt master with connected minions. */
export async function startSalt(stack: Stack, sids: readonly string[]) {
  const [bin, home, publish_port, ret_port] = [
    await installPeer("salt"),
    `${stack.folder}/salt`,
    freeTcpPort(),
    freeTcpPort(),
  ];
  // The path of a Unix socket is limited to 107 bytes.
  const roots = await Deno.makeTempDir({ dir: "/tmp" });
  stack.defer(() => Deno.remove(roots, { recursive: true }));
  const start = (kind: string, id: string, keys: object) => {
    const root_dir = `${roots}/${id}`;
    Deno.mkdirSync(root_dir, { recursive: true });
    Deno.writeTextFileSync(
      `${root_dir}/${kind}`,
      JSON.stringify({
        id,
        root_dir,
        publish_port,
        user: userInfo().username,
        log_level: "info",
        enable_fqdns_grains: false,
        metadata_server_grains: false,
        ...keys,
      }),
    );
    const process = startProcess(stack, [
      `${bin}/salt-${kind}`,
      "-c",
      root_dir,
      ...kind === "minion" ? ["--disable-keepalive"] : [],
    ]);
    // SIGKILL would leave its worker processes running.
    stack.defer(async () => void await process.end("SIGTERM"));
    return process;
  };
  const master = start("master", "master", {
    interface: "127.0.0.1",
    ret_port,
    auto_accept: true,
    file_roots: { base: [`${home}/states`] },
  });
  Deno.mkdirSync(`${home}/states`, { recursive: true });
  Deno.writeTextFileSync(
    `${home}/states/files.sls`,
    FILES.map((name) =>
      `${stack.folder}/out/{{ grains.id }}.${name}:\n  file.managed:\n  - contents: {{ grains.id }}\n`
    ).join(""),
  );
  const minions = sids.map((sid) =>
    start("minion", sid, { master: "127.0.0.1", master_port: ret_port, auth_tries: 30 })
  );
  for (const { says } of minions) await says(/ready to receive requests/);
  return {
    pids: minions.map(({ child }) => child.pid),
    apply: () =>
      runProgram(`${bin}/salt`, ["-c", `${roots}/master`, "-t", "60", "*", "state.apply", "files"]),
    stop: () => Promise.all([master, ...minions].map(({ end }) => end("SIGTERM"))),
  };
}
