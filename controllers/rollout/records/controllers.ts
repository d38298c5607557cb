// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the rollouts. One controller follows each machine's desired state, and another sums the
 * machines up for each change. Neither makes a call, or decides what a machine gets.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { lookup, many, outside, quiet } from "../../../lib/cosi/inputs.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { RolloutChange_Kind as Kind } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { findCause } from "./causes.ts";
import { MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";
import { rolloutHoldStatusController } from "./hold_status.ts";
import { planMachineRollouts } from "./machine_plan.ts";
import { RECORD_INPUTS } from "./record_facts.ts";
import { planRollouts } from "./rollout_plan.ts";
import type { HistoryPort } from "../../shared/change_port.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";

interface RecordPorts {
  readonly clock: Pick<Clock, "nowMs">;
  readonly history: HistoryPort;
}

export function recordControllers(ports: RecordPorts): Controller[] {
  return [
    machineRolloutStatusController(ports),
    rolloutController(ports),
    rolloutHoldStatusController(ports),
  ];
}

function machineRolloutStatusController({ clock }: RecordPorts): Controller {
  return defineController({
    name: "rollout.MachineRolloutStatusController",
    primary: ClusterMachine,
    inputs: { ...RECORD_INPUTS, nowMs: outside(() => Math.floor(clock.nowMs())) },
    output: MachineRolloutStatus,
    keepsPrimary: false,
    plan: planMachineRollouts,
  });
}

function rolloutController({ clock, history }: RecordPorts): Controller {
  return defineController({
    name: "rollout.RolloutController",
    primary: Cluster,
    inputs: {
      stored: quiet(many(Rollout, LABEL_CLUSTER)),
      statuses: many(MachineRolloutStatus, LABEL_CLUSTER),
      patches: lookup(ConfigPatch),
    },
    outputs: Rollout,
    primaryLabel: LABEL_CLUSTER,
    gather: async ({ metadata }, reader, { inputs: { stored, statuses } }) => {
      const nowMs = Math.floor(clock.nowMs());
      const { rollouts, added, retryAfterMs } = planRollouts(
        stored.map(({ spec }) => spec),
        statuses,
        nowMs,
      );
      const changes = added.length > 0 ? history.list() : [];
      for (const rollout of added) {
        const { kind, subject = "" } = rollout.change ?? {};
        const patch = kind === Kind.PATCH ? await reader.find(ConfigPatch, subject) : undefined;
        rollouts.push({
          ...rollout,
          cause: findCause(rollout, metadata.id, changes, patch?.metadata),
        });
      }
      return { rollouts, retryAfterMs };
    },
    plan: ({ metadata }, { rollouts, retryAfterMs }) => ({
      kind: "write",
      outputs: new Map(rollouts.map((spec) => [`${metadata.id}-${spec.id}`, { spec }])),
      ...retryAfterMs !== undefined && { retryAfterMs },
    }),
  });
}
