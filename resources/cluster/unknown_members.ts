// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Refuses to delete a cluster that has members which a restored server does not list. Only listed
 * machines are wiped, and the credentials that can wipe the others go with the cluster.
 *
 * @module
 */

import { sh } from "../../lib/base/shell.ts";
import { listedNames } from "../../lib/base/words.ts";
import type { ClusterSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { isUnlisted, MachineRestoreCheck, RestoreCheck } from "../backup/restore_check.ts";
import { LABEL_CLUSTER } from "../labels.ts";
import type { Rule, RuleContext } from "../rules.ts";
import { isDetaching } from "./adoption.ts";
import { Cluster } from "./cluster.ts";
import { ClusterMachine, ClusterMachineIdentity } from "./cluster_machine.ts";

/** The rule for the removal of a Cluster. */
export const checkUnknownMembers: Rule<typeof ClusterSpecSchema> = (change, refuse, context) => {
  const cluster = context.find(Cluster, change.metadata.id)?.metadata;
  if (cluster?.phase !== "running" || isDetaching(cluster)) return;
  const problem = findProblem(cluster.id, context);
  if (problem !== undefined) refuse("the cluster", problem);
};

function findProblem(cluster: string, { find, list }: RuleContext): string | undefined {
  const readopt = sh`batuta ctl cluster readopt ${cluster}`;
  const stranded = "after the server's backup, and would keep the cluster's data and keys";
  const unlisted = list(MachineRestoreCheck, { [LABEL_CLUSTER]: cluster })
    .filter(({ metadata, spec }) => isUnlisted(spec, find(ClusterMachine, metadata.id)?.metadata))
    .map(({ metadata }) => metadata.id);
  if (unlisted.length > 0) {
    return `has machines that joined ${stranded}: ${listedNames(unlisted)}; run "${readopt}" first`;
  }
  const { etcdMembers, nodes, pending = [] } = find(RestoreCheck, cluster)?.spec ?? {};
  // The check learns of a machine that was taken back only in its next round.
  const known = list(ClusterMachineIdentity, { [LABEL_CLUSTER]: cluster }).map(({ spec }) => spec);
  const unknown = [
    ...nodes?.unknown.filter((name) => known.every(({ nodename }) => nodename !== name)).map((
      name,
    ) => `Node ${JSON.stringify(name)}`) ?? [],
    ...etcdMembers?.unknown.filter((hex) =>
      known.every(({ etcdMemberId }) => etcdMemberId !== BigInt(`0x${hex}`))
    ).map((id) => `etcd member ${id}`) ?? [],
  ];
  const giveUp = `if they are gone for good, run "${readopt} --forget-missing"`;
  if (unknown.length > 0) {
    return `has members that joined ${stranded}: ${listedNames(unknown)}; ` +
      `connect their machines, run "${readopt}", and wait until the server has read them; ${giveUp}`;
  }
  if (pending.length === 0 || etcdMembers?.isListed) return undefined;
  return "has not listed its members since the server was restored from a backup; " +
    `wait until its control planes answer, or ${giveUp}`;
}
