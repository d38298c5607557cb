// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps one Python process for the Ansible modules of a run, and downloads their code. @module */

import { Buffer } from "node:buffer";
import { gunzipSync } from "node:zlib";
import { ANSIBLE_DOWNLOAD, type AnsibleFiles } from "../../destiny/modules/ansible_states.ts";
import { lastLines } from "../../destiny/modules/output_streams.ts";
import { failure } from "../host/failure.ts";
import type { Host, RunMemory } from "../host/host.ts";
import { GRACE_MS, networkEnvironment, signalGroup, startProgram } from "../host/programs.ts";
import RUNNER from "./ansible_runner.py" with { type: "text" };

/** An agent is not told that a run has ended. */
const IDLE_MS = 30_000;

/** What a module printed, and its wait status. */
export type ModuleExit = {
  readonly status: number;
  readonly stdout: string;
  readonly stderr: string;
};

const runners = new WeakMap<RunMemory, AnsibleRunner>();

export class AnsibleRunner {
  readonly #python: string;
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #output: ReadableStreamDefaultReader<Uint8Array>;
  readonly #loaded = new Map<string, AnsibleFiles>();
  #unsent: AnsibleFiles["files"] = {};
  #idleTimer: ReturnType<typeof setTimeout> | undefined;
  #stopped: Promise<string> | undefined;

  private constructor(python: string) {
    const env = { ...networkEnvironment(), LC_ALL: "C.UTF-8" };
    this.#python = python;
    this.#child = startProgram([python, "-c", RUNNER], { env, stdin: "piped" });
    [this.#input, this.#output] = [this.#child.stdin.getWriter(), this.#child.stdout.getReader()];
  }

  /** Returns the run's process for one task. When the agent exits, the end of its input ends it. */
  static open({ memory, cleanup }: Host, python: string): AnsibleRunner {
    const last = runners.get(memory);
    const runner = last && last.#python === python && !last.#stopped
      ? last
      : new AnsibleRunner(python);
    runners.set(memory, runner);
    clearTimeout(runner.#idleTimer);
    runner.#child.ref();
    cleanup.defer(() => {
      runner.#child.unref();
      runner.#idleTimer = setTimeout(() => runner.#stop(), IDLE_MS).unref();
    });
    return runner;
  }

  /** Downloads a module and the libraries that it needs, unless this process has them. */
  async load(module: string, { download, signal }: Host): Promise<AnsibleFiles | undefined> {
    const names = new Set([module]);
    for (const name of names) {
      if (!this.#loaded.has(name)) {
        const chunks = await Array.fromAsync(download?.(ANSIBLE_DOWNLOAD + name, signal) ?? []);
        const part: AnsibleFiles = JSON.parse(gunzipSync(Buffer.concat(chunks)).toString());
        Object.assign(this.#unsent, part.files);
        this.#loaded.set(name, { ...part, files: {} });
      }
      for (const each of this.#loaded.get(name)?.needs ?? []) names.add(each);
    }
    return this.#loaded.get(module);
  }

  async run(main: string, args: object, signal: AbortSignal): Promise<ModuleExit> {
    signal.throwIfAborted();
    const line = `${JSON.stringify({ main, args, files: this.#unsent })}\n`;
    this.#unsent = {};
    const terminate = () => {
      signalGroup(this.#child, "SIGTERM");
      setTimeout(() => signalGroup(this.#child, "SIGKILL"), GRACE_MS);
    };
    signal.addEventListener("abort", terminate);
    using _ = { [Symbol.dispose]: () => signal.removeEventListener("abort", terminate) };
    // If Python has exited, its error output says more than the broken pipe.
    await this.#input.write(Buffer.from(line)).catch(() => {});
    const chunks: Uint8Array[] = [];
    for (let chunk; (chunk = (await this.#output.read()).value) && !signal.aborted;) {
      chunks.push(chunk);
      if (chunk.at(-1) !== 0x0a) continue;
      const reply = Buffer.concat(chunks).toString();
      // Ansible prints its own message if it cannot be imported.
      if (reply.startsWith('{"status"')) return JSON.parse(reply);
      break;
    }
    const lines = lastLines({
      stdout: Buffer.concat(chunks).toString(),
      stderr: await this.#stop(),
    }, 5);
    throw failure(
      "python_failed",
      `"${this.#python}" has exited: check that your Ansible supports this Python version\n${
        lines.join("\n")
      }`,
    );
  }

  /** Ends the process, and returns its error output. Daemons that modules started keep running. */
  #stop(): Promise<string> {
    this.#unsent = {};
    return this.#stopped ??= Promise.allSettled([this.#input.close(), this.#output.cancel()])
      .then(() => new Response(this.#child.stderr).text()).catch(() => "");
  }
}
