// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual, throws } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { findDisruptionWait, findYield, isReleased, listActiveSlots } from "./operation_ids.ts";
import { clearRow } from "./guards.ts";
import { createWorld } from "../../rollout/disruption/testing_world.ts";

Deno.test("a disruption clears, yields and releases only for its own operation IDs", () => {
  const [DRAINING, QUEUED] = ["DrainingNode", "WaitingForDisruptionBudget"];
  const cases = [
    [Step.READY, "t", false, [undefined, undefined, false]],
    [Step.READY, "other", false, [QUEUED, undefined, true]],
    [Step.DRAIN, "t", false, [DRAINING, undefined, false]],
    [Step.DRAIN, "t", true, [DRAINING, DRAINING, false]],
    [Step.DRAIN, "other", true, [QUEUED, undefined, true]],
    [Step.UNCORDON, "other", false, [QUEUED, undefined, false]],
  ] as const;
  for (const [step, ticket, mustYield, expected] of cases) {
    const fields = { step, tickets: [ticket], mustYield, reasonCode: DRAINING };
    const record = create(MachineDisruption.schema, fields);
    deepStrictEqual([
      findDisruptionWait(record, "t")?.code,
      findYield(record, "t")?.code,
      isReleased(record, "t"),
    ], expected);
  }
});

Deno.test("listActiveSlots() omits the machines that wait for the budget", async () => {
  const { put, reader } = createWorld();
  put(MachineSetSlots, "s", { slots: [{ machine: "a" }, { machine: "b" }] });
  put(ClusterDisruptions, "c", { waits: [{ machine: "a" }] });
  for (const id of "ab") put(MachineDisruption, id, { purpose: Purpose.CONFIG });
  const slots = await listActiveSlots({ [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s" }, reader);
  deepStrictEqual(slots, ["b"]);
});

Deno.test("listActiveSlots() keeps a slot if only a user's request waits for the budget", async () => {
  const { put, reader } = createWorld();
  const purposes = { a: Purpose.REBOOT, b: Purpose.DRAIN, c: Purpose.CONFIG, d: Purpose.UPGRADE };
  const machines = Object.keys(purposes).map((machine) => ({ machine }));
  put(MachineSetSlots, "s", {
    slots: [...machines.slice(0, 3), { machine: "d", purpose: "upgrade" }],
  });
  put(ClusterDisruptions, "c", { waits: machines });
  for (const [id, purpose] of Object.entries(purposes)) put(MachineDisruption, id, { purpose });
  const slots = await listActiveSlots({ [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s" }, reader);
  deepStrictEqual(slots, ["a", "b"]);
});

Deno.test("clearRow() refuses a user's call with the first guard of its row that fails", () => {
  const refusals = { pause: undefined, window: "closed", quorum: "no quorum" };
  throws(() => clearRow("m", "powerAtOnce", refusals, Error), /closed/);
  throws(() => clearRow("m", "powerNow", refusals, Error), /no quorum/);
  strictEqual(clearRow("m", "powerForced", refusals, Error), "m");
});
