// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Receives the events and kernel logs of machines, and updates each MachineStatusSnapshot from
 * them.
 *
 * The sender is identified by its tunnel address only, never by the content of a message.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { createKeyedLock } from "../../lib/base/keyed_lock.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { type EventPort, failureOf, type MachineEvent, statusOf } from "../../link/logs/events.ts";
import type { KernelLogPort } from "../../link/logs/kmsg.ts";
import { MachineStatusSnapshotSpec_PowerStage as PowerStage } from "../../proto/gen/omni/specs_pb.ts";
import { MachineStatusEvent_MachineStage as Stage } from "../../proto/gen/talos/machine_pb.ts";
import { redactParameters } from "../../lib/base/redact.ts";
import {
  ANNOTATION_LAST_FAILURE,
  ANNOTATION_VOLUME_FAILURE,
  LABEL_MACHINE_ADDRESS,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine, MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import { knownTokens } from "../join/known_tokens.ts";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { isVolumeLine, nextVolumeFailure } from "./volume_failure.ts";

/** Stores machine events and kernel logs outside the state. */
export interface ReportStore {
  /** Whether an event is already stored, so that a redelivery can be ignored. */
  hasEvent(machine: string, id: string): Promise<boolean>;
  /** Stores an event; one that is stored already is not stored again. */
  putEvent(machine: string, id: string, typeUrl: string, value: Uint8Array): Promise<void>;
  /** Stores lines of a kernel log. */
  putLogLines(machine: string, lines: readonly string[], boot: string): Promise<void>;
}

/** The handlers of the event sink and the kernel log sink inside the tunnel. */
export interface MachineReports extends EventPort, KernelLogPort {}

/** Creates the handlers of both sinks. */
export function createMachineReports(state: StateCore, store: ReportStore): MachineReports {
  const machineOf = (address: string): string | undefined =>
    listResources(state, Machine, { [LABEL_MACHINE_ADDRESS]: address })[0]?.metadata.id;
  const lock = createKeyedLock();
  return {
    machineOf,
    secretsOf: (machine) => knownTokens(state, machine),
    append: async (machine, lines) => {
      const volumeLines = lines.filter(isVolumeLine);
      if (volumeLines.length > 0) {
        await lock(machine, () => putVolumeFailure(state, machine, volumeLines));
      }
      // A part of the WireGuard key is enough to tell a machine's boots apart.
      const boot = peekResource(state, Link, machine)?.spec.nodePublicKey.slice(0, 8) ?? "";
      await store.putLogLines(machine, lines, boot);
    },
    publish: async (remoteAddress, event) => {
      const machine = machineOf(remoteAddress);
      if (machine === undefined) {
        throw new CodedError(
          "permissionDenied",
          "Cannot publish the event: the sender's address belongs to no machine registered on this server (Talos event sink)",
        );
      }
      const isStorable = event.id !== "" && event.value.length > 0;
      if (isStorable && await store.hasEvent(machine, event.id)) return;
      // Store the event last, so that a redelivery after a failure is processed again.
      await lock(machine, () => putReport(state, machine, event));
      if (isStorable) await store.putEvent(machine, event.id, event.typeUrl, event.value);
    },
  };
}

/**
 * The length limit of a stored failure text, in characters. An installer may print its whole
 * output.
 */
const MAX_FAILURE_LENGTH = 1000;

async function putVolumeFailure(
  state: StateCore,
  id: string,
  lines: readonly string[],
): Promise<void> {
  // Talos repeats the line at every retry, so one that precedes the first event can be ignored.
  const stored = peekResource(state, MachineStatusSnapshot, id);
  if (stored === undefined) return;
  const { [ANNOTATION_VOLUME_FAILURE]: before = "", ...others } = stored.metadata.annotations;
  const failure = lines.reduce(nextVolumeFailure, before).slice(0, MAX_FAILURE_LENGTH);
  if (failure === before) return;
  const annotations = failure === "" ? others : { ...others, [ANNOTATION_VOLUME_FAILURE]: failure };
  await putResource(state, MachineStatusSnapshot, { id, spec: stored.spec, annotations });
}

/** Updates the machine's status snapshot from an event. Most events do not affect it. */
async function putReport(state: StateCore, machine: string, event: MachineEvent): Promise<void> {
  const reported = statusOf(event);
  const failure = failureOf(event);
  if (reported === undefined && failure === undefined) return;
  const stored = peekResource(state, MachineStatusSnapshot, machine);
  const { powerStage = PowerStage.NONE, bootId = "" } = stored?.spec ?? {};
  const machineStatus = reported ?? stored?.spec.machineStatus;
  const { [ANNOTATION_LAST_FAILURE]: before, [ANNOTATION_VOLUME_FAILURE]: volume, ...annotations } =
    stored?.metadata.annotations ?? {};
  const isBooting = machineStatus?.stage === Stage.BOOTING;
  const isNewAttempt = reported?.stage === Stage.INSTALLING &&
    stored?.spec.machineStatus?.stage !== Stage.INSTALLING;
  const isOver = reported?.stage === Stage.RUNNING || isNewAttempt;
  const last = failure === undefined ? isOver ? undefined : before : redactParameters(failure);
  await putResource(state, MachineStatusSnapshot, {
    id: machine,
    spec: { powerStage, bootId, ...(machineStatus === undefined ? {} : { machineStatus }) },
    annotations: {
      ...annotations,
      ...(isBooting && volume !== undefined ? { [ANNOTATION_VOLUME_FAILURE]: volume } : {}),
      ...(last === undefined
        ? {}
        : { [ANNOTATION_LAST_FAILURE]: last.slice(0, MAX_FAILURE_LENGTH) }),
    },
  });
}
