// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The worker thread that starts `git` and `ssh`. It is the only Keeper thread with permission to
 * start programs.
 *
 * @module
 */

import { childEnvironment } from "../../../lib/base/child_environment.ts";
import { formatError } from "../../../lib/base/errors.ts";
import { WORKER_READY } from "../../../lib/base/worker.ts";
import { exitOf } from "../../ssh/child_exit.ts";
import type { Exit, Reply, WorkerRequest } from "./messages.ts";

/** Environment variables needed to find keys, proxies and CAs. The Vault token is not passed on. */
const INHERITED =
  /^(?:PATH|HOME|TMPDIR|SSH_AUTH_SOCK|SSL_CERT_(?:FILE|DIR)|GIT_(?:SSH_COMMAND|SSL_CAINFO|CONFIG_GLOBAL)|(?:https?|no|all)_proxy)$/i;

const running = new Map<
  number,
  { process: Deno.ChildProcess; input: WritableStreamDefaultWriter<Uint8Array> }
>();
const outputs = new Map<number, ReadableStreamDefaultReader<Uint8Array>>();

async function run({ child, name, args, env }: WorkerRequest & { kind: "run" }): Promise<Exit> {
  const process = new Deno.Command(name, {
    args: [...args],
    clearEnv: true,
    env: { ...childEnvironment(INHERITED), ...env },
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const input = process.stdin.getWriter();
  running.set(child, { process, input });
  outputs.set(child, process.stdout.getReader());
  const [exit] = await Promise.all([
    exitOf(process),
    process.status.then(() => {
      running.delete(child);
      input.abort().catch(() => {});
    }),
  ]);
  return exit;
}

async function answer(question: WorkerRequest): Promise<unknown> {
  const [child, output] = [running.get(question.child), outputs.get(question.child)];
  switch (question.kind) {
    case "run":
      return await run(question);
    case "write":
      if (child === undefined) throw new Error("The program has ended");
      return await child.input.write(question.bytes);
    case "end":
      return await child?.input.close();
    case "read": {
      const bytes = (await output?.read())?.value;
      if (bytes === undefined) outputs.delete(question.child);
      return bytes?.slice();
    }
    case "kill":
      outputs.delete(question.child);
      output?.cancel().catch(() => {});
      return child?.process.kill(question.signal);
  }
}

const port = globalThis as unknown as {
  onmessage: (event: MessageEvent<WorkerRequest>) => void;
  postMessage(message: Reply | string): void;
};
port.onmessage = ({ data }) =>
  answer(data).then(
    (value) => port.postMessage({ id: data.id, value }),
    (error) => port.postMessage({ id: data.id, error: formatError(error) }),
  );
port.postMessage(WORKER_READY);
