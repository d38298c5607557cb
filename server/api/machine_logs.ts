// SPDX-License-Identifier: AGPL-3.0-or-later

/** Streams the stored kernel log of a machine to clients, with secrets redacted. @module */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import { type MachineId, parseMachineId } from "../../lib/base/ids.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import type { LogLine } from "../../link/logs/line_feeds.ts";
import { redactLogLine } from "../../link/logs/log_secrets.ts";
import type { MachineStore } from "../../link/logs/machine_store.ts";
import { DataSchema } from "../../proto/gen/talos/common_pb.ts";
import { Machine } from "../../resources/machine/machine.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { Authorizer } from "./authorizer.ts";
import type { ManagementHandlers } from "./management.ts";

const encoder = new TextEncoder();

/**
 * Creates the `MachineLogs` handler. Each message contains one line with its newline.
 *
 * @param secretsOf The values to redact from a machine's lines, in addition to secrets that a line
 * itself identifies. A line may have been stored before a value was known to be secret.
 */
export function logHandlers(
  authorizer: Pick<Authorizer, "allow">,
  store: Pick<MachineStore, "readLog">,
  secretsOf: (machineId: string) => readonly string[],
): ManagementHandlers {
  return {
    machineLogs: async function* ({ machineId, follow, tailLines }, call) {
      const { signal } = call;
      const machine = allowLog(authorizer, call, machineId);
      // Clients send 0 to request all lines.
      const tail = tailLines === 0 ? -1 : tailLines;
      for await (const line of store.readLog(machine, { tailLines: tail, follow, signal })) {
        const text = redactLogLine(withReceived(line), secretsOf(machine));
        yield create(DataSchema, { bytes: encoder.encode(`${text}\n`) });
      }
    },
  };
}

/** Parses the machine ID of a log request. Throws unless the caller may read that machine. */
export function allowLog(
  authorizer: Pick<Authorizer, "allow">,
  caller: Caller,
  machineId: string,
): MachineId {
  const machine = parseMachineId(machineId);
  if (machine === undefined) {
    throw new CodedError(
      "invalidArgument",
      `Cannot read logs: machine_id must be a UUID: got "${machineId}"`,
    );
  }
  authorizer.allow(caller, "get", refOf(Machine, machine));
  return machine;
}

/**
 * Adds the time of receipt to a JSON line, because a machine's clock may be wrong. Other lines are
 * unchanged.
 */
export function withReceived({ text, receivedMs }: LogLine): string {
  if (!/^\{.+\}$/s.test(text)) return text;
  return `${text.slice(0, -1)},"received":"${new Date(receivedMs).toISOString()}"}`;
}
