// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converts the Talos upgrades of earlier releases. @module */

import { create } from "@bufbuild/protobuf";
import { upgradeIdOf } from "../../controllers/safety/guards/operation_ids.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { createResource, listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { isLowerVersion } from "../../lib/lang/version.ts";
import {
  DisruptionGrantSchema,
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../proto/gen/batuta/disruption_pb.ts";
import {
  type MachineUpgradeSpec,
  MachineUpgradeSpec_Step as UpgradeStep,
} from "../../proto/gen/batuta/upgrade_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterDisruptions, MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { type Migration, rewrite } from "./migration.ts";

const BUDGET = "disruption.ClusterDisruptionsController";
const PROCEDURE = "disruption.MachineDisruptionController";

export const talosUpgrades: Migration = {
  name: "Talos upgrades",
  async run(state) {
    const cordoned = listResources(state, MachineUpgrade).filter(({ spec }) => spec.cordoned);
    for (const upgrade of cordoned) await handOverCordon(state, upgrade);
    return await rewrite(state, MachineUpgrade, ({ spec }) => {
      const externalVersion = spec.externalVersion || reportedVersionOf(spec);
      const isOld = spec.cordoned || externalVersion !== spec.externalVersion;
      return isOld ? { spec: { ...spec, cordoned: false, externalVersion } } : undefined;
    });
  },
};

/** The version of another tool's upgrade, of which older servers have recorded only the failure. */
function reportedVersionOf({ rounds, failure, installed, target }: MachineUpgradeSpec): string {
  if (rounds > 0 || failure === "" || !installed || !target) return "";
  return isLowerVersion(target.talos, installed.talos) ? installed.talos : "";
}

/**
 * Up to 0.2.0 an upgrade cordoned its node itself. A running one gets a slot of the budget, so that
 * the node stays cordoned. After any other, the disruption procedure only uncordons it.
 */
async function handOverCordon(
  state: StateCore,
  { metadata: { id: machine }, spec: upgrade }: Resource<typeof MachineUpgrade>,
): Promise<void> {
  const labels = peekResource(state, ClusterMachine, machine)?.metadata.labels;
  if (labels === undefined) return;
  if (peekResource(state, MachineDisruption, machine) !== undefined) {
    await rewrite(
      state,
      MachineDisruption,
      ({ spec }) => ({ spec: { ...spec, cordoned: true } }),
      ({ id }) => id === machine,
    );
    return;
  }
  const { step, since } = upgrade;
  const [id, purpose] = [upgradeIdOf(upgrade), Purpose.UPGRADE];
  const isRunning = step !== UpgradeStep.NONE && step !== UpgradeStep.RELEASE;
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const budget = peekResource(state, ClusterDisruptions, cluster)?.spec ??
    create(ClusterDisruptions.schema);
  if (isRunning && !budget.grants.some((grant) => grant.machine === machine)) {
    const grant = create(DisruptionGrantSchema, { machine, disruption: id, purpose, since });
    const spec = { ...budget, grants: [...budget.grants, grant] };
    await putResource(state, ClusterDisruptions, {
      id: cluster,
      labels: { [LABEL_CLUSTER]: cluster },
      spec,
    }, BUDGET);
  }
  const progress = isRunning
    ? { step: Step.QUEUED, tickets: [id], hasStarted: step !== UpgradeStep.DRAIN }
    : { step: Step.UNCORDON };
  const spec = { id, purpose, since, cordoned: true, ...progress };
  await createResource(state, MachineDisruption, machine, { spec, labels }, PROCEDURE);
}
