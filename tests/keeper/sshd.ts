// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts a test SSH server on loopback with its own keys. The SSH configuration maps every host
 * name to this server.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { userInfo } from "node:os";
import { freeTcpPort } from "../support/ports.ts";
import { runProgram } from "../support/run_program.ts";
import type { Stack } from "./harness.ts";
import { startProcess } from "./processes.ts";

const SSHD = "/usr/sbin/sshd";

export const HAS_SSHD = existsSync(SSHD);

/**
 * Starts sshd with a host certificate for 127.0.0.1. Sessions use `home` as HOME and TMPDIR, unless
 * `hasHomePerKey` leaves that to the `environment` options in the file `user.pub`.
 */
export async function startSshd(stack: Stack, { hasHomePerKey = false } = {}) {
  const [folder, port, user] = [`${stack.folder}/ssh`, freeTcpPort(), userInfo().username];
  const home = `${folder}/home`;
  await Deno.mkdir(home, { recursive: true, mode: 0o700 });
  if (Deno.uid() === 0) await Deno.mkdir("/run/sshd", { recursive: true });
  for (const name of ["ca", "host", "user"]) {
    await runProgram("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", `${folder}/${name}`]);
  }
  await runProgram("ssh-keygen", "-q -s ca -I host -h -n 127.0.0.1 host.pub".split(" "), {
    cwd: folder,
  });
  await Deno.writeTextFile(
    `${folder}/config`,
    "HostName 127.0.0.1\nKexAlgorithms curve25519-sha256\nHost unknown.test\nHostKeyAlias unknown.test\n",
  );
  stack.services.vault.secrets.set("secret/keeper/ssh-host-ca", {
    public_key: await Deno.readTextFile(`${folder}/ca.pub`),
  });
  const options = [
    `ListenAddress=127.0.0.1:${port}`,
    `HostKey=${folder}/host`,
    `HostCertificate=${folder}/host-cert.pub`,
    `AuthorizedKeysFile=${folder}/user.pub`,
    `TrustedUserCAKeys=${folder}/ca.pub`,
    hasHomePerKey
      ? "PermitUserEnvironment=HOME,SOUL_PLUGIN_CACHE"
      : `SetEnv=HOME=${home} TMPDIR=${home}`,
    "AuthenticationMethods=publickey",
    "StrictModes=no",
    "PidFile=none",
    "MaxStartups=100",
    "Subsystem=sftp internal-sftp",
  ];
  const { child, says } = startProcess(stack, [
    SSHD,
    "-De",
    "-f",
    "/dev/null",
    ...options.map((option) => `-o${option}`),
  ]);
  await says(/Server listening/);
  return {
    folder,
    home,
    pid: child.pid,
    target: { ssh_port: port, ssh_user: user, soul_path: `${folder}/it's soul` },
    /** The `push` section of `keeper.yml`. */
    push: {
      identities: { default: { key_file: `${folder}/user` } },
      host_ca_refs: [{ ref: "vault:secret/keeper/ssh-host-ca" }],
      ssh_config_file: `${folder}/config`,
    },
  };
}
