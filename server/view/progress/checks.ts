// SPDX-License-Identifier: AGPL-3.0-or-later

/** The results of the health gate and the probes of the machines in a rollout. @module */

import { create } from "@bufbuild/protobuf";
import { isUntested } from "../../../controllers/safety/probes/results.ts";
import {
  type Operation,
  type Operation_Check as Check,
  Operation_CheckSchema as CheckSchema,
  type Operation_Machine as MachineProgress,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { type Probe, Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
import {
  ConfigVerification,
  RebootVerification,
} from "../../../resources/config/config_verification.ts";
import { withHostNames } from "../../../resources/machine/host_names.ts";
import type { ProgressFacts } from "./operation.ts";
import { statementOf } from "./check_statements.ts";

/** A wave can have hundreds of machines. */
const MAX_MACHINES = 5;

/** The result of the health gate by the machine's phase. */
const GATE_RESULTS: Readonly<Record<string, string>> = {
  "queued": "pending",
  "applying": "pending",
  "verifying": "running",
  "done": "passed",
};

function checkOfProbe(probe: Probe, { phase }: MachineProgress) {
  const { kind, test, target, peer, healthCheck, result, message } = probe;
  const subject = healthCheck || target || peer;
  const name = [`probe ${kind}`, test !== kind && test, subject].filter(Boolean).join(" ");
  if (isUntested(probe)) return { name, result: "untested", message };
  if (result === Result.PASSED) return { name, result: "passed" };
  if (result === Result.FAILED) return { name, result: "failed", message };
  return { name, result: phase === "verifying" ? "running" : "pending", message };
}

function checksOf(facts: ProgressFacts, kind: string, machine: MachineProgress): Check[] {
  const { id, phase, text } = machine;
  const test = kind === "talos" || kind === "reboot"
    ? facts.view(RebootVerification).get(id)
    : facts.view(ConfigVerification).get(id);
  // After a rollback, the probes are about the earlier configuration.
  const probes = phase === "rolling-back" || phase === "rolled-back" ? [] : test?.spec.probes ?? [];
  const result = GATE_RESULTS[phase] ?? "failed";
  const named = (words = ""): string => withHostNames(words, (one) => facts.rows.get(one)?.name);
  return [
    {
      name: "health gate",
      statement: "The machine is healthy",
      result,
      message: result === "pending" ? "" : text,
    },
    ...probes.map((probe) => ({ ...checkOfProbe(probe, machine), statement: statementOf(probe) })),
  ].map(({ name, statement, result, message }) =>
    create(CheckSchema, {
      name: named(name),
      statement: named(statement),
      result,
      message: named(message),
    })
  );
}

/** Adds the checks of the canaries, and of the first machines that are being changed or have failed. */
export function addChecks(facts: ProgressFacts, { kind, machines }: Operation): void {
  if (!isRollout(kind)) return;
  // A machine that has failed at the first step has not got the change.
  const tested = machines.filter(({ isCanary, state, step }) =>
    state === "failed" ? step > 0 : isCanary || state === "active"
  );
  for (const machine of tested.slice(0, MAX_MACHINES)) {
    machine.checks = checksOf(facts, kind, machine);
  }
}
