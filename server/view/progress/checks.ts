// SPDX-License-Identifier: AGPL-3.0-or-later

/** The results of the health gate and the probes of the machines in a rollout. @module */

import { create } from "@bufbuild/protobuf";
import { isOfHealthCheck, isUntested } from "../../../controllers/safety/probes/results.ts";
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
import {
  peekCheckStatus,
  peekClusterChecks,
} from "../../../controllers/safety/evidence/cluster_checks.ts";
import { keyOfCheck, listHealthChecks } from "../../../controllers/safety/evidence/check_syntax.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { HealthCheckStatus_Result as CheckResult } from "../../../proto/gen/batuta/disruption_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";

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
  if (isUntested(probe) && isOfHealthCheck(probe)) return { name, ...ignoredBecause(message) };
  if (isUntested(probe)) return { name, result: "untested", message };
  if (result === Result.PASSED) return { name, result: "passed", message: "" };
  if (result === Result.FAILED) return { name, result: "failed", message };
  return { name, result: phase === "verifying" ? "running" : "pending", message };
}

/** The health checks that cannot stop the change of a machine. */
function listIneffectiveChecks({ state, cluster: { metadata } }: ProgressFacts, id: string) {
  const checks = listHealthChecks(peekClusterChecks(state, metadata.id));
  if (checks.length === 0) return [];
  const set = state.peek(refOf(ClusterMachine, id))?.metadata.labels[LABEL_MACHINE_SET] ?? "";
  const { slots = [], changed = [] } = peekResource(state, MachineSetSlots, set)?.spec ?? {};
  const before = [...changed, ...slots].findLast(({ machine }) => machine === id)?.baseline
    ?.healthChecks;
  if (before === undefined) return [];
  const judged = [...before.passed, ...before.broken];
  return checks.flatMap((check) => {
    const [name, status] = [
      `health check ${check.name}`,
      peekCheckStatus(state, metadata.id, check),
    ];
    if (judged.includes(keyOfCheck(check))) {
      return status?.warning ? { name, result: "ineffective", message: status.warning } : [];
    }
    const cause = status?.result === CheckResult.PASSED ? "" : status?.message;
    return { name, ...ignoredBecause(cause) };
  });
}

function ignoredBecause(cause = "") {
  return {
    result: "ineffective",
    message: `it did not pass before the change, and is ignored${cause && `: ${cause}`}`,
  };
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
    ...listIneffectiveChecks(facts, id).map((each) => ({
      ...each,
      statement: `The ${each.name}`,
    })),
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
  const tested = machines.filter(({ isCanary, state, step, phase }) =>
    state === "failed" ? step > 0 : isCanary || phase === "applying" || phase === "verifying"
  );
  for (const machine of tested.slice(0, MAX_MACHINES)) {
    machine.checks = checksOf(facts, kind, machine);
  }
}
