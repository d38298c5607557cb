// SPDX-License-Identifier: AGPL-3.0-or-later

// The steps after a drain: a requested reboot, and the return of the node into service.

import { match, ok, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ANNOTATION_MAY_DRAIN } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import type { ProcedureFacts } from "./procedure_facts.ts";
import {
  decide,
  type Fields,
  LOCKED,
  planFor,
  REBOOT,
  REBOOTING,
  ZERO,
} from "./testing_procedure.ts";
import { LOST_MS } from "../../safety/timers.ts";

type Facts = Partial<ProcedureFacts>;

const READY = { step: Step.READY };
const CORDONED = { ...READY, cordoned: true };
const UNCORDONING = { step: Step.UNCORDON, cordoned: true };
const REFUSED = { blocker: "frozen", blockerCode: "DisruptionCallFailed" };
const SENT = { ...CORDONED, reboot: { ...REBOOTING.reboot, sent: ZERO } };
const AWAY = { ...REBOOT, evidence: { live: undefined } };
const IDLE = { config: fakeResource(ClusterMachineConfigStatus, "m", {}) };
const LEAVING = {
  config: undefined,
  setNode: fakeResource(MachineSetNode, "m", {}, {
    phase: "tearingDown",
    annotations: { [ANNOTATION_MAY_DRAIN]: "" },
  }),
};
const DISKS = {
  ...IDLE,
  request: fakeResource(DisruptionRequest, "m", { purpose: Purpose.REMOVAL }),
};

function duringUpgrade(step: UpgradeStep): Facts {
  return { ...REBOOT, upgrade: fakeResource(MachineUpgrade, "m", { installed: {}, step }) };
}

const CASES: Readonly<Record<string, readonly [Fields, Facts, RegExp]>> = {
  "reboots only on request": [REBOOTING, {}, /^READY - $/],
  "does not reboot for the boot of an earlier request": [
    { ...READY, reboot: { ticket: "old", boot: "1" } },
    REBOOT,
    /^READY - /,
  ],
  "does not send a reboot twice": [SENT, REBOOT, /^READY - RebootInProgress/],
  "does not call an unreachable machine": [REBOOTING, AWAY, /^READY - /],
  "lets an upgrade go first": [REBOOTING, duringUpgrade(UpgradeStep.RETURN), /^READY - /],
  "reboots a machine that its upgrade has left unhealthy": [
    REBOOTING,
    duringUpgrade(UpgradeStep.RECOVER),
    /^READY reboot RebootInProgress/,
  ],
  "reports why a reboot was refused": [
    { ...REBOOTING, ...REFUSED },
    REBOOT,
    /reboot DisruptionCallFailed/,
  ],
  "waits for the probes before a reboot": [READY, {
    ...REBOOT,
    baselineWait: DisruptionReason.CordonUnknown(),
  }, /CordonUnknown/],
  "reports a reboot that takes too long": [
    SENT,
    { ...REBOOT, nowMs: LOST_MS + 1 },
    /RebootStalled/,
  ],
  "keeps a machine cordoned that is locked during its reboot": [
    SENT,
    { ...REBOOT, ...LOCKED },
    /^READY/,
  ],
  "keeps the reboot of a locked machine queued": [
    {},
    { ...REBOOT, ...LOCKED, slots: undefined },
    /^QUEUED - MachineLocked/,
  ],
  "uncordons the node": [UNCORDONING, IDLE, /^UNCORDON uncordon DrainingNode/],
  "reports a refused uncordon": [
    { ...UNCORDONING, ...REFUSED },
    IDLE,
    /uncordon DisruptionCallFailed/,
  ],
  "uncordons before the next operation": [UNCORDONING, {}, /^UNCORDON uncordon/],
  "queues the next operation if that fails": [{ ...UNCORDONING, ...REFUSED }, {}, /^QUEUED/],
  "queues the next operation after the uncordon": [{ step: Step.UNCORDON }, {}, /^QUEUED/],
  "uncordons no node that is gone": [CORDONED, { ...IDLE, hasNode: false }, /^destroy/],
  "uncordons the node of a canceled removal": [
    { ...CORDONED, purpose: Purpose.REMOVAL },
    IDLE,
    /^UNCORDON/,
  ],
  "keeps the budget slot for a removal that is about to begin": [
    CORDONED,
    { ...LEAVING, ...IDLE },
    /^READY/,
  ],
  "ends when the removal no longer wants the machine down": [
    { ...CORDONED, purpose: Purpose.REMOVAL },
    { config: fakeResource(ClusterMachineConfigStatus, "m", { removal: { resetAt: ZERO } }) },
    /^destroy/,
  ],
  "does not uncordon a removed machine": [
    { ...CORDONED, purpose: Purpose.REMOVAL },
    LEAVING,
    /^destroy/,
  ],
  "uncordons a leaving machine after another operation": [CORDONED, LEAVING, /^UNCORDON/],
  "gives that up if it fails": [{ ...UNCORDONING, ...REFUSED }, LEAVING, /^destroy/],
  "keeps its record while a request to wipe disks may expire": [READY, DISKS, /^UNCORDON - $/],
};

for (const [name, [fields, facts, expected]] of Object.entries(CASES)) {
  Deno.test(`planDisruption() ${name}`, () => match(decide(fields, facts), expected));
}

function written(fields: Fields, facts: Facts) {
  const plan = planFor(fields, facts);
  ok(plan.kind === "write");
  return plan;
}

Deno.test("a machine that goes down after the call has rebooted, even if it keeps its boot", () => {
  strictEqual(written(SENT, AWAY).spec.reboot?.boot, "");
  for (const facts of [REBOOT, { ...REBOOT, evidence: undefined }, { ...AWAY, boot: "2" }]) {
    strictEqual(written(SENT, facts).spec.reboot?.boot, "1");
  }
});

Deno.test("the procedure reports its waits only where no other controller does", () => {
  strictEqual(written({}, REBOOT).waiting?.code, "DrainingNode");
  strictEqual(written(UNCORDONING, IDLE).waiting?.code, "DrainingNode");
  strictEqual(written({}, {}).waiting, undefined);
});

Deno.test("a failed uncordon and a stalled reboot are retried more slowly", () => {
  const delayMs = (fields: Fields, facts: Facts) => written(fields, facts).retryAfterMs ?? 0;
  ok(delayMs({ ...UNCORDONING, ...REFUSED }, IDLE) > delayMs(UNCORDONING, IDLE));
  ok(delayMs(SENT, { ...REBOOT, nowMs: LOST_MS + 1 }) > delayMs(SENT, REBOOT));
});
