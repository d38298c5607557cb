// SPDX-License-Identifier: AGPL-3.0-or-later

/** Manages packages with apt and dpkg, as on Debian and Ubuntu. @module */

import { failure } from "../host/failure.ts";
import { realPathOf } from "../host/files.ts";
import { describeExit, type Host, runChecked, runUnchecked } from "../host/host.ts";
import { networkEnvironment } from "../host/programs.ts";
import type { PackageTool, Request } from "./package_tool.ts";

// Without this option, apt treats an unknown name that contains "." or "+" as a pattern.
const EXACT = ["-o", "APT::Cmd::Pattern-Only=true"];
const CACHE = ["apt-cache", ...EXACT];
const GET = [
  "apt-get",
  "-y",
  "-q",
  ...EXACT,
  ...["DPkg::Lock::Timeout=120", "Dpkg::Options::=--force-confold"].flatMap((each) => ["-o", each]),
];

/** Returns the part of a backend that only asks `apt-cache` and reads the output of `apt-get`. */
export function aptQueries(
  host: Host,
  cache: readonly string[],
): Pick<
  PackageTool,
  "listOffered" | "listProviders" | "listAdded" | "listKeptBack" | "listRemoved"
> {
  return {
    async listOffered(name) {
      const policy = await runChecked(host, [...cache, "policy", "--", name]);
      if (policy.includes("Candidate: (none)")) return [];
      return policy.match(/(?<=^ {2}Candidate: |^ [ *]{3} )\S+/gm) ?? [];
    },
    async listProviders(name) {
      const { stdout } = await runUnchecked(host, [...cache, "showpkg", "--", name]);
      if (!stdout.startsWith(`Package: ${name}\n`)) return [];
      return [...new Set(stdout.split(/^Reverse Provides:.*|^Package: /m)[2]?.match(/^\S+/gm))];
    },
    listAdded: (output) => output.match(/(?<=^Inst )[^\s:]+/gm) ?? [],
    listKeptBack: (output) =>
      [...output.matchAll(/^The following .* (?:kept back|due to phasing):?\n((?: .*\n)+)/gm)]
        .flatMap(([, names = ""]) => names.match(/\S+/g) ?? []),
    listRemoved: (output) => output.match(/(?<=^Remv |^Removing )\S+(?= [[(])/gm) ?? [],
  };
}

/** Returns the names in a relation such as `a (= 1), b`. */
function namesIn(relation: string): string[] {
  return relation.match(/(?<=^|,)\s*[^\s,(:]+/g)?.map((name) => name.trim()) ?? [];
}

/** Returns the names that each installed package provides. */
async function readProvides(host: Host): Promise<Map<string, string[]>> {
  const format = "${db:Status-Status} ${Package} ${Provides}\\n";
  const all = await runChecked(host, ["dpkg-query", "-W", "-f", format]);
  return new Map(
    all.matchAll(/^(?:installed|triggers\S*) (\S+) (.*)/gm).map((
      [, name = "", provides = ""],
    ) => [name, namesIn(provides)]),
  );
}

/** Whether an installation removes packages, and only those that the new ones say they replace. */
async function onlyReplaces(
  host: Host,
  tool: PackageTool,
  command: readonly string[],
  requests: readonly Request[],
): Promise<boolean> {
  const { stdout } = await tool.simulate(command);
  const removed = tool.listRemoved(stdout);
  if (removed.length === 0) return false;
  const added = [...stdout.matchAll(/^Inst (\S+) (?:\[\S+\] )?\((\S+)/gm)].map((
    [, name, version],
  ) => `${name}=${version}`);
  let fields = (await runUnchecked(host, [...CACHE, "show", "--", ...added])).stdout;
  for (const { file } of requests) {
    if (file) fields += await runChecked(host, ["dpkg-deb", "-f", file]);
  }
  const replaced = new Set(fields.match(/(?<=^Replaces:).*/gm)?.flatMap(namesIn));
  const provides = await readProvides(host);
  return removed.flatMap(namesIn).every((name) =>
    [name, ...provides.get(name) ?? []].some((each) => replaced.has(each))
  );
}

async function findUnfinished(host: Host): Promise<{ names: string[]; command: string[] }> {
  const format = "${db:Status-Status} ${binary:Package}\\n";
  const all = await runChecked(host, ["dpkg-query", "-W", "-f", format]);
  return {
    names: all.match(/(?<=^(?:half-\w+|unpacked|triggers-\w+) )\S+/gm) ?? [],
    command: [...GET, "--no-remove", "--fix-broken", "install"],
  };
}

/** Reads apt's file of marks, because `apt-mark showauto` loads all package lists. */
async function markManual(host: Host, names: readonly string[]): Promise<void> {
  const marks = new TextDecoder().decode(
    host.files.read(realPathOf("/var/lib/apt/extended_states")),
  );
  const automatic = new Set(marks.match(/(?<=^Package: )\S+(?=\n(?:.+\n)*?Auto-Installed: 1)/gm));
  const found = names.filter((name) => automatic.has(name.replace(/:.*/, "")));
  if (found.length === 0) return;
  const exit = await runUnchecked(host, ["apt-mark", "manual", "--", ...found]);
  if (exit.code === 0) return;
  host.warnings.add(
    `"apt autoremove" may remove ${found.join(", ")}: ${describeExit("apt-mark", exit)}`,
  );
}

export function apt(host: Host): PackageTool {
  const options = { env: { ...networkEnvironment(), DEBIAN_FRONTEND: "noninteractive" } };
  return {
    ...aptQueries(host, CACHE),
    options,
    refresh: [...GET, "-o", "APT::Update::Error-Mode=any", "update"],
    repairFor: ({ stderr }) =>
      stderr.includes("dpkg was interrupted")
        ? ["dpkg", "--force-confold", "--configure", "--pending"]
        : undefined,
    findUnfinished: () => findUnfinished(host),
    markManual: (names) => markManual(host, names),
    holds: {
      async list() {
        const selections = await runChecked(host, [
          "dpkg-query",
          "-W",
          "-f",
          "${db:Status-Want} ${Package} ${Package}:${Architecture}\\n",
        ]);
        return selections.match(/(?<=^hold ).*/gm)?.flatMap((names) => names.split(" ")) ?? [];
      },
      set: (names, isHeld) =>
        runChecked(host, ["apt-mark", isHeld ? "hold" : "unhold", "--", ...names]),
    },
    async findInstalled(name) {
      const format = "${db:Status-Status} ${Version}\\n";
      const exit = await runUnchecked(host, ["dpkg-query", "-W", "-f", format, "--", name]);
      if (exit.code > 1) throw failure("program_failed", describeExit("dpkg-query", exit));
      const [, status = "", version] =
        /^(?!not-installed|config-files)(\S+) (\S+)/m.exec(exit.stdout) ?? [];
      return version === undefined
        ? undefined
        : { version, isWhole: /^(?:installed|triggers)/.test(status) };
    },
    async findProvider(name) {
      const found = [...await readProvides(host)].find(([, names]) => names.includes(name));
      return found && { name: found[0] };
    },
    async hasUpgrade(name, installed) {
      return ((await this.listOffered(name))[0] ?? installed) !== installed;
    },
    isVersion: (version, wanted) => version === wanted,
    async inspect(file) {
      const shown = await runChecked(host, [
        "dpkg-deb",
        "-W",
        "--showformat=${Package} ${Version}",
        file,
      ]);
      const [name = "", version = ""] = shown.split(" ");
      return { name, version };
    },
    async install(requests, { mayRemove }) {
      const command = [
        ...GET,
        "install",
        ...requests.some(({ version }) => version) ? ["--allow-downgrades"] : [],
        "--",
        ...requests.map(({ name, version, file }) =>
          file ?? (version ? `${name}=${version}` : name)
        ),
      ];
      const isFree = mayRemove || await onlyReplaces(host, this, command, requests);
      return isFree ? command : command.toSpliced(1, 0, "--no-remove");
    },
    upgrade: [...GET, "--with-new-pkgs", "upgrade"],
    remove: (names) => [...GET, "remove", "--", ...names],
    simulate: (command) => runUnchecked(host, command.toSpliced(1, 0, "--simulate"), options),
  };
}
