// SPDX-License-Identifier: AGPL-3.0-or-later

// The rules of "Add a ctl command" in docs/internals/recipes.md, for every command.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual, throws } from "node:assert/strict";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { ctlCommand } from "./command.ts";
import { ACTIONS, listLeaves, printsData } from "./testing.ts";
import { timeoutOption } from "./wait_options.ts";

const LEAVES = listLeaves();

/** These write a file or speak a protocol of another program. */
const FOR_OTHER_PROGRAMS = [
  "autoscaler",
  "cluster export",
  "completion",
  "context ca",
  "kubeconfig",
  "kubetoken get",
  "support",
  "talosconfig",
];

/** The verb to use instead of each synonym. */
const VERBS: Readonly<Record<string, readonly string[]>> = {
  create: ["add", "new", "register"],
  delete: ["remove", "rm", "destroy", "unregister"],
  list: ["ls", "backups"],
  show: ["describe", "inspect", "info", "view"],
  pause: ["suspend"],
  resume: ["unpause", "unsuspend", "continue"],
};

function flagsOf(command: CommandUnknownOpts): string[] {
  return command.options.filter(({ hidden }) => !hidden).map(({ flags }) => flags);
}

/** Parses a command line as `ctl` does, and returns what its action would get. */
function parse(line: string): Record<string, unknown> {
  const words = line.split(" ");
  let command = ctlCommand(words[0]);
  const ctl = command;
  for (let at = 0; command.commands.length > 0; at++) {
    const word = words[at] ?? "";
    const child = command.commands.find((each) => [each.name(), ...each.aliases()].includes(word));
    ok(child, line);
    command = child;
  }
  command.action(() => {}).exitOverride().configureOutput({ writeErr: () => {} });
  ctl.parse(words, { from: "user" });
  return { name: command.name(), args: command.args.join(), ...command.opts() };
}

function assertParses(line: string, expected: Record<string, unknown>): void {
  const parsed = parse(line);
  deepStrictEqual(
    Object.fromEntries(Object.keys(expected).map((key) => [key, parsed[key]])),
    expected,
    line,
  );
}

Deno.test("every command that reads prints JSON, YAML and JSONPath", () => {
  const lacking = [...LEAVES].filter(([, command]) =>
    !ACTIONS.includes(command.name()) && !printsData(command)
  );
  deepStrictEqual(lacking.map(([words]) => words).sort(), FOR_OTHER_PROGRAMS);
});

Deno.test("each action has one verb", () => {
  ok(LEAVES.size > 100);
  for (const [words, command] of LEAVES) {
    for (const [verb, synonyms] of Object.entries(VERBS)) {
      ok(!synonyms.includes(command.name()), `"${words}" must be called "${verb}"`);
    }
    const short = flagsOf(command).find((flags) => flags.startsWith("-f,"));
    if (short !== undefined) match(short, /^-f, --(?:file|follow)\b/, words);
  }
  const names = [...LEAVES.values()].map((command) => command.name());
  deepStrictEqual(ACTIONS.filter((name) => !names.includes(name)), []);
});

Deno.test("--wait is a switch, and --timeout limits the wait", () => {
  const all = ["--wait", "--no-wait", "--timeout <duration>"];
  for (const [words, command] of LEAVES) {
    const flags = flagsOf(command).filter((each) => /wait|--timeout/.test(each));
    if (flags.length === 0) continue;
    deepStrictEqual(new Set(flags), new Set(flags.length === 1 ? all.slice(-1) : all), words);
    const timeout = command.options.find(({ long }) => long === "--timeout");
    strictEqual(timeout?.description, timeoutOption("").description, words);
  }
  assertParses("cluster create a", { wait: true, timeout: "30m" });
  assertParses("cluster create --no-wait --timeout 1m a", { wait: false, args: "a" });
  assertParses("cluster status a", { wait: undefined });
  assertParses("cluster status --wait a", { wait: true, args: "a", timeout: "30m" });
  assertParses("cluster status --timeout 1m", { wait: true, timeout: "1m" });
  assertParses("cluster upgrade --wait a", { wait: true, args: "a", timeout: "none" });
  assertParses("template sync --timeout 1m -f t", { wait: undefined, timeout: "1m" });
  assertParses("template status -f t", { wait: true, timeout: "5m" });
  throws(() => parse("cluster status --watch --timeout 1m"), /cannot be used with/);
});

/** These have a plan, and always return only when their work is done. */
const WAIT_ANYWAY = [
  "backup restore",
  "cluster lock",
  "cluster move",
  "cluster recover",
  "cluster restore",
  "cluster window create",
  "machine cordon",
  "machine delete",
  "machine install",
  "machine reset-token",
  "machine restart-service",
  "machine revoke",
  "machine split",
  "machine upgrade",
  "provider cordon",
  "provider delete",
  "provider reject",
  "provider set",
  "provider uncordon",
];

Deno.test("every command that writes can wait", () => {
  const waitOf = (command: CommandUnknownOpts) =>
    command.options.find(({ long }) => long === "--wait");
  const writing = [...LEAVES].filter(([, command]) => ACTIONS.includes(command.name()));
  deepStrictEqual(
    writing.flatMap(([words, command]) => waitOf(command) ? [] : words),
    [],
  );
  // A command with a plan changes machines, so its option must do something.
  const planning = writing.filter(([, command]) => flagsOf(command).includes("--dry-run"));
  ok(planning.length > 20);
  deepStrictEqual(
    planning.flatMap(([words, command]) => waitOf(command)?.hidden ? words : []).sort(),
    WAIT_ANYWAY,
  );
  for (const words of ["rollout undo", "rollout resume", "machine uncordon", "rollout approve"]) {
    ok(flagsOf(LEAVES.get(words) ?? ctlCommand()).includes("--wait"), words);
  }
  assertParses("patch delete a", { wait: undefined, timeout: "30m" });
  assertParses("patch delete a --dry-run --timeout 1m", { wait: true, timeout: "1m" });
  assertParses("user delete a --wait", { wait: true });
  throws(() => parse("cluster list --wait"), /unknown option/);
});

/** The commands and groups that write, but change no machine. */
const CHANGE_NO_MACHINE = [
  ...["login", "logout", "context", "user", "serviceaccount", "kubetoken", "jointoken"],
  ...["notification", "kubernetes-release", "talos-release", "backup create", "backup bucket"],
  ...["provider create", "provider key", "secret delete", "source delete"],
];

Deno.test("every command that changes a machine has --dry-run", () => {
  const lacking = [...LEAVES]
    .filter(([, command]) => [...ACTIONS, "label", "manifests", "open"].includes(command.name()))
    .flatMap(([words, command]) => flagsOf(command).includes("--dry-run") ? [] : words);
  deepStrictEqual(
    lacking.filter((words) =>
      !CHANGE_NO_MACHINE.some((start) => `${words} `.startsWith(`${start} `))
    ),
    [],
  );
});

Deno.test("list, watch and infraprovider work, although the help leads to get and provider", () => {
  assertParses("list clusters -w", { name: "list", watch: true });
  assertParses("watch clusters a", { name: "watch", args: "clusters,a" });
  assertParses("infraprovider key a", { name: "key", args: "a" });
});

Deno.test("the status commands also take the --wait DURATION of omnictl", () => {
  assertParses("cluster status --wait 5m", { wait: true, timeout: "5m", args: "" });
  assertParses("cluster status --wait=5m a", { wait: true, timeout: "5m", args: "a" });
  assertParses("cluster status a --wait 0", { wait: true, timeout: "0", args: "a" });
  assertParses("cluster status -- --wait", { wait: undefined, args: "--wait" });
  assertParses("template status --wait 1m -f t", { wait: true, timeout: "1m", file: "t" });
});

Deno.test("the help is grouped by task", () => {
  const ctl = ctlCommand();
  for (const group of [ctl, ...ctl.commands]) {
    const help = group.helpInformation();
    if (group.commands.length > 12) doesNotMatch(help, /^Commands:/m, group.name());
  }
});

Deno.test("a mistake in --output is reported before the command runs", () => {
  throws(() => parse("cluster list -o xml"), /Allowed choices are table, wide, name, json, yaml, /);
  throws(() => parse("cluster list -o jsonpath=.name"), /needs a path in braces/);
  throws(() => parse("cluster show -o jsonpath={.a"), /needs "\}" at the end/);
});
