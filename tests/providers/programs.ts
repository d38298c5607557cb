// SPDX-License-Identifier: AGPL-3.0-or-later

/** The programs that these tests run: the Go program of `sdk/`, simulators, and the command line. @module */

import { formatError } from "../../lib/base/errors.ts";
import { endChild } from "../support/child_process.ts";
import { compileGo } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";

/** The module file for each release of the SDK. */
export const SDKS = { "1.8": "sdk_1_8.mod", "1.9": "go.mod", main: "sdk_main.mod" } as const;

/** A test that needs Go, and these programs. */
export function providerTest(
  name: string,
  fn: (t: Deno.TestContext) => Promise<void>,
  ...tools: string[]
): void {
  const missing = ["go", ...tools].find((tool) => !hasProgram("which", tool));
  Deno.test({
    name: missing ? `${name} (skipped: ${missing} is not installed)` : name,
    ignore: missing !== undefined,
    fn,
  });
}

/** Builds the Go program and returns its path. */
export function buildSdk(release: keyof typeof SDKS = "1.9"): Promise<string> {
  return compileGo(new URL("sdk/", import.meta.url), `sdk-${release}`, "-modfile", SDKS[release]);
}

/** A process that can be killed and started again. */
export class Program implements AsyncDisposable {
  /** What all its runs have printed. */
  output = "";
  /** The exit code of the present run. */
  ended: Promise<number> = Promise.resolve(0);
  readonly #command: Deno.Command;
  #child: Deno.ChildProcess | undefined;

  constructor([path = "", ...args]: readonly string[], env: Readonly<Record<string, string>> = {}) {
    this.#command = new Deno.Command(path, {
      args,
      env: { NO_COLOR: "1", ...env },
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    });
    this.start();
  }

  /** Starts it unless it runs. */
  start(): void {
    if (this.#child !== undefined) return;
    const child = this.#child = this.#command.spawn();
    const reading = [child.stdout, child.stderr].map(async (stream) => {
      for await (const text of stream.pipeThrough(new TextDecoderStream())) this.output += text;
    });
    this.ended = Promise.all([child.status, ...reading]).then(([{ code }]) => {
      this.#child = undefined;
      return code;
    });
  }

  async kill(): Promise<void> {
    if (this.#child !== undefined) await endChild(this.#child, "SIGKILL");
    await this.ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }
}

/** Handlers for the Go program's requests, by verb. A thrown error is returned to the program. */
export type Answers = Record<string, (name: string, value: string) => unknown>;

/** Serves the answers on loopback. */
export function serveAnswers(answers: Answers): AsyncDisposable & { readonly url: string } {
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen: () => {} },
    async (request) => {
      try {
        const { name, value } = await request.json();
        return new Response(
          String(await answers[new URL(request.url).pathname.slice(1)]?.(name, value) ?? ""),
        );
      } catch (error) {
        return new Response(formatError(error), { status: 500 });
      }
    },
  );
  return {
    url: `http://127.0.0.1:${server.addr.port}`,
    [Symbol.asyncDispose]: () => server.shutdown(),
  };
}
