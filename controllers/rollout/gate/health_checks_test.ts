// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import type { OutcomeBaseline } from "../../../proto/gen/batuta/rollout_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { createWorld } from "../disruption/testing_world.ts";
import { findLastingFault, trackFaults } from "../../safety/evidence/lasting_faults.ts";
import { fakeComponents } from "../../safety/evidence/testing.ts";
import { SUSPECT_MS } from "../../safety/timers.ts";
import { type HealthPorts, observe } from "./gate.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import {
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import { createBaselineReader, createStabilityCheck } from "./preflight.ts";

const CONDITION = "[{name: app, apiVersion: v1, resource: pods, condition: object.isUp}]";
const QUERY =
  '[{name: app, service: "m/prometheus:9090", query: "rate(errors[2m])", condition: value < 1}]';
const { signal } = new AbortController();

/** The worker `w` in a cluster whose checks all follow `app.state`. */
function start(checks: string | undefined) {
  const world = createWorld();
  const setChecks = (text?: string) =>
    world.put(Cluster, "c", {}, { [SETTINGS.healthChecks.key]: text });
  setChecks(checks);
  const app = {
    state: "up" as "up" | "down" | "silent",
    calls: 0,
    scrapedMs: NaN,
    status: {} as Tree,
  };
  const answer = <T>(value: T): Promise<T> => {
    app.calls++;
    return app.state === "silent"
      ? Promise.reject(new CodedError("unavailable", "No answer"))
      : Promise.resolve(value);
  };
  const outcomes = { diagnostics: [], controllers: [], nodeSettings: [], staleAddresses: [] };
  const ports: HealthPorts = {
    ...world.ports,
    talos: {
      ...world.ports.talos,
      readComponents: () => Promise.resolve({ ...fakeComponents(false), outcomes }),
    },
    kubernetes: {
      ...world.ports.kubernetes,
      list: (_target, path) =>
        path === "/api/v1/pods"
          ? answer([{ isUp: app.state === "up", status: app.status }])
          : Promise.resolve([]),
      getFromService: (_target, { path }) => {
        const age = {
          metric: { "batuta_index": "0" },
          value: [0, `${(world.nowMs - app.scrapedMs) / 1_000}`],
        };
        const data = decodeURIComponent(path).includes("time()")
          ? { resultType: "vector", result: [age] }
          : { resultType: "scalar", result: [0, app.state === "up" ? "0" : "7"] };
        const text = JSON.stringify({ status: "success", data });
        return answer({ status: 200, text, isFromApiServer: false });
      },
    },
  };
  const gate = createStabilityCheck(ports);
  const wait = (seconds: number) => world.nowMs += seconds * 1_000;
  const configure = (id = "w") =>
    world.put(ClusterMachineConfigStatus, id, { lastChange: { time: timestampFromMs(wait(1)) } });
  /** Takes the baseline, and applies a change after which the application has this state. */
  const change = async (state: typeof app.state, id = "w"): Promise<OutcomeBaseline> => {
    wait(5);
    const { outcomes } = await createBaselineReader(ports)(id, world.reader, signal);
    ok(outcomes);
    configure(id);
    app.state = state;
    return outcomes;
  };
  const observeAfter = async (seconds: number, baseline: OutcomeBaseline, id = "w") => {
    wait(seconds);
    return (await observe(id, { ports, reader: world.reader, signal }, { baseline })).observation;
  };
  const judge = async (...request: Parameters<typeof observeAfter>): Promise<string> => {
    const { findings: [finding], awaited } = await observeAfter(...request);
    if (finding?.isUncertain) return "uncertain";
    if (finding) return `${finding.isInconclusive ? "held" : "failed"}: ${finding.message}`;
    return awaited === undefined ? "passed" : `awaited: ${awaited}`;
  };
  const drain = (machine: string, purpose = DisruptionPurpose.CONFIG) =>
    world.put(ClusterDisruptions, "c", {
      grants: [{ machine, purpose, since: timestampFromMs(world.nowMs) }],
    });
  const uncordon = (lastMachine: string) =>
    world.put(ClusterDisruptions, "c", {
      grants: [],
      lastMachine,
      lastMachineUntil: timestampFromMs(world.nowMs + SUSPECT_MS),
    });
  return { world, app, gate, setChecks, configure, change, observeAfter, judge, drain, uncordon };
}

Deno.test("a check that passed before and keeps failing is a lasting fault", async () => {
  const { world, gate, change, observeAfter } = start(CONDITION);
  const baseline = await change("down");
  let faults = trackFaults(new Map(), [], {}, 0);
  for (let count = 0; count < 12; count++) {
    faults = trackFaults(faults, (await observeAfter(3, baseline)).findings, {}, world.nowMs);
    ok(!(await gate("w", { call: "1", baseline }, world.reader, signal)).verdict.isPassed);
  }
  match(findLastingFault(faults, false)?.message ?? "", /^health check "app" fails: the condition/);
});

Deno.test("no answer holds a change until the check answers or is removed", async () => {
  const { app, setChecks, change, judge } = start(CONDITION);
  const baseline = await change("silent");
  match(await judge(1, baseline), /^held: .* no answer.*cluster set c --health-checks/);
  app.state = "up";
  strictEqual(await judge(3, baseline), "passed");
  app.state = "silent";
  setChecks(undefined);
  strictEqual(await judge(3, baseline), "passed");
});

Deno.test("a check that failed or had no answer before a change neither holds nor fails it", async () => {
  const { app, change, judge } = start(CONDITION);
  for (const before of ["down", "silent"] as const) {
    for (const after of ["down", "silent"] as const) {
      app.state = before;
      strictEqual(await judge(3, await change(after)), "passed", `${before}, then ${after}`);
    }
  }
});

Deno.test("a query neither passes nor fails on samples from before the change", async () => {
  for (const [state, verdict] of [["up", /^passed$/], ["down", /^failed: /]] as const) {
    const { world, app, change, judge } = start(QUERY);
    app.scrapedMs = world.nowMs;
    const baseline = await change(state);
    match(await judge(200, baseline), /^awaited: .* samples from after the change/);
    app.scrapedMs = world.nowMs;
    match(await judge(3, baseline), verdict);
  }
});

Deno.test("a query without a range or a series waits for a whole scrape interval", async () => {
  const { change, judge } = start(QUERY.replace("rate(errors[2m])", "errors or vector(0)"));
  const baseline = await change("up");
  match(await judge(60, baseline), /^awaited: /);
  strictEqual(await judge(11, baseline), "passed");
});

Deno.test("a check that another change has broken lets a fix pass, and then holds the rollout", async () => {
  const { world, change, judge } = start(CONDITION);
  const first = { machine: "x", baseline: await change("down", "x") };
  world.put(MachineSet, "s", {});
  world.put(MachineSetSlots, "s", { slots: [first] });
  const baseline = await change("down");
  world.put(MachineSetSlots, "s", { slots: [first, { machine: "w", baseline }] });
  strictEqual(await judge(3, baseline), "passed");
  world.put(MachineSetSlots, "s", { slots: [] });
  match(await judge(3, baseline), /^held: /);
});

Deno.test("a check is judged after the uncordon and a time to recover", async () => {
  const { world, gate, change, judge, drain, uncordon } = start(CONDITION);
  const baseline = await change("down");
  drain("w");
  match(await judge(600, baseline), /^awaited: .* while the machine is drained/);
  const check = () => gate("w", { call: "1", baseline }, world.reader, signal);
  await check();
  world.nowMs += 60_000;
  const { isPassed, awaited } = (await check()).verdict;
  ok(isPassed && awaited, "the gate does not keep the node cordoned for the check");
  uncordon("w");
  match(await judge(50, baseline), /^awaited: .* may still recover/);
  match(await judge(15, baseline), /^failed: /);
});

Deno.test("storage has half an hour after the reboot of any machine, and a requested drain has no time", async () => {
  const { app, change, judge, drain, uncordon } = start(CONDITION);
  const baseline = await change("down");
  uncordon("x");
  match(await judge(29 * 60, baseline), /^awaited: /);
  match(await judge(61, baseline), /^failed: /);
  app.state = "up";
  drain("x", DisruptionPurpose.DRAIN);
  match(await judge(1, await change("down")), /^failed: /);
});

Deno.test("a query passes only when its range follows the change, and fails at once", async () => {
  const { app, configure, change, judge } = start(QUERY);
  const baseline = await change("up");
  match(await judge(110, baseline), /^awaited: .* samples from after the change/);
  strictEqual(await judge(11, baseline), "passed");
  const bad = await change("down");
  match(await judge(1, bad), /^failed: .* the value 7$/);
  // The range still has the errors from before the rollback.
  configure();
  match(await judge(60, bad), /^awaited: .* edit the check/);
  strictEqual(app.state, "down");
  match(await judge(61, bad), /^failed: /);
});

Deno.test("a status from before the change neither passes nor fails", async () => {
  const { world, app, change, judge } = start(
    '[{name: app, apiVersion: v1, resource: pods, condition: "timestamp(object.status.at) >= since"}]',
  );
  app.status = { at: new Date(world.nowMs).toISOString() };
  const baseline = await change("up");
  match(await judge(60, baseline), /^awaited: .* a status from after the change.* edit the check/);
  app.status = { at: new Date(world.nowMs).toISOString() };
  strictEqual(await judge(1, baseline), "passed");
});

Deno.test("machines share a run, but none from before their change", async () => {
  const { world, app, change, judge } = start(CONDITION);
  const baseline = await change("up");
  app.calls = 0;
  await Promise.all([judge(0, baseline), judge(0, baseline, "x"), judge(0, baseline)]);
  strictEqual(app.calls, 1);
  world.nowMs += 10;
  world.put(ClusterMachineConfigStatus, "x", {
    lastChange: { time: timestampFromMs(world.nowMs) },
  });
  app.state = "down";
  match(await judge(0, baseline, "x"), /^failed: /);
});

Deno.test("a cluster without checks makes no call and stores nothing", async () => {
  const { app, change, judge } = start(undefined);
  const baseline = await change("down");
  deepStrictEqual([await judge(1, baseline), baseline.healthChecks, app.calls], [
    "passed",
    undefined,
    0,
  ]);
});

Deno.test("a failed check is certain in the gate only if nothing else has changed", async () => {
  type Cluster = ReturnType<typeof start>;
  const receive = ({ world }: Cluster, machine: string, subject: string) =>
    world.put(MachineRolloutStatus, machine, {
      rollouts: [{
        change: { kind: Kind.PATCH, subject },
        phase: Phase.PASSED,
        received: timestampFromMs(world.nowMs),
      }],
    });
  const silent = { ready: true, silentSince: timestampFromMs(1) };
  const events: Readonly<Record<string, readonly [(cluster: Cluster) => unknown, string]>> = {
    "nothing": [() => {}, "failed"],
    "the same patch elsewhere": [(cluster) => receive(cluster, "x", "own"), "failed"],
    "another patch elsewhere": [(cluster) => receive(cluster, "x", "other"), "uncertain"],
    "a silent machine": [({ world }) => world.put(ClusterMachineStatus, "x", silent), "uncertain"],
    "a reboot": [({ world }) => world.put(Link, "x", { nodePublicKey: "next" }), "uncertain"],
    "a new machine": [({ world }) => world.put(ClusterMachineStatus, "new", {}), "uncertain"],
    "a requested drain": [({ drain }) => drain("x", DisruptionPurpose.DRAIN), "uncertain"],
  };
  for (const [name, [happen, inGate]] of Object.entries(events)) {
    const cluster = start(CONDITION);
    const { world, change, judge } = cluster;
    world.put(ClusterMachineStatus, "x", { ready: true });
    world.put(ClusterMachineStatus, "off", { outOfService: {}, silentSince: timestampFromMs(1) });
    const baseline = await change("down");
    receive(cluster, "w", "own");
    happen(cluster);
    world.put(MachineSetSlots, "s", { slots: [{ machine: "w", baseline }] });
    match(await judge(3, baseline), new RegExp(`^${inGate}`), name);
    world.put(MachineSetSlots, "s", { slots: [] });
    match(await judge(3, baseline), /^failed: /, name);
  }
});

Deno.test("a machine that failed before the baseline makes a failed check uncertain", async () => {
  const { world, change, judge } = start(CONDITION);
  world.put(ClusterMachineStatus, "x", { ready: false });
  const baseline = await change("down");
  world.put(MachineSetSlots, "s", { slots: [{ machine: "w", baseline }] });
  strictEqual(await judge(3, baseline), "uncertain");
  // That machine may need the slot for its fix.
  const fix = { change: { kind: Kind.PATCH, subject: "fix" }, phase: Phase.QUEUED };
  world.put(MachineRolloutStatus, "x", { rollouts: [fix] });
  strictEqual(await judge(3, baseline), "passed");
});

Deno.test("an uncertain failure leaves the gate only for a machine that waits for the same change", async () => {
  const { world, change, judge } = start(CONDITION);
  const baseline = await change("down");
  const record = (subject: string, phase: Phase) => ({
    change: { kind: Kind.PATCH, subject },
    phase,
  });
  world.put(ClusterMachineStatus, "x", { ready: true });
  world.put(MachineSetSlots, "s", { slots: [{ machine: "w", baseline }] });
  world.put(MachineRolloutStatus, "w", {
    rollouts: [record("earlier", Phase.PASSED), record("own", Phase.VERIFYING)],
  });
  for (const [subject, expected] of [["earlier", "uncertain"], ["own", "passed"]] as const) {
    world.put(MachineRolloutStatus, "x", { rollouts: [record(subject, Phase.QUEUED)] });
    strictEqual(await judge(3, baseline), expected, subject);
  }
});
