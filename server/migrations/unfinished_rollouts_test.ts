// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, partialDeepStrictEqual, strictEqual } from "node:assert/strict";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { MachineObservationSpec_Phase as Phase } from "../../proto/gen/batuta/observation_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../proto/gen/batuta/upgrade_pb.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { HealthGateFailure } from "../../resources/config/health_gate_failure.ts";
import { MachineObservation } from "../../resources/config/machine_observation.ts";
import { RolloutWatch } from "../../resources/config/rollout_watch.ts";
import { LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterDisruptions, MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { migrateWithKills } from "./testing.ts";
import { unfinishedRollouts } from "./unfinished_rollouts.ts";

Deno.test("the drain of a canary ends with its uncordon, and other drains go on", async () => {
  const purposes = [["canary", Purpose.CANARY], ["other", Purpose.UPGRADE]] as const;
  const state = await migrateWithKills(unfinishedRollouts, async (state) => {
    const grants = purposes.map(([machine, purpose]) => ({ machine, purpose }));
    await putResource(state, ClusterDisruptions, { id: "c", spec: { grants } });
    for (const [id, purpose] of purposes) {
      const spec = { purpose, step: Step.DRAIN, cordoned: true };
      await putResource(state, MachineDisruption, { id, spec });
    }
  });
  const specs = purposes.map(([id]) => peekResource(state, MachineDisruption, id)?.spec);
  partialDeepStrictEqual(specs, [{ step: Step.UNCORDON, cordoned: true }, { step: Step.DRAIN }]);
  const grants = peekResource(state, ClusterDisruptions, "c")?.spec.grants;
  deepStrictEqual(grants?.map(({ machine }) => machine), ["other"]);
});

Deno.test("only a current failure without an observation gets one, in its slot", async () => {
  const state = await migrateWithKills(unfinishedRollouts, async (state) => {
    const [slots, labels] = [[{ machine: "failed", number: 3n }], { [LABEL_MACHINE_SET]: "s" }];
    await putResource(state, MachineSetSlots, { id: "s", spec: { slots } });
    await putResource(state, MachineObservation, { id: "observed", spec: { change: "next" } });
    for (const [id, configSha256] of Object.entries({ failed: "a", observed: "a", over: "" })) {
      const spec = { configSha256, isIntermittent: true };
      await putResource(state, HealthGateFailure, { id, labels, spec });
    }
  });
  const observationOf = (id: string) => peekResource(state, MachineObservation, id)?.spec;
  partialDeepStrictEqual(observationOf("failed"), {
    change: "a",
    slotNumber: 3n,
    phase: Phase.FAILED,
    failure: { isIntermittent: true },
  });
  deepStrictEqual([observationOf("observed")?.change, observationOf("over")], ["next", undefined]);
});

Deno.test("an upgrade, a baseline and a watch lose what no controller reads", async () => {
  const state = await migrateWithKills(unfinishedRollouts, async (state) => {
    const baseline = { healthChecks: { passed: ["a"], unanswered: ["b"] } };
    const machines = [{ changes: ["patch"] }, { changes: [] }];
    await putResource(state, MachineUpgrade, { id: "m", spec: { step: UpgradeStep.INSPECT } });
    await putResource(state, MachineSetSlots, { id: "s", spec: { slots: [{ baseline }] } });
    await putResource(state, RolloutWatch, { id: "c", spec: { machines } });
  });
  strictEqual(peekResource(state, MachineUpgrade, "m")?.spec.step, UpgradeStep.DRAIN);
  const { passed, broken, unanswered } =
    peekResource(state, MachineSetSlots, "s")?.spec.slots[0]?.baseline?.healthChecks ?? {};
  deepStrictEqual([passed, broken, unanswered], [["a"], ["b"], []]);
  const watched = peekResource(state, RolloutWatch, "c")?.spec.machines;
  deepStrictEqual(watched?.map(({ changes }) => changes), [["patch"]]);
});
