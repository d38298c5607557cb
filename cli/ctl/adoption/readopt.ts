// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster readopt`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { MachineOperationService } from "../../../proto/gen/batuta/operations_pb.ts";
import { confirm, type ConfirmOptions, willAsk } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { resolveMachines } from "../machine/name.ts";
import { subjectsOf } from "../rollout/subjects.ts";

interface ReadoptOptions extends ConnectOptions, ConfirmOptions {
  readonly set?: string;
  readonly install?: boolean;
  readonly forgetMissing?: boolean;
  readonly dryRun?: boolean;
}

/** Shows the server's plan, and confirms it. */
export function runClusterReadopt(
  cluster: string,
  words: readonly string[],
  options: ReadoptOptions,
): Promise<void> {
  subjectsOf(options).clusters.add(cluster);
  return withState(options, async (state, channel) => {
    const operations = createClient(MachineOperationService, channel);
    const { set = "", install = false, forgetMissing = false } = options;
    const machines = await resolveMachines(
      state,
      words.flatMap((word) => word.split(/[\s,]+/)).filter(Boolean),
    );
    for (const id of machines) subjectsOf(options).machines.add(id);
    const request = { cluster, machines, set, install, forgetMissing };
    const { effects, fingerprint } = await operations.readopt({ ...request, dryRun: true });
    const check = sh`batuta ctl get restorechecks ${cluster} -o yaml`;
    if (effects.length === 0) {
      return console.log(
        `Nothing to do: no machine that has answered needs to be taken back into cluster ${cluster}`,
      );
    }
    if (options.dryRun || !willAsk(options)) console.log(effects.join("\n"));
    if (options.dryRun) return;
    const isUnattended = !options.yes && !willAsk(options);
    if (isUnattended && (install || forgetMissing)) {
      throw new CodedError(
        "failedPrecondition",
        "Cannot install or forget machines without confirmation: add --yes to confirm",
      );
    }
    await confirm({ effects, question: `Change the machines of cluster ${cluster}?` }, options);
    await operations.readopt({ ...request, fingerprint });
    console.log(`Confirmed. If the cluster stays paused, see "${check}"`);
  });
}
