// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { readInputs } from "../../../lib/cosi/inputs.ts";
import { fakeResource, type SpecInit } from "../../../lib/cosi/testing.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode, NodeForceDestroyRequest } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ANNOTATION_MAY_DRAIN } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import {
  findRequest,
  listPendingOperations,
  OPERATION_INPUTS,
  type OperationFacts,
} from "./pending_operations.ts";
import { createWorld } from "../../rollout/disruption/testing_world.ts";
import { AWAY_MS, WIPE_REQUEST_MS } from "../timers.ts";

type Facts = Partial<OperationFacts>;

const ZERO = timestampFromMs(0);
const WORLD = createWorld();
const MACHINE = WORLD.put(ClusterMachine, "w", {});
const USUAL = { ...await readInputs(OPERATION_INPUTS, MACHINE, WORLD.reader), boot: "1", nowMs: 1 };
const DELETED = { phase: "tearingDown", annotations: { [ANNOTATION_MAY_DRAIN]: "" } } as const;
const AWAY = { isConnected: false };

function removal(step: RemovalStep, resetAt?: typeof ZERO): Facts {
  return {
    setNode: fakeResource(MachineSetNode, "w", {}, DELETED),
    config: fakeResource(ClusterMachineConfigStatus, "w", { removal: { step, resetAt } }),
  };
}

function upgrade(step: UpgradeStep): Facts {
  return { upgrade: fakeResource(MachineUpgrade, "w", { installed: {}, step }) };
}

function repair(step: string, purpose = "repair"): Facts {
  return {
    slots: fakeResource(MachineSetSlots, "s", { slots: [{ machine: "w", purpose }] }),
    repairs: fakeResource(ClusterRepairStatus, "c", { cases: [{ machine: "w", step }] }),
  };
}

function request(spec: SpecInit<typeof DisruptionRequest>, metadata = {}): Facts {
  const stored = fakeResource(DisruptionRequest, "w", spec, metadata);
  return { request: { ...stored, metadata: { ...stored.metadata, updated: ZERO } } };
}

const REBOOT = { purpose: Purpose.REBOOT, boot: "1" };

/** The purpose, whether it has started, and whether it has made its last call. */
const CASES: Readonly<Record<string, readonly [Facts, string]>> = {
  "a cluster that is deleted": [{
    ...request(REBOOT),
    cluster: fakeResource(Cluster, "c", {}, DELETED),
  }, ""],
  "a removal before its reset": [removal(RemovalStep.RESET), "REMOVAL"],
  "a removal during its reset": [
    { ...removal(RemovalStep.RESET, ZERO), ...AWAY },
    "REMOVAL started sent",
  ],
  "a machine that stays away after its reset": [{
    ...removal(RemovalStep.RESET, ZERO),
    ...AWAY,
    nowMs: AWAY_MS,
  }, ""],
  "a removal after its reset": [removal(RemovalStep.NODE), "REMOVAL started sent"],
  "a removal that has given up its reset": [{ ...removal(RemovalStep.NODE), ...AWAY }, ""],
  "a forced removal": [{
    ...removal(RemovalStep.DRAIN),
    forced: fakeResource(NodeForceDestroyRequest, "w", {}),
  }, "REMOVAL started sent"],
  "an upgrade that has not begun": [upgrade(UpgradeStep.NONE), ""],
  "an upgrade before its drain": [upgrade(UpgradeStep.DRAIN), "UPGRADE"],
  "an upgrade that has ended": [upgrade(UpgradeStep.RELEASE), ""],
  "a repair before its reboot": [repair("queued"), "REPAIR"],
  "a repair after its reboot": [repair("rebooted"), "REPAIR sent"],
  "a repair without a slot": [repair("queued", "upgrade"), ""],
  "a drain that has outlasted a boot": [
    request({ purpose: Purpose.DRAIN, boot: "0" }),
    "DRAIN sent",
  ],
  "a withdrawn reboot": [request(REBOOT, DELETED), ""],
  "a reboot that another operation has made": [{ ...request(REBOOT), boot: "2" }, ""],
  "a power cycle after another reboot": [
    { ...request({ ...REBOOT, powerCycle: true }), boot: "2" },
    "REBOOT",
  ],
  "a reboot that names no boot": [request({ ...REBOOT, boot: "" }), "REBOOT"],
  "a reboot while the boot is unknown": [{ ...request(REBOOT), boot: "" }, "REBOOT"],
  "a reboot whose response was lost": [{
    ...request(REBOOT),
    boot: "2",
    current: fakeResource(MachineDisruption, "w", { reboot: { boot: "1" } }),
  }, "REBOOT sent"],
};

for (const [name, [facts, expected]] of Object.entries(CASES)) {
  Deno.test(`listPendingOperations() describes ${name}`, () => {
    const words = listPendingOperations(MACHINE, { ...USUAL, ...facts })
      .flatMap((
        { purpose, hasStarted, isSent },
      ) => [Purpose[purpose], hasStarted && "started", isSent && "sent"]);
    strictEqual(words.filter(Boolean).join(" "), expected);
  });
}

Deno.test("a request to wipe disks lasts only if its removal follows, which ends other requests", () => {
  const wipe = { ...request({ purpose: Purpose.REMOVAL }), ...removal(RemovalStep.DRAIN) };
  const lasts = (facts: Facts) =>
    findRequest(MACHINE, { ...USUAL, ...wipe, ...facts }) !== undefined;
  strictEqual(lasts({ nowMs: WIPE_REQUEST_MS }), true);
  strictEqual(lasts({ setNode: USUAL.setNode }), true);
  strictEqual(lasts({ setNode: USUAL.setNode, nowMs: WIPE_REQUEST_MS }), false);
  const node = fakeResource(MachineSetNode, "w", {}, { version: 3 });
  const canceled = { ...node, metadata: { ...node.metadata, updated: timestampFromMs(1) } };
  strictEqual(lasts({ setNode: canceled }), false);
  strictEqual(lasts({ config: undefined }), false);
  strictEqual(lasts(request(REBOOT)), false);
});
