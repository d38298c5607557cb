// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the server in a worker thread, because Deno can narrow a permission to a list only for a new
 * worker. The main thread passes on signals and reads the files of the web interface.
 *
 * @module
 */

import { formatError } from "../lib/base/errors.ts";
import type { Logger } from "../lib/base/log.ts";
import { startWorker } from "../lib/base/worker.ts";
import { RUNTIME_VARIABLES, type ServerPermissions } from "../server/config/permissions.ts";
import type { UiSource } from "../server/ui/files.ts";

/** The first message to the server's thread. */
export interface ServerStart {
  /** The text of the configuration, which may have come from a pipe. */
  readonly document: string;
  readonly configPath: string;
  /** The content of `process.env`, without the state key. */
  readonly variables: Readonly<Record<string, string>>;
  readonly isRestored: true | undefined;
}

type UiReply = { readonly bytes: Uint8Array | undefined } | { readonly error: string };

export type ToServer =
  | { readonly kind: "start" } & ServerStart
  | { readonly kind: "stop" | "reload" }
  | { readonly kind: "uiFile"; readonly id: number } & UiReply;

export type FromServer =
  | { readonly kind: "stopping" }
  | { readonly kind: "exit"; readonly code: number }
  | { readonly kind: "uiFile"; readonly id: number; readonly name: string };

export interface ServerThreadOptions extends Omit<ServerStart, "variables"> {
  readonly permissions: ServerPermissions;
  readonly ui: UiSource | undefined;
  readonly log: Logger;
  /** Called when the server's thread has its permissions, before it starts the server. */
  readonly onThreadStarted: () => void;
}

/** The shutdown timeout, in ms. After it, the process exits immediately. */
const STOP_WITHIN_MS = 5_000;

/** Runs the server until it fails or a signal stops it, and returns the exit code. */
export async function runServerThread(
  { permissions, ui, log, onThreadStarted, ...start }: ServerThreadOptions,
): Promise<number> {
  const exit = Promise.withResolvers<number>();
  const starting = startWorker("server", new URL("./serve_worker.ts", import.meta.url), {
    deno: { permissions },
  });
  const send = (message: ToServer): void =>
    void starting.then((worker) => worker.postMessage(message), () => {/* Reported below. */});
  for (const signal of ["SIGTERM", "SIGINT"] as const) {
    Deno.addSignalListener(signal, () => send({ kind: "stop" }));
  }
  Deno.addSignalListener("SIGHUP", () => {
    log.info("reloading tls certificates", { reason: "SIGHUP; other changes need a restart" });
    send({ kind: "reload" });
  });
  const variables = runtimeVariables();
  const worker = await starting;
  onThreadStarted();
  // Without an error handler, an uncaught error of the thread is printed and ends the process.
  worker.onmessage = async ({ data }: MessageEvent<FromServer>) => {
    if (data.kind === "exit") exit.resolve(data.code);
    else if (data.kind === "stopping") setTimeout(() => exit.resolve(0), STOP_WITHIN_MS);
    else send({ kind: "uiFile", id: data.id, ...await readUiFile(ui, data.name) });
  };
  send({ kind: "start", ...start, variables });
  return await exit.promise;
}

function runtimeVariables(): Record<string, string> {
  const prefixes = RUNTIME_VARIABLES.map((pattern) => pattern.replace("*", ""));
  return Object.fromEntries(
    Object.entries(Deno.env.toObject())
      .filter(([name]) => prefixes.some((prefix) => name.startsWith(prefix))),
  );
}

async function readUiFile(ui: UiSource | undefined, name: string): Promise<UiReply> {
  try {
    return { bytes: await ui?.(name) };
  } catch (error) {
    return { error: formatError(error) };
  }
}
