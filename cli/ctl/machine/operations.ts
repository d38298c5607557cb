// SPDX-License-Identifier: AGPL-3.0-or-later

/** Connects a command to the server's machine operations API. @module */

import { parseMachineId } from "../../../lib/base/ids.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { MachineOperationService } from "../../../proto/gen/batuta/operations_pb.ts";
import type { Channel } from "../../../lib/rpc/channel.ts";
import { type Client, createClient } from "../../../lib/rpc/client.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { resolveMachine, withNamedMachines } from "./name.ts";

/** A connection, and the UUID of the machine that the command names. */
export interface OnMachine {
  readonly state: State;
  readonly channel: Channel;
  readonly operations: Client<typeof MachineOperationService>;
  readonly machine: string;
}

/** Connects, resolves the machine name, runs `work`, and closes the connection. */
export function withMachine(
  word: string,
  options: ConnectOptions,
  work: (on: OnMachine) => Promise<void>,
): Promise<void> {
  return withState(options, async (state, channel) => {
    const operations = createClient(MachineOperationService, channel);
    const machine = await resolveMachine(state, word);
    try {
      await work({ state, channel, operations, machine });
    } catch (error) {
      // The server names machines by UUID, which means nothing to a user who typed a hostname.
      throw parseMachineId(word.trim()) ? error : await withNamedMachines(state, error);
    }
  });
}
