// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Streams the log of a Talos service directly from the machine. The server does not store service
 * logs.
 *
 * @module
 */

import { useEffect, useState } from "react";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { MachineService } from "../../../proto/gen/talos/machine_pb.ts";
import { toMachine } from "../../core/connection/api.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { useCall } from "../../core/hooks/call.ts";
import { type MachineProps, unwrapReply } from "./machine_hooks.ts";

/** The minimum time between renders, in case a service floods its log. */
const DRAW_MS = 250;
const MAX_LINE = 16_384;

const REOPEN_MS = 5_000;

/**
 * Returns the last lines of the log. Makes no call if `service` is empty. A stream that has ended,
 * as at a reboot, is opened again while the machine is connected.
 */
export function useServiceLog(
  { metadata: { id: machine }, spec: { connected } }: MachineProps["machine"],
  service: string,
  tailLines: number,
): Remote<readonly string[]> {
  const [last, setLast] = useState<
    { service: string; lines: readonly string[]; isOpen: boolean }
  >();
  const stream = useCall(async (api, signal) => {
    if (service === "") return;
    let [lines, rest, isDrawn]: [string[], string, boolean] = [[], "", false];
    const draw = (): void => {
      if (!isDrawn && !signal.aborted) setLast({ service, lines, isOpen: true });
      isDrawn = true;
    };
    const timer = setInterval(draw, DRAW_MS);
    const decoder = new TextDecoder();
    try {
      const request = { namespace: "system", id: service, follow: true, tailLines };
      for await (
        const reply of api.client(MachineService).logs(request, { ...toMachine(machine), signal })
      ) {
        const parts =
          (rest + decoder.decode(unwrapReply({ messages: [reply] }).bytes, { stream: true }))
            .split(/\r?\n/).map((line) => line.slice(0, MAX_LINE));
        rest = parts.pop() ?? "";
        lines = lines.concat(parts).slice(-tailLines);
        isDrawn = false;
      }
    } finally {
      clearInterval(timer);
      if (!signal.aborted) setLast({ service, lines, isOpen: false });
    }
    throw new CodedError("unavailable", "The machine closed the log stream");
  }, [machine, service]);
  const isInterrupted = connected && stream.status === "failed" &&
    codeOf(stream.error) === "unavailable";
  useEffect(() => {
    const timer = isInterrupted ? setTimeout(stream.retry, REOPEN_MS) : undefined;
    return () => clearTimeout(timer);
  }, [isInterrupted, stream]);
  const value = last?.service === service ? last.lines : undefined;
  return {
    ...stream,
    value,
    status: last?.service === service && last.isOpen ? "ready" : stream.status,
  };
}
