// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a user's shell script with one release, and records what each command returns. @module */

import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { hardwareOf } from "../../lab/hardware.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { listResources, TALOS_VERSION, within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";
import { PACE } from "../support/talos_site.ts";
import type { Result } from "./compare.ts";

/** Ends a script that hangs; far above the time that it takes on a busy machine. */
const SCRIPT_DEADLINE_MS = 1_800_000;

/** Appends four fields to a file for each command, each ended by a NUL character. */
const RECORDER = String.raw`
record() {
  "$@" >.stdout 2>.stderr
  code=$?
  printf '%s\0' "$*" $code "$(cat .stdout)" "$(cat .stderr)" >>.results
  return $code
}
ln -s "$PROGRAM" batuta
batuta() { record ./batuta "$@"; }
. "$SCRIPT"
exit 0
`;

/**
 * Runs a file of `scripts/` in an empty home folder, and without a terminal. Throws if the script
 * exits early, so that two runs whose set-up has failed do not count as equal.
 */
export async function runScript(
  name: string,
  program: string,
  variables: Readonly<Record<string, string>>,
): Promise<Result[]> {
  using folder = openFolder();
  const home = resolve(folder.at("."));
  const exit = await runProgram(["sh", "-c", RECORDER], {
    cwd: home,
    env: {
      ...variables,
      PROGRAM: program,
      SCRIPT: fileURLToPath(new URL(`scripts/${name}`, import.meta.url)),
      HOME: home,
      NO_COLOR: "1",
    },
    signal: AbortSignal.timeout(SCRIPT_DEADLINE_MS),
  });
  const fields = Deno.readTextFileSync(folder.at(".results")).replaceAll(home, "~").split("\0");
  const results = Array.from({ length: Math.floor(fields.length / 4) }, (_, index) => {
    const [command = "", code, stdout = "", stderr = ""] = fields.slice(4 * index);
    return { command: command.replace("./batuta ", ""), code: Number(code), stdout, stderr };
  });
  if (exit.code === 0 && exit.stderr === "") return results;
  const last = JSON.stringify(results.at(-1));
  throw new Error(`Cannot finish "${name}" with ${program}: ${exit.stderr || last}`);
}

/** Runs `ctl.sh` against a new server of the same program, which always has the same machines. */
export async function runCtlScript(program: string): Promise<Result[]> {
  await using cleanup = new AsyncDisposableStack();
  const backups = cleanup.use(openFolder());
  const { server, state, startMachine } = await startSite(cleanup, 0, {
    program,
    versions: { [TALOS_VERSION]: ["1.34.1"], "1.12.12": ["1.34.1"] },
    settings: {
      // As `batuta init` of 0.6.0 has written it.
      defaults: "0.6",
      discovery: { enabled: true },
      kubernetesReleases: { discover: false },
      etcdBackup: { folder: backups.at("."), defaultInterval: "0s" },
      serverBackup: { interval: "0s" },
    },
  });
  const machines = ["CP", "WORKER", "SPARE"].map((name, index) => {
    const { uuid } = startMachine({ hardware: hardwareOf(name, index + 1), pace: PACE });
    return [name, uuid];
  });
  await within(DEADLINE_MS, "the machines have joined", async () => {
    const statuses = await listResources(state, MachineStatus);
    const known = statuses.filter(({ spec }) => spec.hardware?.blockdevices.length);
    return known.length === machines.length;
  });
  const endpoint = `http://127.0.0.1:${server.apiPort}`;
  return await runScript("ctl.sh", program, {
    ...Object.fromEntries(machines),
    BATUTA_ENDPOINT: endpoint,
  });
}
