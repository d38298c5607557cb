// SPDX-License-Identifier: AGPL-3.0-or-later

import { match } from "node:assert/strict";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import type { ProcedureFacts } from "./procedure_facts.ts";
import {
  BASIC,
  BLOCKED,
  budgetSlotOf,
  decide,
  type Fields,
  LATE,
  LOCKED,
  NO_API,
  REBOOT,
  REBOOTING,
  REMOVAL,
  UNREADY,
  ZERO,
} from "./testing_procedure.ts";
import { create } from "@bufbuild/protobuf";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";

const CASES: Readonly<Record<string, readonly [Fields, Partial<ProcedureFacts>, RegExp]>> = {
  "does nothing with the budget slot of an earlier disruption": [
    {},
    budgetSlotOf("old"),
    /^QUEUED - Wait/,
  ],
  "drains before a patch reboots": [{}, {}, /^INSPECT/],
  "does not in basic mode": [{}, BASIC, /^READY/],
  "drains before a requested reboot in basic mode": [{}, { ...BASIC, ...REBOOT }, /^INSPECT/],
  "drains a machine that has only just become unready": [{}, UNREADY, /^INSPECT/],
  "skips the drain of a broken machine": [
    { ...BLOCKED, unreadySince: ZERO },
    { ...UNREADY, ...LATE },
    /^READY/,
  ],
  "does not take an unreachable machine for broken": [
    { ...BLOCKED, unreadySince: ZERO },
    { evidence: { live: undefined }, ...LATE },
    /^DRAIN/,
  ],
  "keeps evicting after the timeout": [BLOCKED, LATE, /^DRAIN drain DrainTimedOut/],
  "reboots anyway on request": [
    BLOCKED,
    { ...LATE, settings: { ...settingsOf(), rebootAnyway: "always" } },
    /^READY/,
  ],
  "skips a basic drain without a Kubernetes API": [
    NO_API,
    { ...BASIC, ...REBOOT, nowMs: 61_000 },
    /^READY/,
  ],
  "does not skip a strict one": [NO_API, LATE, /^INSPECT inspect/],
  "does not take a refused cordon for a missing API": [{ step: Step.DRAIN, blocker: "frozen" }, {
    ...BASIC,
    ...REBOOT,
    ...LATE,
  }, /^DRAIN drain/],
  "blocks a basic removal in a cluster with health checks": [BLOCKED, {
    ...REMOVAL,
    ...LATE,
    ...BASIC,
    hasChecks: true,
  }, /^DRAIN/],
  "drains a broken machine before its wipe": [{ ...BLOCKED, unreadySince: ZERO }, {
    ...REMOVAL,
    ...LATE,
    ...UNREADY,
  }, /^DRAIN/],
  "does not wipe a broken worker for want of an API": [{ ...NO_API, unreadySince: ZERO }, {
    ...REMOVAL,
    ...LATE,
    ...UNREADY,
  }, /^INSPECT/],
  "keeps the drain of a removal while the machine is disconnected": [
    { ...BLOCKED, cordoned: true },
    { ...REMOVAL, isConnected: false },
    /^DRAIN/,
  ],
  "does not start a removal with the budget slot of another operation": [{}, REMOVAL, /^QUEUED/],
  "drains an uncordoned node again": [
    { step: Step.READY, isDrained: true },
    { cordon: "lifted" },
    /^INSPECT/,
  ],
  "queues a machine again that has recovered": [
    { step: Step.READY, wasBroken: true },
    {},
    /^QUEUED/,
  ],
  "does not queue one that is still broken": [
    { step: Step.READY, wasBroken: true, unreadySince: ZERO },
    { ...UNREADY, ...LATE },
    /^READY/,
  ],
  "stops evicting from a locked machine": [BLOCKED, LOCKED, /^DRAIN - MachineLocked/],
  "uncordons a machine that is locked before its reboot": [{ ...BLOCKED, cordoned: true }, {
    ...REBOOT,
    ...LOCKED,
  }, /^UNCORDON/],
  "blocks a strict removal": [BLOCKED, { ...REMOVAL, ...LATE }, /^DRAIN drain DrainTimedOut/],
  "blocks it without a Kubernetes API": [NO_API, { ...REMOVAL, ...LATE }, /^INSPECT inspect/],
  "lets a basic removal proceed": [BLOCKED, { ...REMOVAL, ...LATE, ...BASIC }, /^READY/],
  "queues again for a removal that follows another operation": [
    { step: Step.READY, tickets: ["t"] },
    REMOVAL,
    /^QUEUED/,
  ],
  "stops clearing operations before it uncordons": [
    { step: Step.READY, cordoned: true },
    { config: undefined },
    /^UNCORDON - /,
  ],
  "watches the cordon of a node that appears only during the removal": [{}, {
    ...REMOVAL,
    hasNode: false,
    budget: create(ClusterDisruptions.schema, {
      grants: [{ machine: "m", disruption: "d", purpose: Purpose.REMOVAL }],
    }),
  }, /^READY .*drained/],
  "repeats a failed uncordon while the next operation waits for its budget slot": [
    { cordoned: true },
    budgetSlotOf("old"),
    /^QUEUED uncordon Wait/,
  ],
  "leaves a user's cordon": [{ step: Step.READY }, { config: undefined }, /^destroy/],
  "stores the boot before it reboots": [{ step: Step.READY }, REBOOT, /^READY - RebootIn/],
  "reboots that boot": [REBOOTING, REBOOT, /^READY reboot/],
  "does not reboot the next boot after a lost reply": [
    REBOOTING,
    { ...REBOOT, boot: "2" },
    /^READY - /,
  ],
  "ends a reboot at the health gate": [
    REBOOTING,
    { ...REBOOT, boot: "2", verdict: { isPassed: true, reason: "" } },
    /deleteRequest/,
  ],
  "ends the reboot of a machine without a configuration when it is back": [REBOOTING, {
    ...REBOOT,
    boot: "2",
    evidence: { live: { ...liveStatus(false), stage: Stage.MACHINE_STAGE_MAINTENANCE } },
  }, /deleteRequest/],
  "drops a reboot that another operation has done": [{}, { ...REBOOT, boot: "2" }, /deleteRequest/],
};

for (const [name, [fields, facts, expected]] of Object.entries(CASES)) {
  Deno.test(`planDisruption() ${name}`, () => match(decide(fields, facts), expected));
}
