// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Takes a machine out of service, and returns it. Both only store a request; the disruption
 * controller drains, shuts down and uncordons.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { draftOf, peekResource } from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import type { OutOfServiceRequest } from "../../../proto/gen/batuta/operations_pb.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { BOOT_TIMEOUT_MS } from "../../../resources/machine/machine_state.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { reasonProblem } from "../../../resources/maintenance/out_of_service.ts";
import { InfraMachineConfig } from "../../../resources/provider/infra_machine.ts";
import { advised, type Operation, refusal, writeFor } from "./operation.ts";
import { checkLaterShutdown, powerOn } from "./power.ts";
import { checkDrain, findRequest, putRequest } from "./requests.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_REPLACE } from "../../../resources/labels.ts";
import { ClusterSecretsRotationStatus } from "../../../resources/rotation/rotation.ts";

/** Requests a drain that carries a reason, and optionally a shutdown after it. */
export async function takeOutOfService(
  operation: Operation,
  { now, powerOff, reason: text }: OutOfServiceRequest,
): Promise<string[]> {
  const { state, id } = operation;
  const reason = text.trim().replace(/\s+/g, " ");
  const problem = reasonProblem(reason);
  if (problem !== undefined) {
    throw new CodedError("invalidArgument", refusal(operation, `the reason ${problem}`).message);
  }
  const drained = await checkDrain(operation, now, "Take out of service");
  const ofEtcd = powerOff ? await checkLaterShutdown(operation) : [];
  await putRequest(operation, DisruptionPurpose.DRAIN, { now, outOfService: { reason, powerOff } });
  const switchedOn = peekResource(state, InfraMachineConfig, id) === undefined
    ? "the server cannot power it on again"
    : "its provider powers it on again when it returns to service";
  return [
    drained,
    ...powerOff ? [`it is powered off after the drain, and ${switchedOn}`, ...ofEtcd] : [],
    "until it returns to service, it uses the disruption budget, and is neither reported as a " +
    "fault nor repaired",
    ...describeRunningOperations(operation),
  ];
}

/** The operations that have begun, and that the state out of service does not end. */
function describeRunningOperations(operation: Operation): string[] {
  const { state, id, cluster = "" } = operation;
  const { phase, annotations = {} } = peekResource(state, MachineSetNode, id)?.metadata ?? {};
  const effects: string[] = [];
  if (phase === "tearingDown" || ANNOTATION_REPLACE in annotations) {
    const command = advised(operation, "Cancel removal");
    effects.push(
      `its pending removal or replacement can still wipe it, unless you run ${command}`,
    );
  }
  if (peekResource(state, ClusterSecretsRotationStatus, cluster)?.spec.phase) {
    effects.push("while it is off, the running CA rotation waits, and upgrades are refused");
  }
  return effects;
}

/** Marks the request as returning, so that the machine's boot is no fault either. */
export async function returnToService(operation: Operation): Promise<string[]> {
  const { state, id } = operation;
  const stored = findRequest(operation);
  const mark = stored?.spec.outOfService;
  if (stored === undefined || mark === undefined) {
    const command = advised(operation, "Uncordon");
    throw refusal(operation, `it is not out of service; ${command} ends a drain or a cordon`);
  }
  const isConnected = peekResource(state, Machine, id)?.spec.connected === true;
  const provided = peekResource(state, InfraMachineConfig, id)?.spec;
  const ofPower = provided && (provided.powerOffRequestId !== "" || !isConnected)
    ? await powerOn(operation)
    : isConnected
    ? []
    : ["it is not connected: power it on manually, through its BMC or in its hypervisor"];
  if (!mark.isReturning) {
    const spec = { ...stored.spec, outOfService: { ...mark, isReturning: true } };
    await writeFor(operation, "update", draftOf(DisruptionRequest, stored.metadata, { spec }));
  }
  return [
    ...ofPower,
    "its drain ends as soon as it is ready",
    `if it is not ready within ${BOOT_TIMEOUT_MS / 60_000} minutes, it counts as a fault again`,
  ];
}
