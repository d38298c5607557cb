// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs commands as a new user would, with an empty home directory. @module */

import { ok } from "node:assert/strict";
import { endChild } from "./child_process.ts";
import { within } from "./server_process.ts";
import { BATUTA } from "./program.ts";

const DEADLINE_MS = 240_000;

/** A running child process. */
export interface Started extends AsyncDisposable {
  /** Waits until the output matches, and returns the first group, or else the whole match. */
  sees(pattern: RegExp): Promise<string>;
  /** Ends the process with SIGKILL. */
  kill(): void;
  /** The exit code, and stdout and stderr combined. */
  readonly ended: Promise<{ readonly code: number; readonly text: string }>;
}

/** Lines are split at spaces; `batuta` is the program of this repository. */
export interface Terminal {
  start(line: string, input?: string): Started;
  /** Runs a command that must succeed, and returns its output. */
  run(line: string, input?: string): Promise<string>;
  /** Runs a command that must fail, and returns its output. */
  fail(line: string, input?: string): Promise<string>;
}

/** Opens a terminal in a directory, isolated from the caller's own configuration. */
export function openTerminal(home: string, variables: Record<string, string> = {}): Terminal {
  const { stdout } = new Deno.Command(Deno.execPath(), { args: ["info", "--json"] }).outputSync();
  const inherited = Object.entries(Deno.env.toObject())
    .filter(([name]) => !/^(?:XDG_|KUBE|HELM_|OMNI|SIDERO|TALOS)|_proxy$/i.test(name));
  const env = {
    ...Object.fromEntries(inherited),
    DENO_DIR: JSON.parse(new TextDecoder().decode(stdout)).denoDir,
    HOME: home,
    BROWSER: "echo",
    ...variables,
  };
  const start = (line: string, input = ""): Started => {
    const [name = "", ...words] = line.split(" ");
    const [program = "", ...args] = name === "batuta" ? [...BATUTA, ...words] : [name, ...words];
    const pipes = { stdin: "piped", stdout: "piped", stderr: "piped" } as const;
    const child = new Deno.Command(program, { args, cwd: home, clearEnv: true, env, ...pipes })
      .spawn();
    let text = "";
    let isOver = false;
    const ended = Promise.all([
      child.status,
      new Blob([input]).stream().pipeTo(child.stdin).catch(() => {}),
      ...[child.stdout, child.stderr].map(async (stream) => {
        for await (const part of stream.pipeThrough(new TextDecoderStream())) text += part;
      }),
    ]).then(([{ code }]) => ({ code, text })).finally(() => isOver = true);
    return {
      ended,
      kill: () => child.kill("SIGKILL"),
      sees: async (pattern) => {
        await within(DEADLINE_MS, line, () => isOver || pattern.test(text)).catch(() => {});
        const found = pattern.exec(text);
        ok(found, `${line} did not print ${pattern}:\n${text}`);
        return found[1] ?? found[0];
      },
      [Symbol.asyncDispose]: async () => void await Promise.all([endChild(child), ended]),
    };
  };
  const expect = (succeeds: boolean) => async (line: string, input?: string): Promise<string> => {
    const { code, text } = await start(line, input).ended;
    ok((code === 0) === succeeds, `${line} ended with ${code}:\n${text}`);
    return text;
  };
  return { start, run: expect(true), fail: expect(false) };
}
