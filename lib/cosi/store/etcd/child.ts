// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs a local etcd as a child process: starts it, captures its output and stops it with the
 * server.
 *
 * @module
 */

import { startChild } from "../../../base/child.ts";
import { reservePort } from "../../../base/port.ts";
import { CodedError } from "../../../base/errors.ts";
import { createEtcdClient } from "./client.ts";

export interface EtcdChildOptions {
  /** The etcd executable, version 3.4 or newer. A name without a slash is looked up in `PATH`. */
  readonly binary?: string | undefined;
  /** The data directory. It is created if missing, but its parent must exist. */
  readonly dataDirectory: string;
  /** The client port on the loopback interface; a free port when absent. */
  readonly port?: number | undefined;
  /** How long to wait for etcd to respond after the start, in milliseconds. */
  readonly timeoutMs?: number | undefined;
  /** Receives each line of etcd's output. Very long lines are truncated. */
  readonly onLine?: ((line: string) => void) | undefined;
  /** Cancels the start. */
  readonly signal?: AbortSignal | undefined;
}

/** A running etcd. */
export interface EtcdChild {
  readonly endpoint: string;
  readonly port: number;
  /** The PID of etcd's parent process, which exits together with etcd. */
  readonly pid: number;
  /** Resolves with etcd's last output when it exits. */
  readonly ended: Promise<string>;
  /** Stops etcd and waits until the process has exited. */
  close(): Promise<void>;
}

/** By default etcd keeps all revisions, but the server does not need the history. */
const COMPACTION = ["--auto-compaction-mode=revision", "--auto-compaction-retention=1000"];

/** A single member needs no votes, so short timeouts let it serve sooner after a start. */
const ELECTION = ["--heartbeat-interval=50", "--election-timeout=250"];

/** Logs one JSON object per line to stderr, and nothing to the system journal. */
const LOGGING = ["--logger=zap", "--log-outputs=stderr"];

const START_TIMEOUT_MS = 20_000;
const POLL_MS = 50;

/**
 * Starts etcd and waits until it responds.
 *
 * @throws CodedError `unavailable` with etcd's output if it does not start, `failedPrecondition` if
 * the data directory cannot be created, `cancelled` if the signal aborts.
 */
export async function startEtcd(options: EtcdChildOptions): Promise<EtcdChild> {
  const { dataDirectory, port = await reservePort() } = options;
  await makeDirectory(dataDirectory);
  const endpoint = `http://127.0.0.1:${port}`;
  const { pid, tail, ended, close } = startChild(
    options.binary ?? "etcd",
    await argumentsOf(dataDirectory, endpoint),
    { onLine: options.onLine },
  );
  try {
    await untilReady(endpoint, ended, tail, options);
  } catch (error) {
    await close();
    throw error;
  }
  return { endpoint, port, pid, ended, close };
}

/** Creates the data directory with mode 0700, because it contains the state. */
async function makeDirectory(path: string): Promise<void> {
  try {
    await Deno.mkdir(path, { mode: 0o700 }).catch((error) => {
      if (!(error instanceof Deno.errors.AlreadyExists)) throw error;
    });
    await Deno.chmod(path, 0o700);
  } catch (cause) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot start etcd: cannot create the data directory "${path}" with mode 0700; check that ` +
        "its parent exists and that the server's user owns both",
      { cause },
    );
  }
}

async function argumentsOf(dataDirectory: string, endpoint: string): Promise<string[]> {
  // A single member has no peers, but etcd still requires a peer address.
  const peer = `http://127.0.0.1:${await reservePort()}`;
  return [
    `--data-dir=${dataDirectory}`,
    `--listen-client-urls=${endpoint}`,
    `--advertise-client-urls=${endpoint}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
    ...COMPACTION,
    ...ELECTION,
    ...LOGGING,
  ];
}

async function untilReady(
  endpoint: string,
  ended: Promise<string>,
  tail: readonly string[],
  { binary = "etcd", timeoutMs = START_TIMEOUT_MS, signal }: EtcdChildOptions,
): Promise<void> {
  const client = createEtcdClient({ endpoints: [endpoint] });
  let output: string | undefined;
  ended.then((text) => output = text);
  const end = performance.now() + timeoutMs;
  try {
    for (;;) {
      try {
        await client.range({ key: Uint8Array.of(0) });
        return;
      } catch (cause) {
        if (signal?.aborted) {
          throw new CodedError(
            "cancelled",
            "Cannot start etcd: the start was cancelled (this etcd stores the server's own state)",
          );
        }
        if (output !== undefined) {
          throw new CodedError(
            "unavailable",
            `Cannot start etcd for the server's state store: "${binary}" exited with this output: ${output}`,
          );
        }
        if (performance.now() > end) {
          throw new CodedError(
            "unavailable",
            `Cannot start etcd for the server's state store: "${binary}" did not respond within ${timeoutMs} ms; last output: ` +
              tail.join("\n"),
            { cause },
          );
        }
      }
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  } finally {
    client.close();
  }
}
