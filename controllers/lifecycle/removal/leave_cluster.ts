// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes the Talos and Kubernetes calls of a machine removal. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { MAIN_KIND } from "../../../talos/config/schema/schema.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { documentsOf } from "../../config/config_text.ts";
import { setCordoned } from "../../rollout/disruption/drain.ts";
import { locateDataDisks } from "./data_disks.ts";
import { leaveEtcd } from "./leave_etcd.ts";
import type { RemovalAction } from "./removal_facts.ts";
import { BlockedError, TransientError } from "../../../lib/cosi/plan.ts";
import type { FinalCheck } from "../../rollout/disruption/final_check.ts";

/** The Talos and Kubernetes calls that a removal needs. */
export interface RemovalPorts {
  readonly talos: Pick<
    TalosApi,
    | "readConfiguration"
    | "readDisks"
    | "reset"
    | "etcdLeave"
    | "etcdMembers"
    | "etcdStatus"
    | "etcdRemoveMember"
  >;
  readonly kubernetes: Pick<KubernetesApi, "setUnschedulable" | "deleteNode">;
}

/** Runs one action of the removal. Every action is idempotent. */
export async function leaveCluster(
  { talos, kubernetes }: RemovalPorts,
  action: RemovalAction & { readonly check: FinalCheck },
  signal: AbortSignal,
): Promise<void> {
  switch (action.kind) {
    case "uncordon":
      return await setCordoned(kubernetes, action.node, false, signal);
    case "leaveEtcd":
      return await leaveEtcd(talos, action, signal);
    case "reset":
      // The machine may have joined etcd after the etcd step, if it was still booting or rebooted.
      if (action.etcd !== undefined) {
        await leaveEtcd(talos, { ...action, etcd: action.etcd }, signal);
      }
      return await resetMachine(talos, action, signal);
    case "check":
      return await requireUnconfigured(talos, action.target, signal);
    case "removeNode":
      await kubernetes.deleteNode(action.node.cluster, action.node.name, { signal });
  }
}

async function resetMachine(
  talos: RemovalPorts["talos"],
  { target, powersOff = false, dataDisks, check }: RemovalAction & {
    kind: "reset";
    check: FinalCheck;
  },
  signal: AbortSignal,
): Promise<void> {
  try {
    const userDisks = dataDisks &&
      locateDataDisks(dataDisks, await talos.readDisks(target, { signal }));
    const cleared = await check.clear(target, signal);
    await talos.reset(cleared, false, { signal, powersOff, ...userDisks && { userDisks } });
  } catch (cause) {
    const code = codeOf(cause);
    if (code === undefined || signal.aborted || cause instanceof BlockedError) throw cause;
    throw new TransientError(code, "Cannot reset the machine", forceRemoveAdvice(target), {
      cause,
    });
  }
}

function forceRemoveAdvice({ machineId }: TalosTarget): string {
  return `restart the machine, or force-remove it with "${sh`batuta ctl machine release ${machineId}`}"`;
}

/** Throws if the machine has a complete configuration and will soon leave maintenance mode. */
async function requireUnconfigured(
  talos: RemovalPorts["talos"],
  target: TalosTarget,
  signal: AbortSignal,
): Promise<void> {
  const documents = documentsOf(await talos.readConfiguration(target, { signal }) ?? "");
  if (documents !== undefined && documents.every(({ kind }) => kind !== MAIN_KIND)) return;
  throw new TransientError(
    "unavailable",
    "Cannot remove the machine yet: it has just received its configuration",
    forceRemoveAdvice(target),
  );
}
