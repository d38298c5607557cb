// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads when a machine's services have exited, and the logs of services and static pods. @module */

import { Buffer } from "node:buffer";
import { timestampMs } from "@bufbuild/protobuf/wkt";
import { ContainerDriver } from "../proto/gen/talos/common_pb.ts";
import type { TalosSessions } from "./session.ts";
import type { TalosTarget } from "./target.ts";

interface Signalled {
  readonly signal: AbortSignal;
}

/** A Talos service, or a static pod of a node. Without an ID, Talos picks any of the pod's containers. */
export type LogSource =
  | { readonly service: string }
  | { readonly pod: string; readonly node: string; readonly containerId?: string | undefined };

/** The calls that show why a component fails. They change nothing. */
export interface LogCalls {
  /** By service, when its process has exited and Talos has restarted it, on the machine's clock. */
  readServiceExits(
    target: TalosTarget,
    options: Signalled,
  ): Promise<ReadonlyMap<string, readonly number[]>>;
  /**
   * The last lines of a log. They may contain secrets and control characters. For a service whose
   * process cannot be started, this is Talos's error, because the log is that of an earlier process.
   */
  readLog(target: TalosTarget, source: LogSource, options: Signalled): Promise<string[]>;
}

const CALL_MS = 5_000;
const TAIL_LINES = 100;
const MAX_BYTES = 256 << 10;

/** Talos has no service state for an exit, only this text. */
const EXITED = /going to restart/;
/** That text has the process's exit status, unless Talos could not run the process. */
const EXIT_STATUS = /\bexit (?:code|status) \d|\bsignal: /;

/** Creates the calls over a table of sessions. */
export function logCalls(sessions: Pick<TalosSessions, "open">): LogCalls {
  const readEvents = async (target: TalosTarget, signal: AbortSignal) => {
    const { messages } = await sessions.open(target).machine
      .serviceList({}, { signal, timeoutMs: CALL_MS });
    return new Map(messages[0]?.services.map(({ id, events }) => [id, events?.events ?? []]));
  };
  return {
    readServiceExits: async (target, { signal }) =>
      new Map([...await readEvents(target, signal)].map(([id, events]) => [
        id,
        events.flatMap(({ msg, ts }) => ts && EXITED.test(msg) ? timestampMs(ts) : []),
      ])),
    readLog: async (target, source, { signal }) => {
      if ("service" in source) {
        // The log is still worth reading if this call fails, and an abort ends that call too.
        const events = await readEvents(target, signal).catch(() => undefined);
        const event = events?.get(source.service)?.at(-1)?.msg ?? "";
        if (EXITED.test(event) && !EXIT_STATUS.test(event)) return [event];
      }
      const request = "service" in source ? { namespace: "system", id: source.service } : {
        namespace: "k8s.io",
        driver: ContainerDriver.CRI,
        id: [`kube-system/${source.pod}-${source.node}`, source.pod, source.containerId]
          .filter(Boolean).join(":"),
      };
      const stream = sessions.open(target).machine
        .logs({ ...request, tailLines: TAIL_LINES }, { signal, timeoutMs: CALL_MS });
      return (await readLines(stream, MAX_BYTES)).slice(-TAIL_LINES);
    },
  };
}

/** The whole lines in the first bytes of a log. */
export async function readLines(
  stream: AsyncIterable<{ readonly bytes: Uint8Array }>,
  maxBytes: number,
): Promise<string[]> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const { bytes } of stream) {
    chunks.push(bytes);
    if ((size += bytes.length) > maxBytes) break;
  }
  const lines = Buffer.concat(chunks).subarray(0, maxBytes).toString().split("\n");
  // A line that is cut may end inside a secret, which could then not be recognized.
  if (size > maxBytes || lines.at(-1) === "") lines.pop();
  return lines;
}
