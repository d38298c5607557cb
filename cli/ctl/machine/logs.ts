// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta ctl logs`: prints the kernel log of a machine, or the log of a Talos service.
 *
 * @module
 */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { entryOf, readableLine } from "../../../resources/text/log_line.ts";
import { type Channel, createClient } from "../../../lib/rpc/client.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { resolveMachine } from "./name.ts";
import { untilInterrupted } from "../signal.ts";
import { usageError } from "../../usage.ts";
import { writeOutput } from "../../output_write.ts";
import { formatItem } from "../output/print.ts";
import { type Format, isData, type OutputOptions } from "../output/formats.ts";

interface LogsOptions extends ConnectOptions, OutputOptions {
  readonly follow?: boolean;
  readonly tail?: string;
  readonly raw?: boolean;
}

/** Prints a log until it ends, or with `follow` until an interrupt. */
export async function runLogs(
  machine: string,
  service: string | undefined,
  options: LogsOptions,
): Promise<void> {
  const { output } = options;
  const request = { follow: options.follow ?? false, tailLines: readTail(options.tail) };
  await withState(options, async (state, channel) => {
    const machineId = await resolveMachine(state, machine);
    await untilInterrupted(async (signal) => {
      if (service !== undefined) {
        return await printServiceLog(channel, { ...request, machineId, service }, output, signal)
          .catch(
            (cause) => {
              throw new CodedError(
                codeOf(cause) ?? "unknown",
                `Cannot read the log of service "${service}" on machine "${machine}"`,
                { cause },
              );
            },
          );
      }
      const client = createClient(ManagementService, channel);
      const decoder = new TextDecoder();
      for await (const { bytes } of client.machineLogs({ ...request, machineId }, { signal })) {
        const line = decoder.decode(bytes).trimEnd();
        if (isData(output)) writeOutput(formatItem(output, entryOf(line)));
        else writeOutput(`${options.raw === true ? line : readableLine(line)}\n`);
      }
    });
  });
}

/** The server does not store the logs of services, so they come from the machine. */
async function printServiceLog(
  channel: Channel,
  { machineId, service, follow, tailLines }: {
    readonly machineId: string;
    readonly service: string;
    readonly follow: boolean;
    readonly tailLines: number;
  },
  output: Format,
  signal: AbortSignal,
): Promise<void> {
  const { MachineService } = await import("../../../proto/gen/talos/machine_pb.ts");
  const replies = createClient(MachineService, channel).logs(
    // For Talos, -1 means the whole log.
    { namespace: "system", id: service.trim(), follow, tailLines: tailLines || -1 },
    { metadata: { runtime: "Talos", nodes: machineId }, signal },
  );
  const decoder = new TextDecoder();
  let unfinished = "";
  for await (const { metadata, bytes } of replies) {
    if (metadata?.error) throw new CodedError("unknown", metadata.error);
    const text = decoder.decode(bytes, { stream: true });
    if (isData(output)) {
      const lines = (unfinished + text).split(/\r?\n/);
      unfinished = lines.pop() ?? "";
      writeOutput(lines.map((message) => formatItem(output, { message })).join(""));
    } else writeOutput(text);
  }
  if (isData(output) && unfinished !== "") writeOutput(formatItem(output, { message: unfinished }));
}

/** Parses `--tail`. Without the option returns 0, which requests the whole log. */
function readTail(text: string | undefined): number {
  if (text === undefined) return 0;
  if (!/^[1-9]\d{0,8}$/.test(text)) {
    throw usageError(`--tail must be a number above zero: got "${text}"`);
  }
  return Number(text);
}
