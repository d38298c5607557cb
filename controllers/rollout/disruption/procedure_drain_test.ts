// SPDX-License-Identifier: AGPL-3.0-or-later

// Which operations drain a node, what the drain waits for, and how it may end.

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import {
  ClusterDisruptions,
  DisruptionRequest,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import { findNeededDrain } from "../../safety/guards/pending_operations.ts";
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
  planFor,
  REBOOT,
  REMOVAL,
  UNREADY,
  ZERO,
} from "./testing_procedure.ts";

type Facts = Partial<ProcedureFacts>;

const READY = { step: Step.READY };
const FAILED = { unreadySince: ZERO };
const BROKEN = { ...UNREADY, ...LATE };
const BROKEN_PLANE = {
  ...LATE,
  evidence: { live: liveStatus(false), controlPlane: { etcd: undefined, hasApi: true } },
};
const PLANE = { ...LATE, evidence: { ...BROKEN_PLANE.evidence, live: liveStatus(true) } };
const DRAIN = {
  config: undefined,
  request: fakeResource(DisruptionRequest, "m", { purpose: Purpose.DRAIN, ticket: "t" }),
};
const APPLIED = {
  config: fakeResource(ClusterMachineConfigStatus, "m", { disruptionTicket: "t" }),
};
const NEW_NAME = {
  config: fakeResource(ClusterMachineConfigStatus, "m", { disruptionTicket: "node/1" }),
};

function upgradeAt(step: UpgradeStep, rebootAnyway?: string): Facts {
  return {
    config: undefined,
    cluster: fakeResource(Cluster, "c", { talosVersion: "1.13.0" }),
    upgrade: fakeResource(MachineUpgrade, "m", { installed: {}, step }),
    settings: { ...settingsOf(), rebootAnyway },
  };
}

function waitOf(machine: string): Facts {
  const waits = [{ machine, reasonCode: "DisruptionBudgetExhausted" }];
  return { budget: create(ClusterDisruptions.schema, { waits }) };
}

const CASES: Readonly<Record<string, readonly [Fields, Facts, RegExp]>> = {
  "does nothing with the budget slot of another machine": [
    {},
    budgetSlotOf("d", "other"),
    /^QUEUED/,
  ],
  "stops a drain for its wait in the budget": [
    BLOCKED,
    waitOf("m"),
    /^DRAIN - DisruptionBudgetExh/,
  ],
  "does not for the wait of another machine": [BLOCKED, waitOf("other"), /^DRAIN drain/],
  "drains no machine without a node": [{}, { hasNode: false }, /^READY/],
  "drains for no reboot if drains are off": [{}, { ...REBOOT, drainMode: "none" }, /^READY/],
  "drains on request although they are off": [{}, { ...DRAIN, drainMode: "none" }, /^INSPECT/],
  "drains for a new node name in basic mode": [{}, { ...BASIC, ...NEW_NAME }, /^INSPECT/],
  "neither holds nor drains an operation that has started": [{}, {
    ...upgradeAt(UpgradeStep.RETURN),
    ...LOCKED,
  }, /^READY/],
  "drains for an operation that joins another": [{ ...READY, tickets: ["other"] }, {}, /^INSPECT/],
  "drains on request if the earlier operation has not": [READY, DRAIN, /^INSPECT/],
  "fixes a broken machine before its requested drain": [{ ...BLOCKED, ...FAILED }, {
    ...BROKEN,
    request: DRAIN.request,
  }, /^READY/],
  "drains a broken machine on request": [
    { ...BLOCKED, ...FAILED },
    { ...BROKEN, ...DRAIN },
    /^DRAIN/,
  ],
  "does not drain a drained node again": [{ ...READY, isDrained: true }, DRAIN, /^READY/],
  "does not queue a machine again for a second patch": [
    { ...BLOCKED, tickets: ["other"] },
    {},
    /^DRAIN/,
  ],
  "does not take silence for a recovery": [{ ...READY, wasBroken: true }, {
    evidence: { live: undefined },
  }, /^READY/],
  "does not queue a machine that its fix has repaired": [
    { ...READY, wasBroken: true },
    APPLIED,
    /^READY/,
  ],
  "drains a machine that this server has not observed": [{}, { evidence: undefined }, /^INSPECT/],
  "keeps a basic drain going until its timeout": [
    { ...BLOCKED, blockerCode: "DrainBlockedByPDB" },
    { ...REMOVAL, ...BASIC },
    /^DRAIN drain DrainBlockedByPDB/,
  ],
  "waits a minute for a Kubernetes API": [NO_API, { ...BASIC, ...REBOOT }, /^INSPECT inspect/],
  "does not time out a drain that nothing blocks": [{ step: Step.DRAIN }, {
    ...REMOVAL,
    ...BASIC,
    ...LATE,
  }, /^DRAIN drain DrainingNode/],
  "wipes a broken control plane whose API is gone": [{ ...NO_API, ...FAILED }, {
    ...REMOVAL,
    ...BROKEN_PLANE,
  }, /^READY/],
  "does not with health checks": [{ ...NO_API, ...FAILED }, {
    ...REMOVAL,
    ...BROKEN_PLANE,
    hasChecks: true,
  }, /^INSPECT/],
  "does not if it is healthy": [NO_API, { ...REMOVAL, ...PLANE }, /^INSPECT/],
  "blocks an upgrade": [BLOCKED, { ...upgradeAt(UpgradeStep.DRAIN), ...LATE }, /^DRAIN/],
  "upgrades anyway to any version": [BLOCKED, {
    ...upgradeAt(UpgradeStep.DRAIN, "always"),
    ...LATE,
  }, /^READY/],
  "upgrades anyway to the named version": [BLOCKED, {
    ...upgradeAt(UpgradeStep.DRAIN, "1.13.0"),
    ...LATE,
  }, /^READY/],
  "does not to a later one": [
    BLOCKED,
    { ...upgradeAt(UpgradeStep.DRAIN, "1.12.0"), ...LATE },
    /^DRAIN/,
  ],
};

for (const [name, [fields, facts, expected]] of Object.entries(CASES)) {
  Deno.test(`planDisruption() ${name}`, () => match(decide(fields, facts), expected));
}

function written(fields: Fields, facts: Facts) {
  const plan = planFor(fields, facts);
  ok(plan.kind === "write");
  return plan;
}

Deno.test("a drain is strict by its mode or before a checked wipe, and a broken machine only evicts", () => {
  const cases: readonly (readonly [Facts, string])[] = [
    [{}, "isStrict"],
    [{ ...BASIC, ...REBOOT, hasChecks: true }, ""],
    [{ ...BASIC, ...REMOVAL }, "endsOnTimeout"],
    [{ ...BASIC, ...REMOVAL, hasChecks: true }, "isStrict"],
    [{ ...REMOVAL, ...BROKEN }, "onlyEvicts"],
    [{ ...DRAIN, ...BROKEN }, "isStrict"],
  ];
  for (const [facts, expected] of cases) {
    for (const stored of [BLOCKED, { step: Step.DRAIN }]) {
      const rules = Object.entries(written({ ...stored, ...FAILED }, facts).action?.drain ?? {});
      strictEqual(
        rules.filter(([name, isSet]) => isSet && name !== "keepsCordon").map(([name]) => name)
          .join(),
        expected,
      );
    }
  }
});

Deno.test("a drain says what it does, and what helps after its timeout", () => {
  const reason = (fields: Fields) => written(fields, LATE).spec.reason ?? "";
  match(reason({ step: Step.INSPECT }), /^cordoning/);
  match(reason({ step: Step.DRAIN }), /^draining/);
  match(reason({ ...BLOCKED, blockerCode: "DrainBlockedByPDB" }), /relax the PodDisruptionBudget/);
  match(reason({ ...BLOCKED, blockerCode: "DrainingNode" }), /fix that error/);
  match(reason(NO_API), /fix that error/);
});

Deno.test("a skipped drain is void after a recovery only if it was skipped for a broken machine", () => {
  const wasBroken = (fields: Fields, facts: Facts) => written(fields, facts).spec.wasBroken;
  strictEqual(wasBroken(FAILED, BROKEN), true);
  strictEqual(wasBroken({}, BASIC), false);
  strictEqual(wasBroken({ ...BLOCKED, ...FAILED }, { ...REMOVAL, ...BASIC, ...BROKEN }), false);
});

Deno.test("an uncordoned node is no longer drained, and only a cordoned one keeps its budget slot", () => {
  const drained = { ...READY, isDrained: true };
  strictEqual(written(drained, { cordon: "lifted" }).spec.isDrained, false);
  strictEqual(written({ ...drained, ...BLOCKED }, { hasNode: false }).spec.isDrained, true);
  const idOf = (cordoned: boolean) => written({ ...READY, wasBroken: true, cordoned }, {}).spec.id;
  deepStrictEqual([idOf(true), idOf(false)], ["d", "t@1"]);
});

Deno.test("an operation counts as started only if its call is sent, or a migration has said so", () => {
  const hasStarted = (fields: Fields, step: UpgradeStep) =>
    written(fields, upgradeAt(step)).spec.hasStarted;
  const first = { step: Step.UNCORDON };
  strictEqual(hasStarted(first, UpgradeStep.DRAIN), false);
  strictEqual(hasStarted(first, UpgradeStep.PREPARE_ETCD), false);
  strictEqual(hasStarted(READY, UpgradeStep.PREPARE_ETCD), false);
  strictEqual(hasStarted({ ...READY, hasStarted: true }, UpgradeStep.PREPARE_ETCD), true);
  strictEqual(hasStarted(READY, UpgradeStep.RETURN), true);
  strictEqual(written({ ...first, ...FAILED }, BROKEN).spec.isBroken, false);
});

Deno.test("a skipped drain does not count as a drain", () => {
  strictEqual(written(BLOCKED, { ...REMOVAL, ...BASIC, ...LATE }).spec.isDrained, false);
  strictEqual(written({}, { hasNode: false }).spec.isDrained, false);
  strictEqual(written(BLOCKED, { ...REMOVAL, hasNode: false }).spec.hadNoNode, true);
  const missing = { ...READY, isDrained: true, hadNoNode: true };
  strictEqual(written(missing, { ...REMOVAL, cordon: "lifted" }).spec.hadNoNode, false);
});

Deno.test("a drain is checked again for a pending call, and for a Node that a request has not met", () => {
  const isChecked = (purpose: Purpose, isSent: boolean, hadNoNode: boolean) =>
    findNeededDrain([{ purpose, isSent, operationId: "t" }], {
      current: fakeResource(MachineDisruption, "m", { isDrained: true, hadNoNode }),
    }).isDrained ?? false;
  strictEqual(isChecked(Purpose.REBOOT, false, false), true);
  strictEqual(isChecked(Purpose.REBOOT, true, true), false);
  strictEqual(isChecked(Purpose.DRAIN, true, false), false);
  strictEqual(isChecked(Purpose.DRAIN, true, true), true);
});

Deno.test("a queued machine is uncordoned only if it has a node and no budget slot", () => {
  strictEqual(written({ cordoned: true }, REMOVAL).action, undefined);
  strictEqual(
    written({ cordoned: true }, { ...budgetSlotOf("old"), hasNode: false }).action,
    undefined,
  );
});

Deno.test("the drain timeout neither ends nor counts a wait for replicas", () => {
  const forced = { ...LATE, settings: { ...settingsOf(), rebootAnyway: "always" } };
  for (const facts of [LATE, forced, { ...LATE, ...REMOVAL, ...BASIC }]) {
    for (
      const blockerCode of [
        "WaitingForReplicas",
        "WaitingForGracePeriod",
        "ReplicaNotReady",
        "ChangeBreaksWorkload",
      ]
    ) {
      strictEqual(decide({ ...BLOCKED, blockerCode }, facts), `DRAIN drain ${blockerCode}`);
    }
    const replicaWaitEnded = timestampFromMs(LATE.nowMs);
    const resumed = { ...BLOCKED, blockerCode: "DrainingNode", replicaWaitEnded };
    strictEqual(decide(resumed, facts), "DRAIN drain DrainingNode");
    const justResumed = { ...BLOCKED, blockerCode: "DrainingNode", waitedForReplica: true };
    strictEqual(decide(justResumed, facts), "DRAIN drain DrainingNode");
    match(decide(resumed, { ...facts, nowMs: 2 * LATE.nowMs }), /^READY|DrainTimedOut/);
  }
});

Deno.test("a requested drain is repeated if its cordon was lifted before it ended", () => {
  const drained = { ...READY, purpose: Purpose.DRAIN, isDrained: true, cordoned: true };
  const decideAfter = (fields: Fields, startMs: number): string =>
    decide({ ...drained, ...fields }, {
      ...DRAIN,
      requestedCordon: "lifted",
      listening: { startMs, stalls: [], offsetMs: 0 },
    });
  match(decideAfter({}, 0), /^INSPECT/);
  match(decideAfter({ hasSeenCordon: true }, 0), /^READY/, "a user may lift it afterwards");
  match(decideAfter({}, 1), /^READY/, "an earlier release may have drained the node");
});
