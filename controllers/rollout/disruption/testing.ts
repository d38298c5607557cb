// SPDX-License-Identifier: AGPL-3.0-or-later

/** The disruption controllers, for tests of the operations that wait for them. @module */

import type { Controller } from "../../../lib/cosi/controller.ts";
import { clusterDisruptionsController } from "../scheduling/cluster_disruptions.ts";
import type { DrainPort } from "./drain.ts";
import { machineDisruptionController, type ProcedurePorts } from "./machine_disruption.ts";
import type { FinalCheck } from "./final_check.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { clear } from "../../safety/guards/guards.ts";
import { observerController } from "../observer/testing.ts";
import { clusterDrainStatusController } from "../drain/cluster_drain_status.ts";

/** Kubernetes calls for a cluster without nodes. */
export const NOTHING_TO_DRAIN: DrainPort = {
  setUnschedulable: () => Promise.resolve(),
  listNodes: () => Promise.resolve([]),
  listLeavingPods: () => Promise.resolve([]),
  listPods: () => Promise.resolve([]),
  list: () => Promise.resolve([]),
  evict: () => Promise.resolve({ kind: "evicted" }),
};

/** The controllers of the budget and the drain, and the observer. Without `teardown`, no request is ever deleted. */
export function disruptionControllers(
  { kubernetes, teardown = { tearDown: () => Promise.resolve() }, ...others }:
    & Pick<ProcedurePorts, "talos" | "clock">
    & Partial<Pick<ProcedurePorts, "teardown" | "requests" | "shutDown">>
    & {
      readonly kubernetes: Omit<ProcedurePorts["kubernetes"], keyof DrainPort> & Partial<DrainPort>;
    },
): Controller[] {
  const shutDown = () => Promise.reject(new TypeError("No shutdown was requested"));
  const ports = {
    shutDown,
    requests: { update: () => Promise.reject(new TypeError("No machine is out of service")) },
    ...others,
    teardown,
    kubernetes: { ...NOTHING_TO_DRAIN, find: () => Promise.resolve(undefined), ...kubernetes },
  };
  return [
    clusterDisruptionsController(ports),
    machineDisruptionController(ports),
    clusterDrainStatusController(ports),
    observerController(ports),
  ];
}

/** A final check in which only this refusal, or the quorum of a removal, holds the call. */
export function fakeFinalCheck(refusal?: Reason): FinalCheck {
  return {
    refusal,
    clear: (target, _signal, quorum) =>
      Promise.try(() =>
        clear(target, { operation: "release" }, { identity: undefined, quorum: refusal ?? quorum })
      ),
  };
}
