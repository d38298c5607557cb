// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { toBinary } from "@bufbuild/protobuf";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { caseCount, SEED } from "../../../lib/base/testing_seed.ts";
import { asTree } from "../../../adapters/kubernetes/objects.ts";
import {
  KubernetesEventSchema,
  PodDetailsSchema,
  PodSummarySchema,
} from "../../../proto/gen/batuta/workloads_pb.ts";
import { linesOf, MAX_LINE, MAX_LOG_BYTES } from "./log_lines.ts";
import { detailsOfPod, eventOf, podsOfTable } from "./objects.ts";

const POD = {
  metadata: { annotations: { "kubectl.kubernetes.io/default-container": "app" } },
  spec: { initContainers: [{ name: "migrate" }], containers: [{ name: "proxy" }, { name: "app" }] },
  status: {
    phase: "Pending",
    initContainerStatuses: [{
      name: "migrate",
      restartCount: 2,
      state: { waiting: { reason: "CrashLoopBackOff", message: "back-off 20s" } },
      lastState: { terminated: { reason: "OOMKilled", exitCode: 137 } },
    }],
  },
};

const EVENT = {
  involvedObject: { kind: "Pod", name: "web" },
  reportingComponent: "kubelet",
  reportingInstance: "worker-1",
  eventTime: "1970-01-01T00:00:01.000000Z",
  lastTimestamp: null,
  series: { count: 7, lastObservedTime: "1970-01-01T00:00:02.500000Z" },
};

const TABLE = {
  columnDefinitions: ["Ready", "Status", "Restarts", "Node"].map((name) => ({ name })),
  rows: [
    { cells: ["1/2", "Running", "3 (2m ago)", "<none>"] },
    { cells: ["0/1", "Completed", 0, "worker-1"] },
  ],
};

Deno.test("detailsOfPod() opens the log of a failing container, or else the default one", () => {
  const { containers: [first], logContainer } = detailsOfPod(POD);
  deepStrictEqual(
    [first?.kind, first?.state, first?.lastTermination, logContainer],
    ["init", "CrashLoopBackOff", "OOMKilled (exit code 137)", "migrate"],
  );
  strictEqual(detailsOfPod({ ...POD, status: {} }).logContainer, "app");
});

Deno.test("eventOf() and podsOfTable() read series and the cells of kubectl", () => {
  const { node, count, lastSeenMs } = eventOf(EVENT);
  deepStrictEqual([node, count, lastSeenMs], ["worker-1", 7, 2_500]);
  deepStrictEqual(
    podsOfTable(TABLE).map(({ healthy, restarts, node }) => [healthy, restarts, node]),
    [[false, 3, ""], [true, 0, "worker-1"]],
  );
});

Deno.test(`objects with random values give valid messages (seed ${SEED})`, () => {
  const random = seededRandom(SEED);
  const junk = [null, -1, 1.5, 2 ** 40, "", "\ud800", "9".repeat(30), [], [null], {}, true];
  const damage = (value: unknown): unknown => {
    if (random() < 0.1) return junk[Math.floor(random() * junk.length)];
    if (Array.isArray(value)) return value.map(damage);
    if (typeof value !== "object" || value === null) return value;
    return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, damage(each)]));
  };
  for (let run = 0; run < caseCount(300, 3_000); run++) {
    ok(toBinary(PodDetailsSchema, detailsOfPod(asTree(damage(POD)))).length < 1_000);
    ok(toBinary(KubernetesEventSchema, eventOf(asTree(damage(EVENT)))).length < 1_000);
    for (const pod of podsOfTable(asTree(damage(TABLE)))) toBinary(PodSummarySchema, pod);
  }
});

Deno.test(`linesOf() gives the same limited lines however a log is split (seed ${SEED})`, async () => {
  const random = seededRandom(SEED);
  const long = "é".repeat(MAX_LINE);
  const log = new TextEncoder().encode(`a\r\n\n日本語\n${long}more\nlast`);
  for (let run = 0; run < 20; run++) {
    const parts: Uint8Array[] = [];
    for (let at = 0; at < log.length;) {
      parts.push(log.subarray(at, at += 1 + Math.floor(random() * (at < 20 ? 3 : 9_000))));
    }
    deepStrictEqual((await Array.fromAsync(linesOf(parts))).flat(), [
      "a",
      "",
      "日本語",
      long,
      "last",
    ]);
  }
  const part = new Uint8Array(MAX_LOG_BYTES / 4).fill(97).fill(10, -1);
  strictEqual((await Array.fromAsync(linesOf(Array(9).fill(part)))).length, 4);
});
