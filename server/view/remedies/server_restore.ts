// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for a server that was restored from a backup. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import {
  commandRemedy,
  manualRemedy,
  NO_LOSS,
  type Remedy,
} from "../../../resources/reasons/remedy.ts";
import type { Situation } from "./situation.ts";
import { READOPT } from "../../../resources/reasons/advice.ts";
import { fillIn } from "../../../resources/reasons/declared_remedies.ts";

/** Resolves the differences in the membership, and only then resumes the cluster. */
export function resolveDifferences(situation: Situation): Remedy[] {
  const { reader, cluster } = situation;
  const check = peekResource(reader, RestoreCheck, cluster)?.spec;
  if (check === undefined) return [];
  const [cordoned] = check.cordoned;
  if (cordoned !== undefined) return decideCordon(cordoned);
  if (check.unlisted.length > 0) return [fillIn(READOPT, { cluster })];
  const hasUnknownNames = [check.etcdMembers, check.nodes].some((names) => names?.unknown.length);
  if (hasUnknownNames) return forgetMissing(situation);
  // Each of these is also a problem of its machine, which has the remedies.
  if (check.unresolved.length > 0) return [];
  return [commandRemedy(
    "Resume the cluster, after you have repeated the changes that you want to keep.",
    ["rollout", "resume", cluster],
    { loss: "protection", loses: "the pause, so the machines return to the restored state" },
  )];
}

function decideCordon(machine: string): Remedy[] {
  return [
    commandRemedy("Let the node take pods again.", ["machine", "uncordon", machine], NO_LOSS),
    commandRemedy("Keep the node cordoned.", ["machine", "cordon", machine], {
      loss: "protection",
      loses: "its place in the disruption budget, so another machine may go down beside it",
    }),
  ];
}

/** Confirms the installations that were pending in the server's backup. */
export function confirmInstallations({ cluster, machines, named }: Situation): Remedy[] {
  const all = [...machines, ...named];
  return [commandRemedy(
    "Confirm the pending installations.",
    ["cluster", "readopt", cluster, "--install"],
    { loss: "disk", loses: "the content of the install disks that the plan names" },
    all,
  )];
}

/** For a restored server that waits for machines. Talos renews a dead tunnel only after 275 s. */
export function forgetMissing({ cluster }: Situation): Remedy[] {
  const waiting = "Wait until the server has run for six minutes, because a machine that has " +
    "rebooted since the backup needs that long to reconnect. Power on any that is off.";
  return [
    manualRemedy(waiting, "powerOn", NO_LOSS),
    commandRemedy(
      "Continue without the machines that the server does not know. " +
        "First make sure that they are gone for good, and not only disconnected.",
      ["cluster", "readopt", cluster, "--forget-missing"],
      { loss: "protection", loses: "the etcd members and Nodes that have no machine" },
    ),
  ];
}
