// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for machines that do not run their cluster's versions. @module */

import { externalUpgradeRisk } from "../../../controllers/safety/config_risk/external_upgrade.ts";
import { riskIdOf } from "../../../controllers/safety/risk_decision.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { isLowerVersion } from "../../../lib/lang/version.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { ImagePullStatus } from "../../../resources/kubernetes/upgrade.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import type { DeclaredRemedy } from "../../../resources/reasons/advice.ts";
import { MAY_FAIL_AGAIN } from "../../../resources/reasons/losses.ts";
import {
  commandRemedy,
  manualRemedy,
  NO_LOSS,
  type Remedy,
} from "../../../resources/reasons/remedy.ts";
import type { Row } from "../fleet/row.ts";
import { namesOf, type Situation } from "./situation.ts";

/** The newer version to which another tool has upgraded one of the machines. */
function findExternal({ reader, machines }: Situation) {
  return machines.flatMap((machine) => {
    const { externalVersion = "", target } =
      peekResource(reader, MachineUpgrade, machine.id)?.spec ?? {};
    return target && isLowerVersion(target.talos, externalVersion)
      ? { machine, running: externalVersion, wanted: target.talos }
      : [];
  }).at(0);
}

/** Follows the upgrade of another tool if its machine works, and otherwise takes it back. */
export function alignVersions(situation: Situation): Remedy[] {
  const { cluster, machines } = situation;
  const external = findExternal(situation);
  if (external === undefined) return [];
  const { machine, running, wanted } = external;
  const isReady = ({ flags }: Row): boolean => (flags & MachineFlag.READY) !== 0;
  const risk = riskIdOf(cluster, externalUpgradeRisk("Talos", running, wanted));
  const goBack = commandRemedy(
    `Return ${namesOf(machine)} to Talos ${wanted}. Another tool has installed ${running}.`,
    ["cluster", "upgrade", cluster, "--retry", "--accept-risk", risk],
    {
      loss: "availability",
      loses: `that upgrade; each machine whose image differs from the cluster's reboots`,
    },
    [machine],
  );
  if (!machines.every(isReady)) return [goBack];
  const follow = commandRemedy(
    `Upgrade the cluster to Talos ${running} too.`,
    ["cluster", "upgrade", cluster, "--talos", running],
    { loss: "availability", loses: "each other machine in turn, for one reboot" },
  );
  return [follow, goBack];
}

/** Repeats a failed upgrade. After that of another tool, this would be a downgrade. */
export function retryUpgrade(situation: Situation, { description }: DeclaredRemedy): Remedy[] {
  if (findExternal(situation) !== undefined) return alignVersions(situation);
  const args = ["rollout", "resume", `${situation.cluster}/talos`];
  return [commandRemedy(description, args, MAY_FAIL_AGAIN)];
}

/** For a Kubernetes upgrade whose images cannot be pulled. */
export function repairRegistry({ reader, cluster }: Situation): Remedy[] {
  const pull = peekResource(reader, ImagePullStatus, cluster)?.spec;
  if (!pull?.lastProcessedError || pull.isImageMissing) return [];
  const description = "Repair the registry or its mirror, its credentials, or the network and " +
    "DNS on the way to it. Batuta retries the pull, and then continues the upgrade.";
  return [manualRemedy(description, "fixRegistry", NO_LOSS)];
}
