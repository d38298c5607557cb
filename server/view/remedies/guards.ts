// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for a change that a hold, a drain, a hook or a health check stops. @module */

import { peekControls, peekHolds } from "../../../controllers/shared/holds.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { ClusterHookStatus } from "../../../resources/maintenance/disruption.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { commandRemedy, type Remedy } from "../../../resources/reasons/remedy.ts";
import { describeRollout, readRollouts } from "../../../controllers/shared/recorded_rollouts.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { MAX_COMMANDS, namesOf, type Situation } from "./situation.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import {
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { type DeclaredRemedy, lifting } from "../../../resources/reasons/advice.ts";
import { fillIn } from "../../../resources/reasons/declared_remedies.ts";

/** Ends the pauses of single rollouts. */
export function resumeRollouts(
  { reader, cluster, rollouts }: Situation,
  declared: DeclaredRemedy,
): Remedy[] {
  const paused = peekHolds(reader, cluster).rollouts?.paused ?? [];
  const named = paused.filter(({ rollout }) => rollouts.includes(rollout));
  return (named.length > 0 ? named : paused).slice(0, MAX_COMMANDS).map(({ rollout }) =>
    fillIn({ ...declared, description: `Resume rollout ${rollout}.` }, { cluster, rollout })
  );
}

/** Lets one of several waiting rollouts pass the windows, the newest first. An open window would start all. */
export function startRolloutsNow({ reader, cluster }: Situation): Remedy[] {
  const controls = peekControls(reader, cluster);
  const open = readRollouts(reader, cluster).filter(({ isOpen }) => isOpen).reverse();
  if (open.length < 2) return [];
  return open.flatMap((each) => {
    const id = each.stored?.id;
    if (id === undefined || controls.some(({ rollout, now }) => rollout === id && now)) return [];
    const args = ["rollout", "resume", `${cluster}/${id}`, "--now"];
    return commandRemedy(`Start only ${describeRollout(each)} now.`, args, {
      loss: "protection",
      loses: "the schedule, for that change",
    });
  }).slice(0, MAX_COMMANDS);
}

/** Ends the skipping of machines. */
export function resumeMachines({ machines }: Situation): Remedy[] {
  const locked = machines.filter(({ flags }) => flags & MachineFlag.LOCKED);
  return locked.slice(0, MAX_COMMANDS).map((machine) =>
    commandRemedy(
      `Include ${namesOf(machine)} in rollouts again.`,
      ["rollout", "resume", machine.id],
      lifting("its lock"),
      [machine],
    )
  );
}

/** Resumes the staged upgrade that has the problem, or that holds its cluster. */
export function resumeStagedUpgrade(
  { reader, cluster, ref }: Situation,
  declared: DeclaredRemedy,
): Remedy[] {
  const holdsCluster = ({ phase, clusters }: StagedUpgradeSpec): boolean =>
    [Phase.PAUSED, Phase.FAILED].includes(phase) && clusters.some(({ name }) => name === cluster);
  const name = cluster === ""
    ? ref.id
    : listResources(reader, StagedUpgrade).find(({ spec }) => holdsCluster(spec))?.metadata.id;
  if (name === undefined) return [];
  const description = `Resume staged upgrade ${name}, when the cause of its stop has ended.`;
  return [fillIn({ ...declared, description }, { upgrade: name })];
}

function isRestart({ action, args: [noun, verb] }: Remedy): boolean {
  return action === "powerCycle" || noun === "machine" && verb === "reboot";
}

/** A locked cluster refuses the commands that change it, so unlocking takes their place. It permits a restart. */
export function behindLock(situation: Situation, remedies: readonly Remedy[]): Remedy[] {
  const hold = findHold(peekHolds(situation.reader, situation.cluster), "modify");
  if (hold?.kind !== "clusterLock") return [...remedies];
  const isRefused = ({ action, loss }: Remedy): boolean =>
    action === "command" && ["change", "disk", "data"].includes(loss);
  const refused = remedies.find(isRefused);
  if (refused === undefined) return [...remedies];
  const description =
    `Unlock the cluster, because its lock refuses the next step: ${refused.description}`;
  const earlier = remedies.slice(0, remedies.indexOf(refused));
  return [
    ...earlier.filter((remedy) => remedy.loss === "none" || isRestart(remedy)),
    commandRemedy(description, ["cluster", "unlock", situation.cluster], lifting("the lock")),
  ];
}

/** Lets a machine reboot although its drain does not end. */
export function rebootAnyway({ reader, cluster, machines }: Situation): Remedy[] {
  const machine = machines.find(({ id }) =>
    !peekResource(reader, ClusterMachineStatus, id)?.spec.isRemoved
  );
  if (machine === undefined || machine.flags & MachineFlag.DRAIN_REQUESTED) return [];
  const { rebootAnyway: chosen } = settingsOf(reader.peek(refOf(Cluster, cluster))?.metadata);
  if (chosen === "always" || chosen === (machine.targetTalos ?? "always")) return [];
  const scope = machine.targetTalos ? "during this upgrade" : 'until you set it to "default"';
  return [commandRemedy(
    "Reboot each machine when its drain times out.",
    ["cluster", "set", cluster, "--reboot-anyway", machine.targetTalos ?? "always"],
    { loss: "protection", loses: `the protection of the pods that cannot be evicted, ${scope}` },
  )];
}

/** Continues without the hooks that fail. */
export function skipFailedHooks({ reader, cluster }: Situation): Remedy[] {
  const runs = peekResource(reader, ClusterHookStatus, cluster)?.spec.runs ?? [];
  const failed = [
    ...new Set(runs.flatMap(({ hook, failedAttempts }) => failedAttempts > 0 ? hook : [])),
  ];
  if (failed.length === 0) return [];
  const { skippedHooks = [] } = settingsOf(reader.peek(refOf(Cluster, cluster))?.metadata);
  return [commandRemedy(
    "Continue without the hook.",
    [
      "cluster",
      "set",
      cluster,
      "--skip-hooks",
      [...new Set([...skippedHooks, ...failed])].join(","),
    ],
    { loss: "protection", loses: `the hook ${failed.join(", ")}, until you reset the setting` },
  )];
}
