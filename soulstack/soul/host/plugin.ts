// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts a plug-in and connects to it. The agent uses this for modules, and the Keeper for cloud
 * drivers.
 *
 * A plug-in gets the path of a Unix socket in `SOUL_PLUGIN_SOCKET`, serves gRPC there, and then
 * prints a handshake line in JSON. It runs for one task, and is stopped with SIGTERM.
 *
 * @module
 */

import { systemClock } from "../../../lib/base/clock.ts";
import { formatError } from "../../../lib/base/errors.ts";
import { splitLines } from "../../../lib/base/lines.ts";
import { type Channel, createChannel } from "../../../lib/rpc/client.ts";
import { dialUnix } from "../../../lib/rpc/stream/tcp.ts";
import { hashOf } from "./disk.ts";
import { failure, missing } from "./failure.ts";

/** A started plug-in. */
export interface PluginProcess {
  readonly stdout: ReadableStream<Uint8Array>;
  /** Resolves with the end of standard error. Never rejects. */
  readonly exit: Promise<{ readonly code: number; readonly stderr: string }>;
  kill(signal: "SIGTERM" | "SIGKILL"): void;
}

/** The plug-in to run, and how to start it. */
export interface Plugin {
  readonly kind: "soul_module" | "cloud_driver";
  readonly path: string;
  readonly sha256: string;
  readonly start: (env: Readonly<Record<string, string>>) => PluginProcess;
  readonly signal: AbortSignal;
}

const PROTOCOL_VERSION = 1;
const START_WITHIN_MS = 30_000;
const STOP_WITHIN_MS = 10_000;
const MAX_LINE_LENGTH = 65_536;

/** Throws unless the executable has the pinned digest, and no other user can write to it. */
export async function verifyPlugin(
  { path, sha256 }: Pick<Plugin, "path" | "sha256">,
): Promise<void> {
  const found = await Deno.stat(path).catch(() => undefined);
  if (!found?.isFile) {
    throw missing("plugin_missing", `The plug-in "${path}" does not exist: install it first`);
  }
  if (((found.mode ?? 0) & 0o122) !== 0o100) {
    throw failure(
      "plugin_mode",
      `The plug-in "${path}" must be executable, and writable only by its owner: use mode 0755`,
    );
  }
  // Its owner could swap the file between the check of the digest and the start.
  if (found.uid !== 0 && found.uid !== Deno.uid()) {
    throw failure(
      "plugin_mode",
      `The plug-in "${path}" belongs to the user ${found.uid}, who could replace it: give it to root`,
    );
  }
  const digest = await hashOf({ file: path });
  if (digest === sha256) return;
  throw failure(
    "plugin_digest",
    `The plug-in "${path}" has the SHA-256 digest ${digest}, but ${sha256} is pinned: install that version, or change the pin`,
  );
}

/** Calls `found` for the first handshake line. Reads on, so that the plug-in never blocks. */
async function readOutput(
  stdout: ReadableStream<Uint8Array>,
  found: (handshake: Record<string, unknown>) => void,
): Promise<void> {
  for await (const lines of splitLines(stdout, { maxLength: MAX_LINE_LENGTH, rest: "never" })) {
    for (const line of lines.filter((each) => each.includes("plugin-v1"))) {
      try {
        const fields = JSON.parse(line);
        if (fields.soul_stack === "plugin-v1") found(fields);
      } catch {
        // Plug-ins may print other lines.
      }
    }
  }
}

function checkHandshake(
  handshake: Record<string, unknown>,
  { kind }: Plugin,
  address: string,
): void {
  const expected = { protocol_version: PROTOCOL_VERSION, kind, network: "unix", address };
  for (const [key, value] of Object.entries(expected)) {
    // The JSON form of the protocol's enum is "KIND_SOUL_MODULE".
    const got = key === "kind"
      ? String(handshake.kind).toLowerCase().replace(/^kind_/, "")
      : handshake[key];
    if (got === value) continue;
    throw new Error(
      `its handshake has ${key} ${JSON.stringify(got)}, not ${JSON.stringify(value)}`,
    );
  }
}

/** Verifies and starts a plug-in, calls it through `work`, and stops it. */
export async function callPlugin<T>(
  plugin: Plugin,
  work: (channel: Channel) => Promise<T>,
): Promise<T> {
  await verifyPlugin(plugin);
  await using stack = new AsyncDisposableStack();
  // A socket's path may have only 107 bytes, and TMPDIR can be long.
  const folder = await Deno.makeTempDir({ dir: "/tmp", prefix: "soul-plugin-" });
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const address = `${folder}/plugin.sock`;
  const child = plugin.start({ SOUL_PLUGIN_SOCKET: address });
  const handshake = Promise.withResolvers<Record<string, unknown>>();
  readOutput(child.stdout, handshake.resolve).catch(() => {});
  const channel = createChannel({
    authority: "plugin",
    dial: (signal) => dialUnix(address, { signal }),
  });
  const stop = async () => {
    channel.close();
    child.kill("SIGTERM");
    const timer = setTimeout(() => child.kill("SIGKILL"), STOP_WITHIN_MS);
    return await child.exit.finally(() => clearTimeout(timer));
  };
  const waiting = new AbortController();
  try {
    const fields = await Promise.race([
      handshake.promise,
      child.exit.then(() => "it exited before its handshake"),
      systemClock.sleep(START_WITHIN_MS, AbortSignal.any([waiting.signal, plugin.signal]))
        .then(() => `it printed no handshake within ${START_WITHIN_MS / 1000} seconds`),
    ]).finally(() => waiting.abort());
    if (typeof fields === "string") throw new Error(fields);
    checkHandshake(fields, plugin, address);
    const result = await work(channel);
    await stop();
    return result;
  } catch (error) {
    const { code, stderr } = await stop();
    const output = stderr.trim() === "" ? "" : `\n${stderr.trim()}`;
    throw failure(
      "plugin_failed",
      `The plug-in "${plugin.path}" failed: ${formatError(error)} (exit code ${code})${output}`,
    );
  }
}
