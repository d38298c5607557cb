// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { MachineDisruptionSpec_Step as Step } from "../../proto/gen/batuta/disruption_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../proto/gen/batuta/upgrade_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterDisruptions, MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { talosUpgrades } from "./talos_upgrades.ts";
import { migrateWithKills } from "./testing.ts";

Deno.test("the cordon of an upgrade passes to its disruption, with a slot while it runs", async () => {
  const steps = {
    draining: UpgradeStep.DRAIN,
    ended: UpgradeStep.NONE,
    installing: UpgradeStep.INSTALL,
    recorded: UpgradeStep.RETURN,
  };
  const state = await migrateWithKills(talosUpgrades, async (state) => {
    for (const [id, step] of Object.entries(steps)) {
      await putResource(state, ClusterMachine, { id, labels: { [LABEL_CLUSTER]: "c" }, spec: {} });
      await putResource(state, MachineUpgrade, { id, spec: { step, cordoned: true } });
    }
    await putResource(state, MachineDisruption, { id: "recorded", spec: { step: Step.READY } });
  });
  const grants = peekResource(state, ClusterDisruptions, "c")?.spec.grants ?? [];
  const outcomes = Object.keys(steps).map((id) => {
    const spec = peekResource(state, MachineDisruption, id)?.spec;
    const hasSlot = grants.some((each) => each.machine === id && each.disruption === spec?.id);
    return [spec?.step, spec?.cordoned, spec?.hasStarted, hasSlot];
  });
  deepStrictEqual(outcomes, [
    [Step.QUEUED, true, false, true],
    [Step.UNCORDON, true, false, false],
    [Step.QUEUED, true, true, true],
    [Step.READY, true, false, false],
  ]);
  deepStrictEqual(listResources(state, MachineUpgrade).filter(({ spec }) => spec.cordoned), []);
});

Deno.test("a newer version that only a failure records counts as another tool's upgrade", async () => {
  const [older, newer] = [{ talos: "1.13.9" }, { talos: "1.14.1" }];
  const records = {
    external: { installed: newer, target: older, failure: "newer" },
    joined: { installed: newer, target: older },
    own: { installed: newer, target: older, failure: "unhealthy", rounds: 1 },
    fallback: { installed: older, target: newer, failure: "fell back" },
  };
  const state = await migrateWithKills(talosUpgrades, async (state) => {
    for (const [id, spec] of Object.entries(records)) {
      await putResource(state, MachineUpgrade, { id, spec });
    }
  });
  deepStrictEqual(
    Object.keys(records).map((id) => peekResource(state, MachineUpgrade, id)?.spec.externalVersion),
    ["1.14.1", "", "", ""],
  );
});
