// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the server and the client of an earlier release with emulated machines. @module */

import { existsSync } from "node:fs";
import { shellWord } from "../../lib/base/shell.ts";
import { writeProgram } from "../../lib/base/write_program.ts";
import { BATUTA_IN_SHELL } from "../support/program.ts";
import { TALOS_VERSION } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";
import { PACE } from "../support/talos_site.ts";
import { run } from "./release.ts";
import { APPLY_DRY_RUN } from "../../lab/api/apply.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";

/** The Talos version to which clusters can be upgraded. */
export const NEXT = "1.12.12";

/** Runs a command of the old release, and returns its output. */
export type OldCtl = (command: string) => Promise<string>;

/** Starts the server of the release in `source`. After `install`, this release starts instead. */
export async function startRelease(
  cleanup: AsyncDisposableStack,
  source: string,
  count = 8,
  etcdBackup: object = {},
) {
  const [old, program] = [`${source}/old`, `${source}/installed`];
  const script = `#!/bin/sh\ncd ${shellWord(source)}\nexec ${
    shellWord(Deno.execPath())
  } run -A --no-check main.ts "$@"\n`;
  for (const path of [old, program]) writeProgram(path, script);
  // 0.2.0 refuses the key, and discovers nothing. Its successor must get the key back.
  const knowsDiscovery = existsSync(`${source}/server/config/kubernetes_releases_section.ts`);
  let config = "";
  const site = await startSite(cleanup, count, {
    program,
    prepare: async (directory) => {
      const path = `${directory}/batuta.yaml`;
      config = await Deno.readTextFile(path);
      if (knowsDiscovery) return;
      await Deno.writeTextFile(path, config.replace(/^kubernetesReleases:.*\n/m, ""));
    },
    versions: { [TALOS_VERSION]: ["1.34.1"], [NEXT]: ["1.34.1"] },
    settings: { etcdBackup: { folder: `${source}/etcd-backups`, ...etcdBackup } },
    machine: { pace: PACE },
  });
  const endpoint = `http://127.0.0.1:${site.server.apiPort}`;
  const ctl: OldCtl = (command) =>
    run(source, old, "ctl", ...command.split(" "), "--endpoint", endpoint);
  const install = (): void => {
    if (!knowsDiscovery) Deno.writeTextFileSync(site.server.configPath, config);
    writeProgram(program, `#!/bin/sh\nexec ${BATUTA_IN_SHELL} "$@"\n`);
  };
  return { site, ctl, install };
}

/** How many calls have changed or rebooted a machine. */
export function countChanges(
  { calls }: EmulatedMachine,
): Record<"configurations" | "reboots" | "upgrades", number> {
  const count = (name: string): number => calls.get(name) ?? 0;
  return {
    configurations: count("ApplyConfiguration") - count(APPLY_DRY_RUN),
    reboots: count("Reboot"),
    upgrades: count("Upgrade"),
  };
}
