// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine restart-service`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { MachineService } from "../../../proto/gen/talos/machine_pb.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { resolveMachine } from "./name.ts";
import { type DryRunOptions, printDryRun } from "../plan/dry_run.ts";

/** Restarts a Talos service on a machine. */
export async function runServiceRestart(
  word: string,
  id: string,
  options: ConnectOptions & DryRunOptions,
): Promise<void> {
  const failure = (cause: string): CodedError =>
    new CodedError(
      "unknown",
      `Cannot restart Talos service "${id}" on machine "${word}": ${cause}`,
    );
  await withState(options, async (state, channel) => {
    const metadata = { runtime: "Talos", nodes: await resolveMachine(state, word) };
    const machines = createClient(MachineService, channel);
    if (options.dryRun) {
      const { messages: [list] } = await machines.serviceList({}, { metadata });
      const known = list?.services.map((service) => service.id) ?? [];
      if (known.includes(id)) {
        return printDryRun(`restart service ${id} of machine ${word} at once`);
      }
      throw failure(list?.metadata?.error || `its services are ${known.join(", ")}`);
    }
    const { messages: [answer] } = await machines.serviceRestart({ id }, { metadata });
    const error = answer === undefined ? "the machine sent no response" : answer.metadata?.error;
    if (error) throw failure(error);
    console.log(`service ${id} of machine ${word} was restarted`);
  });
}
