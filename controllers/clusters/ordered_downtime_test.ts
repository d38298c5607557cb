// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { GateState } from "../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { MachineObservationSpec_Phase as Phase } from "../../proto/gen/batuta/observation_pb.ts";
import { MachineStatusEvent_MachineStage as Stage } from "../../proto/gen/talos/machine_pb.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { MachineObservation } from "../../resources/config/machine_observation.ts";
import { ANNOTATION_WAS_READY } from "../../resources/labels.ts";
import { type DowntimeFacts, findOrderedDowntime } from "./ordered_downtime.ts";

type Status = MessageInitShape<typeof ClusterMachineStatus.schema>;
type Facts = Partial<DowntimeFacts>;

const NOW_MS = 3_600_000;

function ago(minutes: number): ReturnType<typeof timestampFromMs> {
  return timestampFromMs(NOW_MS - minutes * 60_000);
}

function disrupted(purpose: Purpose, step = Step.READY): Facts {
  return { disruption: fakeResource(MachineDisruption, "m", { purpose, step }) };
}

function failed(minutesAgo: number): Facts {
  const spec = { phase: Phase.FAILED, since: ago(minutesAgo) };
  return { observation: fakeResource(MachineObservation, "m", spec) };
}

Deno.test("findOrderedDowntime() covers a working machine until it fails or is overdue", () => {
  const [ready, reboot] = [{ ready: true }, disrupted(Purpose.REBOOT)];
  const applied = fakeResource(ClusterMachineConfigStatus, "m", { gate: GateState.PENDING });
  const joining = fakeResource(ClusterMachineStatus, "m", { unreadySince: ago(0) });
  const annotations = { [ANNOTATION_WAS_READY]: "" };
  const rows: readonly (readonly [string, Status, Facts, boolean, Stage?])[] = [
    ["a reboot", ready, reboot, true],
    ["an announced reboot", ready, {}, true, Stage.REBOOTING],
    ["a patch without a reboot", { unreadySince: ago(0) }, { applied }, true],
    ["the rollback of a serving machine", ready, { ...reboot, ...failed(1) }, true],
    ["a slow boot", { orderedDownSince: ago(14), unreadySince: ago(5) }, {}, true],
    ["a new member", {}, { applied, current: joining }, false],
    ["no operation", ready, {}, false],
    ["a queued reboot", ready, disrupted(Purpose.REBOOT, Step.QUEUED), false],
    ["a drain", ready, disrupted(Purpose.DRAIN), false],
    ["a machine that was broken", { unreadySince: ago(2) }, reboot, false, Stage.REBOOTING],
    ["a failed gate", { orderedDownSince: ago(2) }, { ...reboot, ...failed(1) }, false],
    ["after a failed gate", { unreadySince: ago(0) }, { ...reboot, ...failed(1) }, false],
    ["an overdue machine", { orderedDownSince: ago(15) }, reboot, false],
    ["a serving machine", { orderedDownSince: ago(1) }, { degradedSince: ago(0) }, false],
  ];
  for (const [name, status, facts, expected, stage = Stage.RUNNING] of rows) {
    const current = fakeResource(ClusterMachineStatus, "m", status, { annotations });
    const downtime = findOrderedDowntime(
      { current, applied: undefined, ...facts },
      { isReady: false, stage },
      { nowMs: NOW_MS },
    );
    strictEqual(downtime !== undefined, expected, name);
  }
});
