// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster defragment`: requests a defragmentation of etcd, and follows it. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { findResource, findResources, putResource, selectionOf } from "../../../lib/cosi/typed.ts";
import { formatSize } from "../../../lib/lang/size.ts";
import type { EtcdDefragmentationResult } from "../../../proto/gen/batuta/etcd_database_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  EtcdDefragmentation,
  EtcdDefragmentationStatus,
} from "../../../resources/cluster/etcd_database.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { confirm, type ConfirmOptions } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { readHostNames } from "../machine/name.ts";
import { readTimeout } from "../usage.ts";
import { getCluster } from "./list.ts";
import { type DryRunOptions, planDryRun, writeOf } from "../plan/dry_run.ts";
import { unfinished, waitFor } from "../wait.ts";
import { whileRunning } from "./running.ts";

interface DefragmentOptions extends ConnectOptions, ConfirmOptions, DryRunOptions {
  readonly now?: boolean;
  readonly cancel?: boolean;
  readonly wait: boolean;
  readonly timeout: string;
}

/** Makes the request. Even without `--wait`, it returns only when the server has stored it. */
export async function runClusterDefragment(
  name: string,
  options: DefragmentOptions,
): Promise<void> {
  const timeoutMs = readTimeout(options.timeout);
  const { now = false, cancel = false } = options;
  await withState(options, async (state, channel) => {
    const id = await getCluster(state, name);
    const selection = selectionOf({ [LABEL_CLUSTER]: id, [LABEL_CONTROL_PLANE_ROLE]: "" });
    const { length } = await findResources(state, ClusterMachine, selection);
    if (length === 0) {
      throw new CodedError(
        "failedPrecondition",
        `Cannot defragment the etcd of cluster "${id}": it has no control plane`,
      );
    }
    const mayStall = length < 3 && !cancel;
    const effects = mayStall
      ? [
        `Cluster ${id} has no spare etcd member, so its Kubernetes API may stall for some seconds.`,
      ]
      : [];
    const request = crypto.randomUUID();
    const spec = { request, now, cancel };
    if (options.dryRun) {
      const action = cancel
        ? `stop defragmenting the etcd of cluster ${id}`
        : `defragment the etcd members of cluster ${id} in turn`;
      return await planDryRun(
        channel,
        [writeOf(EtcdDefragmentation, id, { spec })],
        action,
        effects,
      );
    }
    if (mayStall) {
      await confirm({ effects, question: `Defragment the etcd of cluster ${id}?` }, options);
    }
    const names = await readHostNames(state);
    await putResource(state, EtcdDefragmentation, { id, spec });
    const printed = new Set<string>();
    let isStored = false;
    const { run, error, hasDisarmed } = await waitFor(state, {
      untilMs: Date.now() + timeoutMs,
      timeout: unfinished("The defragmentation"),
      isReached: whileRunning(id, async (state, say) => {
        const status = (await findResource(state, EtcdDefragmentationStatus, id))?.spec;
        isStored ||= status?.request === request;
        if (status === undefined || !isStored) return undefined;
        for (const result of status.results) {
          if (result.request !== request || printed.has(result.machine)) continue;
          printed.add(result.machine);
          say(names.inText(describe(result)));
        }
        if (status.run === undefined || !options.wait) return status;
        if (status.run.reason !== "") say(names.inText(status.run.reason));
        return undefined;
      }),
    });
    if (cancel) return console.log(`the etcd of cluster ${id} is not being defragmented`);
    if (run !== undefined) {
      const command = sh`batuta ctl explain cluster ${id}`;
      return console.log(`defragmentation of cluster ${id} requested; "${command}" shows its step`);
    }
    if (error !== "") {
      throw new CodedError(
        "failedPrecondition",
        oneLine(names.inText(`The defragmentation of cluster "${id}" has ended: ${error}`)),
      );
    }
    if (hasDisarmed) console.log("the alarm NOSPACE is disarmed");
    console.log(`the etcd of cluster ${id} is defragmented`);
  });
}

function describe(result: EtcdDefragmentationResult): string {
  const { machine, beforeBytes, afterBytes, durationMs } = result;
  return `${machine}: from ${formatSize(beforeBytes)} to ${formatSize(afterBytes)} in ` +
    `${(durationMs / 1000).toFixed(1)} s`;
}
