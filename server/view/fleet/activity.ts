// SPDX-License-Identifier: AGPL-3.0-or-later

/** What a rollout or a user's request does to a member that Talos reports as ready. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import type { Activity } from "../../../resources/machine/machine_state.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { TalosNodeStatus } from "../../../resources/talos_cache/cluster.ts";
import { partialDecoder } from "./partial_decoder.ts";

/** The activity of a member, with the flags of its row. */
export interface MemberActivity extends Activity {
  readonly flags: number;
  /** What a requested drain or reboot waits for. */
  readonly wait: string;
}

const decodeApplied = partialDecoder(ClusterMachineConfigStatus.schema, {
  gate: true,
  applyingSha256: true,
});

function workOf(
  state: StateView,
  id: string,
  disruption: MachineDisruptionSpec | undefined,
): Activity["work"] {
  const { purpose, step = Step.QUEUED, reboot } = disruption ?? {};
  if (step !== Step.QUEUED && purpose !== Purpose.DRAIN) {
    if (step < Step.READY) return "draining";
    if (purpose === Purpose.REBOOT) return reboot?.sent ? "verifying" : "rebooting";
  }
  const raw = state.peek(refOf(ClusterMachineConfigStatus, id));
  const { gate = GateState.NONE, applyingSha256 = "" } = raw ? decodeApplied(raw.protoSpec) : {};
  if (gate !== GateState.PENDING) return undefined;
  return applyingSha256 === "" ? "verifying" : "applying";
}

/** Reads the cordon of a member's node, and the progress of a change, a drain or a reboot. */
export function readActivity(state: StateView, id: string): MemberActivity {
  const nodes = listResources(state, TalosNodeStatus, { [LABEL_CACHED_MACHINE]: id });
  const isCordoned = nodes.some(({ spec }) => spec.unschedulable);
  const disruption = peekResource(state, MachineDisruption, id)?.spec;
  const request = peekResource(state, DisruptionRequest, id);
  const { purpose, ticket = "" } = request?.metadata.phase === "running" ? request.spec : {};
  const flags = isCordoned ? MachineFlag.CORDONED : 0;
  const activity: MemberActivity = {
    work: workOf(state, id, disruption),
    waitsForBudget: disruption?.step === Step.QUEUED,
    cordon: isCordoned ? "cordoned" : undefined,
    flags,
    wait: "",
  };
  const wait = disruption?.reason ?? "";
  if (purpose === Purpose.REBOOT) {
    return { ...activity, flags: flags | MachineFlag.REBOOT_REQUESTED, wait };
  }
  if (purpose !== Purpose.DRAIN) return activity;
  const requested = flags | MachineFlag.DRAIN_REQUESTED;
  return disruption?.isDrained && disruption.tickets.includes(ticket)
    ? { ...activity, cordon: "drained", flags: requested | MachineFlag.DRAINED }
    : { ...activity, cordon: isCordoned ? "draining" : "drain pending", flags: requested, wait };
}
