// SPDX-License-Identifier: AGPL-3.0-or-later

/** Installs, reinstalls and removes the RPM package in a root directory of its own. @module */

import { match, ok, strictEqual } from "node:assert/strict";
import { existsSync } from "node:fs";
import { packageRpm } from "../../scripts/package_rpm.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { runProgram } from "../support/run_program.ts";

/** Copies the programs that the package's scripts run, with their libraries, to the folder `$1`. */
const PREPARE_ROOT = `
mkdir -p "$1/etc" "$1/dev" "$1/var/tmp"
for name in base64 getent grep groupadd head hostname install mv sed tr uname useradd; do
  programs="$programs $(PATH=/usr/sbin:/usr/bin:/bin which $name)"
done
cp -L --parents /bin/sh $programs $(ldd /bin/sh $programs | grep -o '/lib[^ ]*' | sort -u) "$1"
echo root:x:0:0::/:/bin/sh > "$1/etc/passwd"
echo root:x:0: > "$1/etc/group"
touch "$1/etc/login.defs"
head -c 32 /dev/urandom > "$1/dev/urandom"
`;

/** Builds the package from an executable, and checks its files and scripts. */
export async function checkRpm(program: string, folder: string): Promise<void> {
  const [file, root] = [await packageRpm(folder, program), `${folder}/root`];
  await runProgram("sh", ["-ec", PREPARE_ROOT, "sh", root]);
  const rpm = (...args: string[]) => runProgram("rpm", ["--root", root, "--nodeps", ...args]);
  const read = (path: string): string => Deno.readTextFileSync(`${root}/${path}`);
  await rpm("--install", file);
  await rpm("--verify", "batuta");
  await runProgram("cmp", [program, `${root}/usr/bin/soulctl`]);
  match(read("usr/lib/systemd/system/batuta.service"), /^User=batuta$/m);
  const user = /^batuta:.:(\d+):/m.exec(read("etc/passwd"))?.[1];
  strictEqual(Deno.statSync(`${root}/var/lib/batuta`).uid, Number(user));
  strictEqual((Deno.statSync(`${root}/etc/batuta/state-key`).mode ?? 0) & 0o777, 0o600);
  strictEqual(Uint8Array.fromBase64(read("etc/batuta/state-key").trim()).length, 32);
  parseConfig(read("etc/batuta/batuta.yaml").replace(/\S+(?=:(?:8090|50180)$)/gm, toExampleHost));

  await Deno.writeTextFile(`${root}/etc/batuta/state-key`, "kept");
  await rpm("--reinstall", file);
  await rpm("--erase", "batuta");
  ok(!existsSync(`${root}/usr/bin/batuta`) && existsSync(`${root}/var/lib/batuta`));
  strictEqual(read("etc/batuta/state-key"), "kept");
}

/** Replaces this machine's address, which may be one that the server refuses to advertise. */
function toExampleHost(address: string): string {
  return address.replace(/[^/@]+$/, "batuta.example.org");
}
