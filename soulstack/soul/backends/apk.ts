// SPDX-License-Identifier: AGPL-3.0-or-later

/** Manages packages with apk, as on Alpine Linux. @module */

import { failure } from "../host/failure.ts";
import { type Host, runChecked, runUnchecked } from "../host/host.ts";
import { networkEnvironment } from "../host/programs.ts";
import type { Package, PackageTool } from "./package_tool.ts";

const APK = ["apk", "--wait", "120"];

/** Parses lines of the form `NAME-VERSION`. */
function parsePackages(lines: string): Package[] {
  return [...lines.matchAll(/^(\S+)-(\d[^-\s]*-r\d+)$/gm)].map(([, name = "", version = ""]) => ({
    name,
    version,
  }));
}

export function apk(host: Host): PackageTool {
  const options = { env: networkEnvironment() };
  const ask = async (...args: string[]) => (await runUnchecked(host, ["apk", ...args])).stdout;
  const listInstalled = async (name: string) => parsePackages(await ask("info", "-e", "-v", name));
  return {
    options,
    refresh: [...APK, "update"],
    holds: 'apk has none; give a "version", which apk keeps until a task names another',
    async findInstalled(name) {
      const found = (await listInstalled(name)).find((each) => each.name === name);
      return found && { version: found.version, isWhole: true };
    },
    findProvider: async (name) => (await listInstalled(name))[0],
    listProviders: async (
      name,
    ) => [...new Set(parsePackages(await ask("search", "--exact", name)).map((each) => each.name))],
    async listOffered(name) {
      // For a virtual package, apk prints the policies of its providers.
      const own = (await ask("policy", name)).split(/^(?=\S)/m).filter((part) =>
        part.startsWith(`${name} policy:`)
      );
      return own.join("").match(/(?<=^ {2})\S+(?=:$)/gm)?.reverse() ?? [];
    },
    hasUpgrade: async (name) => / < /.test(await runChecked(host, ["apk", "version", name])),
    isVersion: (version, wanted) => version === wanted,
    async inspect(file) {
      const info = await runChecked(host, ["tar", "-xzOf", file, ".PKGINFO"]);
      const field = (key: string) => new RegExp(`^${key} = (.*)`, "m").exec(info)?.[1] ?? "";
      return { name: field("pkgname"), version: field("pkgver") };
    },
    install: (requests, { isUpgrade }) => [
      ...APK,
      "add",
      ...isUpgrade ? ["--upgrade"] : [],
      ...requests.map(({ name, version, file }) => file ?? (version ? `${name}=${version}` : name)),
    ],
    upgrade: [...APK, "upgrade"],
    async remove(names) {
      const command = [...APK, "del", ...names];
      // apk would keep such a package, but forget that it was wanted, and report success.
      const [, needed] = (await this.simulate(command)).stdout.split(/not removed due to:\n/);
      if (needed === undefined) return command;
      throw failure(
        "in_use",
        `Cannot remove ${names.join(", ")}: other packages depend on it (${
          needed.split("\n\n")[0]?.trim()
        }); list them too`,
      );
    },
    simulate: (command) => runUnchecked(host, command.toSpliced(1, 0, "--simulate"), options),
    listAdded: (output) =>
      output.match(/(?<=^\(\s*\d+\/\d+\) (?:Upgrading|Installing) )\S+/gm) ?? [],
    listDependents: () => [],
    listRemoved: (output) => output.match(/(?<=^\(\s*\d+\/\d+\) Purging )\S+/gm) ?? [],
  };
}
