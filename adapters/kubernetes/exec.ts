// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs a command in a pod, as `kubectl exec` does. It has no input, so the client only reads from
 * the WebSocket.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { setListeningTimeout } from "../../lib/base/event_loop_lag.ts";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { readText } from "../../lib/rpc/http1/client.ts";
import { failureOf, MAX_REASON } from "./api_errors.ts";
import { type CallOptions, type KubernetesCaller, SLOW_CALL_MS } from "./caller.ts";
import { asText, parseTree } from "./objects.ts";
import type { KubernetesTarget } from "./target.ts";

/** A command for the only container of a pod. */
export interface PodCommand {
  readonly namespace: string;
  readonly pod: string;
  readonly command: readonly string[];
}

/** How a command ended. */
export interface ExecResult {
  readonly output: string;
  /** Why it could not start, or has failed; empty after a success. */
  readonly error: string;
}

/** Runs a command. Throws `unavailable` if no result arrives. */
export type Exec = (
  target: KubernetesTarget,
  command: PodCommand,
  options?: CallOptions,
) => Promise<ExecResult>;

/** Less than the length at which a frame needs a 64-bit size. */
const MAX_BYTES = 60_000;
/** The first byte of each message names its stream. */
const [STDOUT, STDERR, STATUS] = [1, 2, 3];
const [CONTINUATION, BINARY] = [0, 2];

/** Creates the client. */
export function createExec(caller: Pick<KubernetesCaller, "stream">): Exec {
  return async (target, { namespace, pod, command }, options = {}) => {
    const query = new URLSearchParams(command.map((word) => ["command", word]));
    const expired = new AbortController();
    const timeout = expired.signal;
    const cancelTimeout = setListeningTimeout(
      () => expired.abort(),
      options.timeoutMs ?? SLOW_CALL_MS,
    );
    try {
      const response = await caller.stream(target, {
        method: "GET",
        target: `/api/v1/namespaces/${namespace}/pods/${pod}/exec?stdout=true&stderr=true&${query}`,
        headers: {
          "connection": "Upgrade",
          "upgrade": "websocket",
          "sec-websocket-version": "13",
          "sec-websocket-key": randomBytes(16).toString("base64"),
          "sec-websocket-protocol": "v5.channel.k8s.io, v4.channel.k8s.io",
        },
      }, { signal: AbortSignal.any([timeout, options.signal ?? timeout]) });
      if (response.status === 101) return await readExecResult(response.body);
      const text = await readText(response, MAX_BYTES);
      return { output: "", error: failureOf({ status: response.status, text }) };
    } catch (error) {
      options.signal?.throwIfAborted();
      const cause = timeout.aborted ? "the kubelet does not answer" : formatError(error);
      throw new CodedError("unavailable", cause);
    } finally {
      cancelTimeout();
    }
  };
}

/** Reads the server's frames until the command's status is complete. */
export async function readExecResult(body: AsyncIterable<Uint8Array>): Promise<ExecResult> {
  const streams = new Map<number | undefined, Uint8Array[]>();
  const textOf = (id: number): string => Buffer.concat(streams.get(id) ?? []).toString();
  let stream: number | undefined;
  for await (const { opcode, payload } of readFrames(body)) {
    if (opcode !== BINARY && opcode !== CONTINUATION) continue;
    if (opcode === BINARY) stream = payload[0];
    streams.set(stream, [
      ...streams.get(stream) ?? [],
      payload.subarray(opcode === BINARY ? 1 : 0),
    ]);
    const { status, message } = parseTree(textOf(STATUS));
    if (status === undefined) continue;
    // The API server quotes the kubelet's URL, whose query has the whole command.
    const cause = textOf(STDERR).trim() || asText(message).replace(/\?command=[^"\s]*/, "") ||
      "the command has failed";
    return { output: textOf(STDOUT), error: status === "Success" ? "" : cause.slice(-MAX_REASON) };
  }
  throw new CodedError("unavailable", "the connection ended before the command did");
}

async function* readFrames(
  body: AsyncIterable<Uint8Array>,
): AsyncGenerator<{ readonly opcode: number; readonly payload: Uint8Array }> {
  let [bytes, at] = [Buffer.alloc(0), 0];
  for await (const part of body) {
    bytes = Buffer.concat([bytes, part]);
    while (at + 2 <= bytes.length) {
      const size = bytes.readUInt8(at + 1);
      if (size > 126 || bytes.length > MAX_BYTES) {
        throw new CodedError("resourceExhausted", `the output exceeds ${MAX_BYTES} bytes`);
      }
      const start = at + (size === 126 ? 4 : 2);
      if (start > bytes.length) break;
      const end = start + (size === 126 ? bytes.readUInt16BE(at + 2) : size);
      if (end > bytes.length) break;
      yield { opcode: bytes.readUInt8(at) & 0x0f, payload: bytes.subarray(start, end) };
      at = end;
    }
  }
}
