// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes one sshd on loopback serve as many hosts, each with its own key and home folder. @module */

import type { Stack } from "../keeper/harness.ts";
import { startSshd } from "../keeper/sshd.ts";
import { runProgram } from "../support/run_program.ts";
import { writeFiles } from "../support/write_files.ts";

/** Starts the server, and writes the inventory `hosts` to the stack's folder. */
export async function startSshHosts(
  stack: Stack,
  sids: readonly string[],
): Promise<{ sshd: Awaited<ReturnType<typeof startSshd>>; sshConfig: string }> {
  const { folder } = stack;
  const sshd = await startSshd(stack, { hasHomePerKey: true });
  const sshConfig = `${sshd.folder}/config`;
  const keys = [];
  for (const sid of sids) {
    const key = `${sshd.folder}/${sid}`;
    await runProgram("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", key]);
    await Deno.mkdir(`${sshd.home}/${sid}`, { mode: 0o700 });
    const options = ["HOME", "SOUL_PLUGIN_CACHE"].map((name) =>
      `environment="${name}=${sshd.home}/${sid}"`
    );
    keys.push(`${options.join()} ${await Deno.readTextFile(`${key}.pub`)}`);
  }
  writeFiles(folder, {
    "ssh/user.pub": keys.join(""),
    "ssh/known": `@cert-authority * ${await Deno.readTextFile(`${sshd.folder}/ca.pub`)}`,
    "ssh/config": [
      `HostName 127.0.0.1\nPort ${sshd.target.ssh_port}\nKexAlgorithms curve25519-sha256`,
      `UserKnownHostsFile ${sshd.folder}/known\nIdentityFile ${sshd.folder}/%n\nIdentitiesOnly yes\n`,
    ].join("\n"),
    // The path keeps an agent that is installed on this machine out of the measurement.
    "hosts": `${sids.join("\n")}\n[all:vars]\nsoul_path=${folder}/none`,
  });
  return { sshd, sshConfig };
}
