// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the real `batuta ctl` in this process and in virtual time. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { ctlCommand } from "../../../cli/ctl/command.ts";
import { type Clock, systemClock } from "../../../lib/base/clock.ts";
import { formatError } from "../../../lib/base/errors.ts";
import { nextTick } from "../../../lib/base/tick.ts";
import type { Channel } from "../../../lib/rpc/client.ts";
import type { Service } from "../../../lib/rpc/grpc/service.ts";
import { openLocalChannel } from "./local_channel.ts";

/** The server that a command calls. */
export interface CtlTarget {
  readonly services: readonly Service[];
  readonly clock: Clock;
  /** Lets one step of time pass. */
  step(): Promise<void>;
  /** Wraps each connection. */
  readonly meter?: (channel: Channel) => Channel;
}

/** The end of a command. The user interrupts one that waits for too long. */
export interface CtlResult {
  readonly outcome: "succeeded" | "failed" | "interrupted";
  /** Standard output and standard error together. */
  readonly output: string;
}

/** A command that has not ended after this many turns of the event loop waits for the clock. */
const TURNS = 30;

/** How the user consents: by an option, by a reply on a terminal, or not at all. Time passes while a function replies. */
export type Answer = "--yes" | "y" | "n" | "no terminal" | (() => Promise<string>);

/** Runs the words after `batuta ctl`. */
export async function runCtl(
  { services, clock, step, meter = (channel) => channel }: CtlTarget,
  args: readonly string[],
  timeoutMs: number,
  answer: Answer = "--yes",
): Promise<CtlResult> {
  await loadImplementations(args[0]);
  const interrupt = new AbortController();
  const ctl = withoutExit(ctlCommand(args[0]));
  ctl.setOptionValue("openLocalChannel", () => meter(openLocalChannel(services, interrupt.signal)));
  let output = "";
  using _process = redirectProcess(clock, answer, (text) => output += text);
  let outcome: CtlResult["outcome"] | undefined;
  ctl.parseAsync(answer === "--yes" ? [...args, answer] : args, { from: "user" }).then(
    () => outcome = Deno.exitCode === 0 ? "succeeded" : "failed",
    (error) => {
      outcome = interrupt.signal.aborted ? "interrupted" : "failed";
      output += outcome === "failed" ? `batuta: ${formatError(error)}\n` : "^C\n";
    },
  );
  const endMs = clock.nowMs() + timeoutMs;
  for (let turn = 1; outcome === undefined; turn++) {
    await (turn % TURNS === 0 ? step() : nextTick());
    if (clock.nowMs() > endMs) interrupt.abort();
  }
  return { outcome, output };
}

/** The folders of `cli/ctl` that most tests use. */
const USUAL_FOLDERS = [
  "cluster",
  "explain",
  "history",
  "machine",
  "maintenance",
  "patch",
  "risk",
  "rollout",
  "settings",
  "staged_upgrades",
  "adoption",
];

/** The further folders of a command. */
const FOLDERS: Readonly<Record<string, readonly string[]>> = {
  apply: ["resource", "template"],
  backup: ["backup"],
  diff: ["resource", "template"],
  doctor: ["doctor", "../../server/view/doctor"],
  get: ["resource"],
  notification: ["notifications"],
  secret: ["secret"],
  site: ["site"],
  source: ["git_sources", "../../controllers/fleet/git_sources"],
  template: ["template"],
};

const loaded = new Set<string>();

/** Commands import their code when they run. That takes real time, in which virtual time would pass. */
async function loadImplementations(command = ""): Promise<void> {
  const names = [...USUAL_FOLDERS, ...FOLDERS[command] ?? []].filter((name) => !loaded.has(name));
  await Promise.all(names.flatMap((name) => {
    const folder = new URL(`../../../cli/ctl/${name}/`, import.meta.url);
    return [...Deno.readDirSync(folder)]
      .filter(({ name, isFile }) => isFile && !/_test\.ts$|testing/.test(name))
      .map(({ name }) => import(new URL(name, folder).href));
  }));
  for (const name of names) loaded.add(name);
}

function withoutExit(command: CommandUnknownOpts): CommandUnknownOpts {
  command.commands.forEach(withoutExit);
  return command.exitOverride().configureOutput({ outputError: () => {} });
}

/** Replaces the clock and the output of the process, and takes the network away. */
function redirectProcess(clock: Clock, answer: Answer, write: (text: string) => void): Disposable {
  const cleanup = new DisposableStack();
  const replace = <T extends object, K extends keyof T>(object: T, key: K, value: T[K]): void => {
    cleanup.adopt(object[key], (original) => void (object[key] = original));
    object[key] = value;
  };
  replace(Date, "now", () => clock.nowMs());
  replace(systemClock, "sleep", (ms, signal) => clock.sleep(ms, signal));
  replace(Deno, "exitCode", 0);
  // Such a timer ends with its process.
  replace(Deno, "unrefTimer", (timer) => cleanup.defer(() => clearTimeout(timer)));
  replace(
    Deno,
    "connect",
    (): Promise<never> => Promise.reject(new TypeError("A simulation has no network")),
  );
  for (const level of ["log", "warn", "error"] as const) {
    replace(console, level, (...values: unknown[]) => write(`${values.join(" ")}\n`));
  }
  replace(Deno.stdout, "isTerminal", () => false);
  const writeSync = (bytes: Uint8Array): number => {
    write(new TextDecoder().decode(bytes));
    return bytes.length;
  };
  replace(Deno.stdout, "writeSync", writeSync);
  const hasTerminal = answer !== "--yes" && answer !== "no terminal";
  replace(Deno.stdin, "isTerminal", () => hasTerminal);
  if (hasTerminal) {
    replace(Deno.stderr, "isTerminal", () => true);
    replace(Deno.stderr, "writeSync", writeSync);
    replace(Deno.stdin, "read", async (line) => {
      const reply = typeof answer === "string" ? answer : await answer();
      return new TextEncoder().encodeInto(`${reply}\n`, line).written;
    });
  }
  return cleanup;
}
