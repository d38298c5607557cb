// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs `git` and `ssh` in a worker thread, so that the thread that handles network input needs no
 * permission to start programs.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { startWorker } from "../../../lib/base/worker.ts";
import {
  type Exit,
  PROGRAM_NAMES,
  type ProgramName,
  type Reply,
  type WorkerCommand,
} from "./messages.ts";

/** A started program; read its output to the end, or kill it. */
export interface Program {
  readonly stdin: WritableStream<Uint8Array>;
  readonly stdout: ReadableStream<Uint8Array>;
  /** Never rejects. */
  readonly exit: Promise<Exit>;
  kill(signal?: Deno.Signal): void;
}

export interface Programs {
  start(
    name: ProgramName,
    args: readonly string[],
    env?: Readonly<Record<string, string>>,
  ): Program;
  /** Kills the programs that are still running and stops the worker. */
  close(): Promise<void>;
}

export async function openPrograms(drivers: readonly string[] = []): Promise<Programs> {
  const worker = await startWorker("programs", new URL("./worker.ts", import.meta.url), {
    deno: { permissions: { run: [...PROGRAM_NAMES, ...drivers], read: "inherit", env: "inherit" } },
  });
  const waiting = new Map<number, (reply: Reply) => void>();
  const running = new Set<Program>();
  let [count, isClosed] = [0, false];
  worker.onmessage = ({ data }: MessageEvent<Reply>) => waiting.get(data.id)?.(data);
  const ask = <T = void>(child: number, order: WorkerCommand) =>
    new Promise<T>((resolve, reject) => {
      if (isClosed) return reject(new CodedError("unavailable", "The Keeper is stopping"));
      waiting.set(++count, ({ id, value, error }) => {
        waiting.delete(id);
        if (error === undefined) resolve(value as T);
        else reject(new CodedError("unavailable", error));
      });
      worker.postMessage({ ...order, child, id: count });
    });
  return {
    start(name, args, env = {}) {
      const child = ++count;
      const kill = (signal: Deno.Signal = "SIGTERM") =>
        void ask(child, { kind: "kill", signal }).catch(() => {});
      const program: Program = {
        kill,
        exit: ask<Exit>(child, { kind: "run", name, args, env }).catch(() => ({
          code: 127,
          stderr: `Cannot start "${name}": install it, and start the Keeper again`,
        })).finally(() => running.delete(program)),
        stdin: new WritableStream({
          // Copy the bytes: posting a view would clone its whole underlying buffer.
          write: (bytes) => ask(child, { kind: "write", bytes: new Uint8Array(bytes) }),
          close: () => ask(child, { kind: "end" }),
          abort: () => kill(),
        }),
        stdout: new ReadableStream({
          async pull(stream) {
            const bytes = await ask<Uint8Array | undefined>(child, { kind: "read" });
            if (bytes === undefined) stream.close();
            else stream.enqueue(bytes);
          },
          cancel: () => kill(),
        }),
      };
      running.add(program);
      return program;
    },
    async close() {
      for (const program of running) program.kill();
      isClosed = true;
      await Promise.all([...running].map(({ exit }) => exit));
      for (const [id, settle] of waiting) settle({ id });
      worker.terminate();
    },
  };
}
