// SPDX-License-Identifier: AGPL-3.0-or-later

/** Manages packages with apt over rpm, as on ALT Linux. @module */

import { fileRemovalSteps, fileSteps } from "../host/file_steps.ts";
import { type Host, runUnchecked } from "../host/host.ts";
import { networkEnvironment } from "../host/programs.ts";
import { aptQueries } from "./apt.ts";
import type { Holds, PackageTool } from "./package_tool.ts";
import { plainVersion, rpmQueries } from "./rpm.ts";

const GET = ["apt-get", "-y", "-q"];
const CONFIGURATION = "/etc/apt/apt.conf.d";

/** There is no apt-mark: a hold is a pattern in `RPM::Hold`, here in a file for each package. */
function configuredHolds(host: Host): Holds {
  // apt ignores files with other characters in their names.
  const pathOf = (name: string) =>
    `${CONFIGURATION}/soul-hold-${
      name.replace(/[^a-z\d-]/gi, (sign) => `_${sign.charCodeAt(0)}`)
    }.conf`;
  return {
    async list() {
      const { stdout } = await runUnchecked(host, ["apt-config", "dump"]);
      return stdout.match(/(?<=^RPM::Hold:: "\^)[^"]+(?=\$";)/gim)?.map((name) =>
        name.replace(/[[\]\\]/g, "")
      ) ?? [];
    },
    async set(names, isHeld) {
      for (const name of names) {
        const text = `RPM::Hold { "^${name.replace(/[.+]/g, "[$&]")}$"; };\n`;
        const steps = isHeld
          ? await fileSteps(host, pathOf(name), text)
          : await fileRemovalSteps(host, pathOf(name));
        for (const step of steps) await step.act();
      }
    },
  };
}

export function aptRpm(host: Host): PackageTool {
  const options = { env: networkEnvironment() };
  return {
    ...rpmQueries(host),
    ...aptQueries(host, ["apt-cache"]),
    options,
    refresh: [...GET, "update"],
    holds: configuredHolds(host),
    async hasUpgrade(name, installed) {
      return plainVersion((await this.listOffered(name))[0] ?? installed) !== installed;
    },
    // `--no-remove` is not used, because it also refuses to replace an obsolete package.
    async install(requests) {
      const items: string[] = [];
      for (const { name, version, file } of requests) {
        // apt needs the whole version, with the epoch and the distribution tag.
        const whole = version && !file &&
          (await this.listOffered(name)).find((each) => this.isVersion(each, version));
        items.push(file ?? (whole ? `${name}=${whole}` : name));
      }
      return [...GET, "install", ...items];
    },
    upgrade: [...GET, "dist-upgrade"],
    remove: (names) => [...GET, "remove", ...names],
    simulate: (command) => runUnchecked(host, command.toSpliced(1, 0, "--simulate"), options),
  };
}
