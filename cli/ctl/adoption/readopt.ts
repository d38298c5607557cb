// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster readopt`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources } from "../../../lib/cosi/typed.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import {
  MachineOperationService,
  type ReadoptRequest,
} from "../../../proto/gen/batuta/operations_pb.ts";
import { MachineRestoreCheck } from "../../../resources/backup/restore_check.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { confirm, type ConfirmOptions, willAsk } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { waitFor } from "../live_view.ts";
import { resolveMachines } from "../machine/name.ts";
import { readTimeout } from "../usage.ts";

interface ReadoptOptions extends ConnectOptions, ConfirmOptions {
  readonly set?: string;
  readonly install?: boolean;
  readonly forgetMissing?: boolean;
  readonly dryRun?: boolean;
  readonly wait?: boolean | undefined;
  readonly timeout: string;
}

/** The server deletes a machine's check once it has compared the machine as a member. */
async function waitForMachines(
  state: State,
  { cluster, machines }: Pick<ReadoptRequest, "cluster" | "machines">,
  installs: readonly string[],
  untilMs: number,
): Promise<boolean> {
  const checks = (await findResources(state, MachineRestoreCheck)).filter(({ metadata, spec }) =>
    spec.cluster === cluster && (machines.length === 0 || machines.includes(metadata.id))
  );
  return await waitFor(state, untilMs, async (watched) => {
    for (const { metadata } of checks) {
      if (await findResource(watched, MachineRestoreCheck, metadata.id)) return false;
    }
    for (const id of installs) {
      if (!(await findResource(watched, ClusterMachineStatus, id))?.spec.ready) return false;
    }
    return true;
  });
}

/** Shows the server's plan, and confirms it. */
export function runClusterReadopt(
  cluster: string,
  words: readonly string[],
  options: ReadoptOptions,
): Promise<void> {
  const timeoutMs = readTimeout(options.timeout);
  return withState(options, async (state, channel) => {
    const operations = createClient(MachineOperationService, channel);
    const { set = "", install = false, forgetMissing = false } = options;
    const machines = await resolveMachines(
      state,
      words.flatMap((word) => word.split(/[\s,]+/)).filter(Boolean),
    );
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
    confirm({ effects, question: `Change the machines of cluster ${cluster}?` }, options);
    const { installs } = await operations.readopt({ ...request, fingerprint });
    if (options.wait && !await waitForMachines(state, request, installs, Date.now() + timeoutMs)) {
      throw new CodedError(
        "deadlineExceeded",
        `The machines of cluster "${cluster}" are not taken back or installed after ${options.timeout}. The server continues; see "${check}"`,
      );
    }
    console.log(`Confirmed. If the cluster stays paused, see "${check}"`);
  });
}
