// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine restart-service`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { MachineService } from "../../../proto/gen/talos/machine_pb.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { resolveMachine } from "./name.ts";

/** Restarts a Talos service on a machine. */
export async function runServiceRestart(
  word: string,
  id: string,
  options: ConnectOptions,
): Promise<void> {
  await withState(options, async (state, channel) => {
    const metadata = { runtime: "Talos", nodes: await resolveMachine(state, word) };
    const { messages: [answer] } = await createClient(MachineService, channel).serviceRestart({
      id,
    }, { metadata });
    const error = answer === undefined ? "the machine sent no response" : answer.metadata?.error;
    if (error) {
      throw new CodedError(
        "unknown",
        `Cannot restart Talos service "${id}" on machine "${word}": ${error}`,
      );
    }
    console.log(`service ${id} of machine ${word} was restarted`);
  });
}
