// SPDX-License-Identifier: AGPL-3.0-or-later

/** Manages packages with dnf or yum, as on Fedora and Red Hat Enterprise Linux. @module */

import { failure } from "../host/failure.ts";
import { realPathOf } from "../host/files.ts";
import { describeExit, type Host, runChecked, runUnchecked } from "../host/host.ts";
import { networkEnvironment } from "../host/programs.ts";
import type { Holds, PackageTool } from "./package_tool.ts";
import { rpmQueries } from "./rpm.ts";

/** The files of the versionlock plug-in, with lines such as `NAME-0:1.0-1.*` or `0:NAME-1.0-1.*`. */
const LOCK_LISTS = ["/etc/dnf/plugins/versionlock.list", "/etc/yum/pluginconf.d/versionlock.list"];
/** The file of dnf 5, which needs no plug-in. */
const LOCK_TABLE = "/etc/dnf/versionlock.toml";

function versionLocks(host: Host): Holds {
  const read = (path: string) => new TextDecoder().decode(host.files.read(realPathOf(path)));
  return {
    list: () =>
      Promise.resolve([
        ...LOCK_LISTS.flatMap((path) =>
          read(path).match(/(?<=^(?:\d+:)?)\w[^\s:]*(?=-[^\s-]+-[^\s-]+$)/gm) ?? []
        ),
        ...read(LOCK_TABLE).match(/(?<=^name = ")[^"]+/gm) ?? [],
      ]),
    set: (names, isHeld) =>
      runChecked(host, [
        host.os.pkgMgr,
        "-y",
        "-q",
        "versionlock",
        isHeld ? "add" : "delete",
        ...names,
      ], { env: networkEnvironment() }),
  };
}

/** Returns the packages in some tables of a transaction. */
function namesIn(output: string, tables: RegExp): string[] {
  return (output.match(tables) ?? []).flatMap((table) => table.match(/(?<=^ )\S+/gm) ?? []);
}

export function dnf(host: Host): PackageTool {
  const program = host.os.pkgMgr;
  const options = { env: networkEnvironment() };
  const query = (...args: string[]) => runUnchecked(host, [program, "-y", "-q", "-C", ...args]);
  return {
    ...rpmQueries(host),
    options,
    refresh: [program, "-y", "-q", "--setopt=*.metadata_expire=0", "makecache"],
    holds: versionLocks(host),
    async listOffered(name) {
      // A lock hides the other versions, which a task that moves the lock must see.
      const { stdout } = await query(
        "--disableplugin=versionlock",
        "list",
        "--showduplicates",
        name,
      );
      return [...stdout.matchAll(/^\S+\.\w+\s+(?:\d+:)?(\S+-\S+)/gm)].map(([, version = ""]) =>
        version
      ).reverse();
    },
    async listProviders(name) {
      const { stdout } = await query("repoquery", "--qf", "%{name}\n", "--whatprovides", name);
      return [...new Set(stdout.match(/^\S+$/gm))];
    },
    async hasUpgrade(name) {
      const exit = await query("--disableplugin=versionlock", "check-update", name);
      if (exit.code === 1 && !host.isDryRun) {
        throw failure("program_failed", describeExit(program, exit));
      }
      return exit.code === 100;
    },
    install: (requests, { isUpgrade }) => [
      program,
      "-y",
      isUpgrade ? "upgrade" : "install",
      ...requests.map(({ name, version, file }) => file ?? (version ? `${name}-${version}` : name)),
    ],
    upgrade: [program, "-y", "upgrade"],
    remove: (names) => [program, "-y", "remove", ...names],
    async simulate(command) {
      const exit = await runUnchecked(host, command.toSpliced(1, 1, "--assumeno", "-C"), options);
      // Declining the transaction ends with code 1.
      return exit.stdout.includes("Transaction Summary") ? { ...exit, code: 0 } : exit;
    },
    listAdded: (output) => namesIn(output, /^(?:Upgrading|Updating|Installing).*:\n(?: .*\n)+/gm),
    listKeptBack: (output) => namesIn(output, /^Skipping packages.*:\n(?:\(.*\n)?(?: .*\n)+/gm),
    listDependents: (output) => namesIn(output, /^Removing (?!unused).*:\n(?: .*\n)+/gm),
    listRemoved: (output) => namesIn(output, /^Removing.*:\n(?: .*\n)+/gm),
  };
}
