// SPDX-License-Identifier: AGPL-3.0-or-later

/** The progress of the reboots that users have requested. @module */

import { fromBinary } from "@bufbuild/protobuf";
import { machineLockOf } from "../../../controllers/safety/guards/slot_state.ts";
import { instantMs, writtenMs } from "../../../lib/cosi/resource.ts";
import { listResources } from "../../../lib/cosi/typed.ts";
import {
  DisruptionPurpose as Purpose,
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import type { PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isReady } from "../../../resources/machine/machine_state.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { describeChange } from "./changes.ts";
import {
  DONE,
  machineAt,
  type OperationDraft,
  type Position,
  type ProgressFacts,
  stepsOf,
  summarize,
} from "./operation.ts";

const [DRAINING, REBOOTING, VERIFYING] = [0, 1, 2];
const STEPS = stepsOf("Draining", "Rebooting", "Health check", "Ready");

/** Reboots that are requested less than this far apart belong to one operation. */
const REQUEST_GAP_MS = 5_000;

/** By UUID, when the reboot of each machine that is not back was requested. */
export function listOpenReboots(
  { state, view }: Pick<ProgressFacts, "state" | "view">,
): Map<string, number> {
  const requested = listResources(state, DisruptionRequest).filter(({ metadata, spec }) =>
    spec.purpose === Purpose.REBOOT && metadata.phase === "running" &&
    view(ClusterMachineStatus).has(metadata.id)
  );
  // The server deletes the request before it uncordons the node.
  const returning = view(MachineDisruption).values().filter(({ spec }) => spec.reboot);
  return new Map(
    [...returning, ...requested].map(({ metadata }) => [metadata.id, instantMs(metadata.created)]),
  );
}

function positionOf(facts: ProgressFacts, id: string, spec?: MachineDisruptionSpec): Position {
  const { step = Step.QUEUED, reason: text = "", reasonCode, reboot, since, purpose } = spec ?? {};
  if (reboot?.sent === undefined) {
    if (step !== Step.QUEUED && (purpose === Purpose.REBOOT || reboot !== undefined)) {
      const at = step === Step.READY ? REBOOTING : DRAINING;
      return { state: "active", step: at, text, sinceMs: instantMs(since) };
    }
    const lock = machineLockOf(facts.view(MachineSetNode).get(id)?.metadata);
    return { state: "waiting", step: DRAINING, text: lock ? "locked" : text };
  }
  const sinceMs = instantMs(reboot.sent);
  const member = facts.view(ClusterMachineStatus).get(id);
  const isBack = step === Step.UNCORDON ||
    member !== undefined && isReady(member) && writtenMs(member.metadata) > sinceMs;
  const at = { step: isBack ? VERIFYING : REBOOTING, text, sinceMs };
  return reasonCode === DisruptionReason.RebootStalled.code
    ? { ...at, state: "failed" }
    : { ...at, state: "active", phase: isBack ? "verifying" : "applying" };
}

/** The requests that were made with or after the first open one. Only the history has the finished ones. */
function listRequests({ history, view }: ProgressFacts, firstMs: number): PastChange[] {
  const latest = new Map<string, PastChange>();
  let fromMs = firstMs;
  for (const change of history.recent()) {
    if (change.timeMs < fromMs - REQUEST_GAP_MS) break;
    if (change.type !== DisruptionRequest.type || latest.has(change.id)) continue;
    if (!view(ClusterMachineStatus).has(change.id)) continue;
    latest.set(change.id, change);
    fromMs = Math.min(fromMs, change.timeMs);
  }
  return [...latest.values()].filter(({ after }) =>
    after && fromBinary(DisruptionRequest.schema, after.protoSpec).purpose === Purpose.REBOOT
  );
}

/** A rolling reboot, or the reboot of one machine. */
export function rebootOperation(facts: ProgressFacts): OperationDraft | undefined {
  const open = listOpenReboots(facts);
  if (open.size === 0) return undefined;
  const firstMs = open.values().reduce((a, b) => Math.min(a, b));
  const requests = listRequests(facts, firstMs);
  const ids = new Set([...requests.map(({ id }) => id), ...open.keys()]);
  const machines = [...ids].flatMap((id) => {
    const member = facts.view(ClusterMachineStatus).get(id);
    if (member === undefined) return [];
    const position = open.has(id)
      ? positionOf(facts, id, facts.view(MachineDisruption).get(id)?.spec)
      : { ...DONE, sinceMs: writtenMs(member.metadata) };
    return machineAt(facts, member, position);
  });
  const [only] = machines.length === 1 ? machines : [];
  return {
    kind: "reboot",
    title: `Rebooting ${only?.name ?? "machines"}`,
    summary: summarize(machines, "rebooted"),
    steps: STEPS,
    machines,
    changes: describeChange(facts, requests[0]),
    startedMs: Math.min(firstMs, requests.at(-1)?.timeMs ?? Infinity),
  };
}
