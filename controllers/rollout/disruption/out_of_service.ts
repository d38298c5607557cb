// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans the shutdown of a machine that is out of service, its cordon, and the end of its request. @module */

import { instantMs, type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import {
  DisruptionPurpose as Purpose,
  type MachineDisruptionSpec,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { BOOT_TIMEOUT_MS } from "../../../resources/machine/machine_state.ts";
import { outOfServiceOf } from "../../../resources/maintenance/out_of_service.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { AWAY_MS } from "../../safety/timers.ts";
import {
  CALL_RETRY_MS,
  type Changes,
  type Move,
  type ProcedureFacts,
  type Situation,
} from "./procedure_facts.ts";
import { findRequest, isDataWipeDue } from "../../safety/guards/pending_operations.ts";

/**
 * Shuts the machine down after its drain. Only the boot of the request is shut down, so a machine
 * that somebody has powered on again stays on.
 */
export function planShutdown({ id, record, request, boot, slots, evidence }: Situation): Move {
  const mark = outOfServiceOf(request);
  if (request === undefined || !mark?.powerOff || mark.isReturning) return {};
  const { ticket } = request.spec;
  if (record.shutdown?.ticket === ticket || request.spec.boot !== boot) return {};
  if (!record.isDrained || !record.tickets.includes(ticket)) return {};
  const { ShutdownPending } = DisruptionReason;
  // The health gate would blame the change for the shutdown.
  if (record.purpose !== Purpose.DRAIN || slots?.spec.slots.some(({ machine }) => machine === id)) {
    return { waiting: ShutdownPending("a change of the machine finishes first") };
  }
  if (evidence?.live === undefined) {
    return { waiting: ShutdownPending("the machine is unreachable") };
  }
  return {
    call: "shutdown",
    waiting: record.blocker
      ? storedReason(record.blockerCode, record.blocker)
      : ShutdownPending("requesting a shutdown"),
    retryAfterMs: CALL_RETRY_MS,
  };
}

/** Remembers the cordon of a requested drain. One that was lost under an earlier release stays lost. */
export function observeCordon(stored: MachineDisruptionSpec, facts: ProcedureFacts): Changes {
  if (facts.requestedCordon === undefined) {
    return stored.hasSeenCordon ? { hasSeenCordon: false } : {};
  }
  const isSeen = facts.requestedCordon === "kept" && facts.hasNode && stored.isDrained;
  return isSeen ? { hasSeenCordon: true } : {};
}

/**
 * The deletion of a cluster ends all its operations, but returns no machine to service. So the server
 * gives up the cordon of a machine that is out of service, and does not lift it.
 */
export function abandonCordon({ cluster, request }: ProcedureFacts): Changes {
  const isClusterDeleted = cluster?.metadata.phase !== "running";
  const staysOutOfService = outOfServiceOf(request)?.isReturning === false;
  return isClusterDeleted && staysOutOfService ? { cordoned: false } : {};
}

/** Whether a requested drain must be repeated. After a plain drain, a user may lift the cordon. */
export function hasLostCordon(situation: Situation): boolean {
  const { record, request, requestedCordon, etcdRestoredMs = -Infinity } = situation;
  if (record.purpose !== Purpose.DRAIN || requestedCordon !== "lifted") return false;
  const mark = outOfServiceOf(request);
  if (!record.hasSeenCordon) return hasEndedUncordoned(situation) && !mark?.isReturning;
  return mark === undefined ? etcdRestoredMs > instantMs(record.since) : !mark.isReturning;
}

/** Whether the cordon was lifted during the drain. An earlier release has not recorded seeing one. */
function hasEndedUncordoned({ record, listening }: Situation): boolean {
  const hasEndedInThisProcess = instantMs(record.since) >= (listening?.startMs ?? Infinity);
  return hasEndedInThisProcess && !record.hadNoNode && !record.isUncordonedEarly;
}

/** Whether a drained machine is off. Pods that an etcd restore has brought back cannot terminate. */
export function isOffAfterDrain({ record, request, isConnected }: Situation): boolean {
  const wasDrained = record.purpose === Purpose.DRAIN && record.hasSeenCordon === true;
  return wasDrained && !isConnected && outOfServiceOf(request) !== undefined;
}

/** Ends an obsolete request. The state out of service and a wipe of data disks end separately. */
export function planRequestEnd(
  machine: Resource<typeof ClusterMachine>,
  facts: ProcedureFacts,
): Move | undefined {
  if (facts.request?.metadata.phase !== "running") return undefined;
  const spec = findRequest(machine, facts)?.spec;
  if (spec === undefined) return { call: "deleteRequest" };
  if (spec.outOfService === undefined) return undefined;
  const namesDisks = spec.dataDisks.length > 0;
  if (namesDisks && !isDataWipeDue(facts)) {
    return { call: "updateRequest", request: { ...spec, dataDisks: [] } };
  }
  if (!hasReturned(facts)) return undefined;
  const request = { ...spec, purpose: Purpose.REMOVAL, outOfService: undefined };
  return namesDisks ? { call: "updateRequest", request } : { call: "deleteRequest" };
}

/** Whether a machine that a user has returned to service is ready, or has had its time to boot. */
function hasReturned({ request, current, boot, evidence, nowMs }: ProcedureFacts): boolean {
  if (request === undefined || !outOfServiceOf(request)?.isReturning) return false;
  if (nowMs - writtenMs(request.metadata) >= BOOT_TIMEOUT_MS) return true;
  const { shutdown } = current?.spec ?? {};
  // A machine still reports that it is ready just after it has accepted the shutdown.
  const isGoingDown = shutdown?.ticket === request.spec.ticket && request.spec.boot === boot &&
    nowMs - instantMs(shutdown.time) < AWAY_MS;
  const live = evidence?.live;
  return !isGoingDown && live?.stage === Stage.MACHINE_STAGE_RUNNING && live.status?.ready === true;
}
