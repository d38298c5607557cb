// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
  RebootSlot,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { DisruptionRequest, MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { rebootSlots } from "./reboot_slots.ts";
import { migrateWithKills } from "./testing.ts";

Deno.test("only the requested reboots that have left the queue get a rollout slot", async () => {
  const requests = [
    ["draining", Purpose.REBOOT, { step: Step.DRAIN }],
    ["rebooting", Purpose.REBOOT, { step: Step.READY }],
    ["queued", Purpose.REBOOT, { step: Step.QUEUED }],
    ["next", Purpose.REBOOT, { step: Step.UNCORDON, tickets: ["earlier"] as string[] }],
    ["stalled", Purpose.REBOOT, { step: Step.READY, rebootSlot: RebootSlot.RETURNED }],
    ["drained", Purpose.DRAIN, { step: Step.READY }],
  ] as const;
  const state = await migrateWithKills(rebootSlots, async (state) => {
    const labels = { [LABEL_MACHINE_SET]: "s" };
    await putResource(state, MachineSetSlots, { id: "s", spec: { lastNumber: 3n } });
    for (const [id, purpose, fields] of requests) {
      await putResource(state, DisruptionRequest, { id, spec: { purpose, ticket: id } });
      await putResource(state, MachineDisruption, {
        id,
        labels,
        spec: { tickets: [id], ...fields },
      });
    }
  });
  const { reboots, lastNumber } = peekResource(state, MachineSetSlots, "s")?.spec ?? {};
  deepStrictEqual([reboots, lastNumber], [["draining", "rebooting"], 3n]);
  const held = listResources(state, MachineDisruption, { [LABEL_MACHINE_SET]: "s" })
    .filter(({ spec }) => spec.rebootSlot === RebootSlot.HELD);
  deepStrictEqual(held.map(({ metadata }) => metadata.id), reboots);
});
