// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { createWorld } from "../disruption/testing_world.ts";
import { listRequests } from "./requests.ts";

Deno.test("no drain waits for a finished requested drain, or for a canary's drain of 0.5.0", async () => {
  const { put, reader, nowMs } = createWorld();
  put(MachineDisruption, "a", { purpose: Purpose.DRAIN, step: Step.DRAIN });
  put(MachineDisruption, "b", { purpose: Purpose.REBOOT, step: Step.READY });
  put(MachineDisruption, "w", { purpose: Purpose.DRAIN, step: Step.READY });
  put(MachineDisruption, "x", { purpose: Purpose.CANARY, step: Step.DRAIN });
  deepStrictEqual((await listRequests("c", reader, nowMs)).map(({ node }) => node), ["a", "b"]);
});
