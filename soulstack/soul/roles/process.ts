// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs `runner.py` for one role, and stops it when the task is cancelled or times out. @module */

import { childEnvironment } from "../../../lib/base/child_environment.ts";
import { isPackageManager } from "../../destiny/modules/ansible_actions.ts";
import { readLines } from "../../destiny/modules/wire.ts";
import type { Host } from "../host/host.ts";
import { CapturedOutput } from "../host/output.ts";
import { GRACE_MS, networkEnvironment, signalGroup, startProgram } from "../host/programs.ts";
import BYTECODE_CACHE from "./bytecode_cache.py" with { type: "text" };
import type { Answer, RoleEvent, RoleRequest } from "./events.ts";
import DIFFERENCES from "./soul_differences.py" with { type: "text" };
import PLAY from "./soul_play.py" with { type: "text" };
import RUNNER from "./runner.py" with { type: "text" };

const SCRIPTS = {
  runner: RUNNER,
  soul_play: PLAY,
  soul_differences: DIFFERENCES,
  bytecode_cache: BYTECODE_CACHE,
};

export interface RoleExit {
  readonly isSuccess: boolean;
  /** The end of Ansible's own messages. */
  readonly stderr: string;
}

async function readTail(stream: ReadableStream<Uint8Array>): Promise<string> {
  const output = new CapturedOutput(0);
  for await (const chunk of stream) output.add(chunk);
  return output.tail;
}

/** Delays a cancellation until the returned function is called. */
function delayCancellation(host: Host): () => Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const delay = host.mustFinish(() => promise);
  return () => {
    resolve();
    return delay;
  };
}

/** Passes each event to `onEvent`, which must answer the events that the runner waits at. */
export async function runRoleProcess(
  python: string,
  request: RoleRequest,
  host: Host,
  onEvent: (event: RoleEvent) => Promise<Answer | undefined>,
): Promise<RoleExit> {
  host.signal.throwIfAborted();
  const env = { ...networkEnvironment(), ...childEnvironment(/^LANG$/), LC_ALL: "C.UTF-8" };
  const script = `${request.project}/runner.py`;
  for (const [name, text] of Object.entries(SCRIPTS)) {
    Deno.writeTextFileSync(`${request.project}/${name}.py`, text);
  }
  const child = startProgram([python, script], { env, stdin: "piped" });
  const [input, stderr] = [child.stdin.getWriter(), readTail(child.stderr)];
  // If Python has exited, its error output says more than the broken pipe.
  const send = (message: RoleRequest | Answer) =>
    input.write(new TextEncoder().encode(`${JSON.stringify(message)}\n`)).catch(() => {});
  let taskGroup: number | undefined;
  let endDelay: (() => Promise<void>) | undefined;
  const signalAll = (signal: Deno.Signal) => {
    for (const pid of new Set([child.pid, taskGroup])) signalGroup({ pid }, signal);
  };
  const terminate = () => {
    signalAll("SIGTERM");
    host.cleanup.adopt(setTimeout(() => signalAll("SIGKILL"), GRACE_MS), clearTimeout);
  };
  host.signal.addEventListener("abort", terminate);
  try {
    await send(request);
    for await (const line of readLines(child.stdout)) {
      await endDelay?.();
      if (line === "") continue;
      // After a cancellation, the last line can be incomplete, and a result can be that of the signal.
      const event: RoleEvent | undefined = host.signal.aborted && !endDelay
        ? undefined
        : JSON.parse(line);
      endDelay = undefined;
      if (event === undefined) continue;
      if (event.kind === "start") taskGroup = event.group;
      if (event.kind === "result") taskGroup = undefined;
      const answer = await onEvent(event);
      if (answer === undefined || host.signal.aborted) continue;
      if (event.kind === "start" && isPackageManager(event.use.action)) {
        endDelay = delayCancellation(host);
      }
      await send(answer);
    }
  } finally {
    // The end of its input stops the runner before its next task.
    await input.close().catch(() => {});
    await child.status;
    host.signal.removeEventListener("abort", terminate);
    if (host.signal.aborted) signalAll("SIGKILL");
  }
  return { isSuccess: (await child.status).success && !host.signal.aborted, stderr: await stderr };
}
