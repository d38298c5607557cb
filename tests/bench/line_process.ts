// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs benchmark helpers as child processes that exchange one line of JSON per request and reply.
 *
 * @module
 */

import { endChild } from "../support/child_process.ts";
import { TextLineStream } from "../support/line_stream.ts";

const CONFIG = new URL("../../deno.json", import.meta.url).pathname;

/** A running program. */
export interface LineProcess {
  readonly pid: number;
  /** Sends a request and resolves with the reply. Rejects if the process has exited. */
  ask(request: unknown): Promise<unknown>;
  /** Stops the process by closing its input, or with SIGKILL. */
  stop(how?: "kill"): Promise<void>;
}

/** Starts a module of this folder, with additional environment variables. */
export function startProgram(module: string, env: Record<string, string> = {}): LineProcess {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--config", CONFIG, new URL(module, import.meta.url).pathname],
    env,
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const writer = child.stdin.getWriter();
  const answers = lines(child.stdout).getReader();
  return {
    pid: child.pid,
    async ask(request) {
      await writer.write(new TextEncoder().encode(`${JSON.stringify(request)}\n`));
      const { value, done } = await answers.read();
      if (done) throw new Error(`${module} has exited`);
      return JSON.parse(value);
    },
    async stop(how) {
      if (how === "kill") await endChild(child, "SIGKILL");
      await writer.close().catch(() => {});
      await answers.cancel();
      await child.status;
    },
  };
}

/** Answers requests until the input ends. */
export async function serveLines(answer: (request: unknown) => Promise<unknown>): Promise<void> {
  for await (const line of lines(Deno.stdin.readable)) {
    console.log(JSON.stringify(await answer(JSON.parse(line)) ?? null));
  }
}

function lines(stream: ReadableStream<Uint8Array<ArrayBuffer>>): ReadableStream<string> {
  return stream.pipeThrough(new TextDecoderStream()).pipeThrough(new TextLineStream());
}
