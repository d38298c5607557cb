// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { MachineState as State, ObstacleSchema } from "../../../proto/gen/batuta/view_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { isFault } from "../explain/problems.ts";
import type { Row } from "../fleet/row.ts";
import { assignFaults, findProblems, withRebootGrace } from "./faults.ts";
import { listOperations } from "./operations.ts";
import { at, factsOf, machineLines, machineOf } from "./testing.ts";

const REBOOTING = { state: State.CHANGING, stage: "disconnected" } as const;

/** Checks a cluster that adds `w1`, with blockers as `[code, machine, age in seconds]`. */
function check(
  obstacles: readonly (readonly [string, string, number])[],
  conditions: Readonly<Record<string, Partial<Row>>> = {},
  cluster: Partial<Metadata> = {},
) {
  const machines = [
    ...["cp1", "old"].flatMap((id) => machineOf(id, "ready")),
    ...machineOf("w1", Stage.REBOOTING, {}, { created: at(9_000) }),
  ];
  const facts = factsOf(machines, cluster, conditions);
  const all = obstacles.map(([code, machine, age]) => {
    const severity = findReason(code)?.severity;
    ok(severity, code);
    const refs = [{ id: machine || "prod" }];
    return create(ObstacleSchema, {
      code,
      severity,
      machine,
      refs,
      isFault: isFault({ code, severity }, age * 1000),
    });
  });
  const operations = listOperations(facts);
  const others = assignFaults(
    facts,
    operations,
    findProblems(all, facts.rows, operations),
    facts.rows,
  );
  const [operation] = operations;
  ok(operation);
  return {
    operation,
    faults: operation.steps.flatMap(({ label, faults }) =>
      faults.map(({ code, reason }) => `${label}: ${code || reason}`)
    ),
    others: others.map(({ code }) => code),
  };
}

Deno.test("normal waits, short blockers and planned reboots are no faults", () => {
  const { faults, others } = check([
    ["WaitingForBootstrap", "", 600],
    ["TargetUnreachable", "w1", 600],
    ["DrainBlockedByPDB", "w1", 59],
    ["RemovalBlocked", "w1", 600],
    ["EtcdQuorumAtRisk", "", 600],
    ["EtcdRestoreWaitingForMachines", "", 600],
    ["EtcdBackupFailed", "", 600],
  ], { w1: REBOOTING, cp1: REBOOTING });
  deepStrictEqual([faults, others], [[], []]);
});

Deno.test("a machine that has reconnected has no fault, although the explanation is older", () => {
  for (const id of ["w1", ""]) {
    const w1 = { state: State.CHANGING } as const;
    const { faults, others } = check([["MachineDisconnected", id, 0]], { w1 });
    deepStrictEqual([faults, others], [[], []]);
  }
});

Deno.test("a fault is shown once, on the step of its machine", () => {
  const { operation, faults } = check([["InvalidConfig", "w1", 0], ["InvalidConfig", "", 0]], {
    w1: { state: State.NEEDS_YOU },
  });
  deepStrictEqual(faults, ["Booting: InvalidConfig"]);
  deepStrictEqual(machineLines(operation), ["host-w1 failed Booting"]);
});

Deno.test("a pause, a lasting blocker and a lost control plane stop the current step", () => {
  deepStrictEqual(
    check(
      [["ClusterPaused", "", 0], ["DrainBlockedByPDB", "w1", 60], ["EtcdQuorumAtRisk", "", 60]],
      {
        cp1: { state: State.OFFLINE },
      },
    ).faults,
    ["Booting: ClusterPaused", "Booting: DrainBlockedByPDB", "Booting: EtcdQuorumAtRisk"],
  );
});

Deno.test("a problem of a machine outside the operation is not put on a step", () => {
  const { faults, others } = check([["MachineDisconnected", "old", 0]], {
    old: { state: State.OFFLINE, stage: "disconnected" },
  });
  deepStrictEqual([faults, others], [[], ["MachineDisconnected"]]);
});

Deno.test("a machine that has timed out has a reason and a remedy without an explanation", () => {
  const { operation, faults } = check([], {
    w1: { state: State.NEEDS_YOU, reason: "<machine> hangs" },
  });
  deepStrictEqual(faults, ["Booting: host-w1 hangs"]);
  strictEqual(
    operation.steps[1]?.faults[0]?.nextStep,
    "Fix the component that the message names; its log has the error.",
  );
});

Deno.test("a failed upgrade does not stop a deletion, but a timed-out drain does", () => {
  const { faults } = check(
    [["TalosUpgradeFailed", "old", 0], ["DrainTimedOut", "w1", 0]],
    { old: { state: State.NEEDS_YOU } },
    { phase: "tearingDown" },
  );
  deepStrictEqual(faults, ["Preparing: DrainTimedOut"]);
});

Deno.test("an upgrade's failure is a fault only while a machine has failed", () => {
  const failure = create(ObstacleSchema, { code: "TalosUpgradeFailed", refs: [{ id: "w1" }] });
  const counts = (["failed", "waiting"] as const).map((state) => {
    const { operation } = check([]);
    const machines = operation.machines.map((machine) => ({ ...machine, state }));
    const upgrade = { ...operation, kind: "talos", machines } as const;
    const others = assignFaults(factsOf([]), [upgrade], [failure], new Map());
    return [upgrade.steps.flatMap(({ faults }) => faults).length, others.length];
  });
  deepStrictEqual(counts, [[1, 0], [0, 0]]);
});

Deno.test("a disconnected machine counts as rebooting for a minute", () => {
  const facts = factsOf(machineOf("w1", Stage.BOOTING), {}, { w1: { state: State.OFFLINE } });
  deepStrictEqual(
    [1_059_000, 1_060_000].map((nowMs) => withRebootGrace(facts, nowMs).get("w1")?.state),
    [State.CHANGING, State.OFFLINE],
  );
});
