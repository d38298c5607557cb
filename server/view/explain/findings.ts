// SPDX-License-Identifier: AGPL-3.0-or-later

/** Adds machine names, the cluster and the start time to the reasons that a walk finds. @module */

import { timestampMs } from "@bufbuild/protobuf/wkt";
import { parseMachineId } from "../../../base/ids.ts";
import type { Reason } from "../../../base/reason.ts";
import type { ControllerWaitSpec } from "../../../proto/gen/batuta/engine_pb.ts";
import { MachineState } from "../../../proto/gen/batuta/view_pb.ts";
import { generalMessage, withHostNames } from "../../../resources/machine/host_names.ts";
import { reasonOfWait } from "../../../resources/machine/machine_state.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import type { FindMachine } from "../fleet/row.ts";
import type { Finding } from "./explanation.ts";

/** The finding for a reason about the resource with this ID. */
export function findingOf(
  findMachine: FindMachine,
  id: string,
  reason: Reason,
): Finding {
  const machine = parseMachineId(id) === undefined ? undefined : findMachine(id);
  const named = (text: string): string => withHostNames(text, (other) => findMachine(other)?.name);
  return {
    reason: { ...reason, message: named(reason.message) },
    general: named(machine ? generalMessage(reason.message, id, machine.name) : reason.message),
    machine,
    cluster: machine?.cluster,
  };
}

/**
 * The finding for a controller's wait. If the machine is disconnected or has been unhealthy for too
 * long, its own condition replaces the wait's reason.
 */
export function findingOfWait(
  findMachine: FindMachine,
  wait: ControllerWaitSpec,
): Finding {
  const { itemId, code, since, state } = wait;
  let finding = findingOf(findMachine, itemId, reasonOfWait(wait));
  const { machine } = finding;
  if (machine?.cause !== undefined) {
    const isAway = machine.stage === "disconnected" && machine.state !== MachineState.NEEDS_YOU;
    const followsFromAway = isAway &&
      (code === MachineReason.MachineDisconnected.code || state === "failing");
    const isOverdue = machine.cause.code === MachineReason.MachineUnhealthy.code &&
      machine.cause.message === wait.reason;
    if (followsFromAway || isOverdue) finding = findingOf(findMachine, itemId, machine.cause);
  }
  return { ...finding, wait, sinceMs: since && timestampMs(since) };
}
