// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import {
  describeChanges,
  describeNextSteps,
  describeUnready,
  haveJoined,
  isRunning,
  type LabCluster,
  type LabMachine,
  renderTable,
} from "./status.ts";

const machine = (changes: Partial<LabMachine> = {}): LabMachine => ({
  id: "m1",
  hostname: "talos-a",
  isConnected: true,
  stage: "running",
  cluster: "lab",
  isFree: false,
  error: "",
  ...changes,
});

const cluster = (changes: Partial<LabCluster> = {}): LabCluster => ({
  id: "lab",
  phase: "running",
  isReady: true,
  healthy: 1,
  total: 1,
  ...changes,
});

Deno.test("isRunning() requires the named cluster to be running and ready", () => {
  const running = (changes: Partial<LabCluster>): boolean =>
    isRunning({ machines: [], clusters: [cluster(changes)] }, "lab");
  assert.equal(running({}), true);
  assert.equal(running({ isReady: false }), false);
  assert.equal(running({ phase: "scaling up" }), false);
  assert.equal(running({ id: "other" }), false);
});

Deno.test("haveJoined() counts connected machines whose state the server has read", () => {
  const status = { machines: [machine(), machine({ isConnected: false })], clusters: [] };
  assert.equal(haveJoined(status, 1), true);
  assert.equal(haveJoined(status, 2), false);
  const added = (isFree: boolean) => [machine({ cluster: "", stage: "maintenance", isFree })];
  assert.equal(haveJoined({ machines: added(false), clusters: [] }, 1), false);
  assert.equal(haveJoined({ machines: added(true), clusters: [] }, 1), true);
});

Deno.test("renderTable() aligns columns and counts the machines beyond the row limit", () => {
  assert.deepEqual(
    renderTable({
      machines: [
        machine(),
        machine({ id: "m2", hostname: "", stage: "", cluster: "", isConnected: false }),
      ],
      clusters: [cluster({ isReady: false, healthy: 0 })],
    }),
    [
      "MACHINE  CONNECTED  STAGE    CLUSTER  UUID",
      "talos-a  yes        running  lab      m1",
      "-        no         -        -        m2",
      "",
      'cluster "lab": running, not ready, 0 of 1 machines healthy',
    ],
  );
  const machines = Array.from({ length: 50 }, (_, index) => machine({ id: String(index) }));
  assert.equal(renderTable({ machines, clusters: [] }).at(-1), "and 35 more");
});

Deno.test("describeChanges() reports only changes", () => {
  const before = { machines: [machine({ isConnected: false, stage: "" })], clusters: [] };
  const after = { machines: [machine()], clusters: [cluster()] };
  assert.deepEqual(describeChanges(before, after), [
    "machine talos-a is connected",
    "machine talos-a is running",
    'cluster "lab": running, ready, 1 of 1 machines healthy',
  ]);
  assert.deepEqual(describeChanges(after, after), []);
  const unnamed = { machines: [machine({ hostname: "" })], clusters: [] };
  assert.deepEqual(describeChanges(before, unnamed), []);
  assert.deepEqual(describeChanges(unnamed, after), describeChanges(before, after));
  assert.deepEqual(
    describeChanges(after, { machines: [machine({ isConnected: false })], clusters: [] }),
    [
      "machine talos-a is disconnected",
      'cluster "lab" is gone',
    ],
  );
});

Deno.test("describeUnready() lists unready clusters and machines with their errors", () => {
  const status = {
    machines: [
      machine({ stage: "installing", error: "disk is full" }),
      machine({ id: "m2", cluster: "", isConnected: false }),
    ],
    clusters: [cluster({ phase: "scaling up", isReady: false, healthy: 0 })],
  };
  assert.deepEqual(describeUnready(status, 3), [
    'cluster "lab": scaling up, not ready, 0 of 1 machines healthy',
    "1 of 3 machines are connected",
    "machine talos-a is installing: disk is full",
  ]);
});

Deno.test("describeNextSteps() suggests commands that match the lab's options", () => {
  const steps = {
    done: 'cluster "lab" is running',
    cluster: "lab",
    machines: 3,
    ctl: "batuta ctl",
    endpoint: "http://127.0.0.1:9",
    isThrowAway: true,
    quickStartUrl: "http://127.0.0.1:9/quick-start",
  };
  const lines = describeNextSteps(steps);
  assert.ok(lines.includes("  batuta ctl machine list --endpoint http://127.0.0.1:9"));
  assert.ok(lines.some((line) => line.includes("cluster scale lab --workers 2")));
  assert.ok(lines.includes("Ctrl-C ends the lab and throws its state away."));
  assert.match(lines.at(-1) ?? "", /^Next, .* bad patch: http:\S+quick-start$/);
  const packed = describeNextSteps({ ...steps, endpoint: "" });
  assert.ok(packed.includes("  batuta ctl cluster scale lab --workers 2"));
  assert.ok(!packed.some((line) => line.includes("docs/examples")));
  const { cluster: _, ...without } = steps;
  assert.ok(
    describeNextSteps(without).some((line) => line.includes("cluster create demo")),
  );
});
