// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { deepStrictEqual } from "node:assert/strict";
import { jobCalls } from "../../adapters/kubernetes/jobs.ts";
import { parseTree, type Tree } from "../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import { HookRun_Phase as Phase, HookRunSchema } from "../../proto/gen/batuta/hook_pb.ts";
import { pollHookJob } from "../../controllers/rollout/disruption/hook_job.ts";

const jobOf = (image: string) => `spec: {template: {spec: {containers: [{image: ${image}}]}}}`;
const BEFORE = create(HookRunSchema, { hook: "a", beforeJob: jobOf("a"), afterJob: jobOf("b") });
const TARGET = { cluster: "prod" } as KubernetesTarget;

/** An API that stores one Job. */
function startApi() {
  const writes: string[] = [];
  let job: Tree | undefined;
  const calls = jobCalls({
    call: (_target, { method = "GET", body }) => {
      if (method !== "GET") {
        writes.push(method);
        job = method === "POST" ? parseTree(String(body)) : undefined;
      }
      const status = method === "GET" && job === undefined ? 404 : 200;
      return Promise.resolve({ status, headers: {}, text: JSON.stringify(job ?? {}) });
    },
  });
  return {
    writes,
    finish: () => job = { ...job, status: { conditions: [{ type: "Complete", status: "True" }] } },
    poll: async (run: typeof BEFORE) =>
      (await pollHookJob(calls, TARGET, run, AbortSignal.any([]))).kind,
  };
}

for (
  const [name, next] of [
    ["the second Job", { ...BEFORE, phase: Phase.AFTER }],
    ["the Job of a later run", { ...BEFORE, started: timestampFromMs(1) }],
  ] as const
) {
  Deno.test(`${name} waits for a first Job that still runs`, async () => {
    const { writes, finish, poll } = startApi();
    await poll(BEFORE);
    deepStrictEqual([await poll(next), writes], ["running", ["POST"]]);
    finish();
    deepStrictEqual([await poll(next), await poll(next)], ["running", "running"]);
    deepStrictEqual(writes, ["POST", "DELETE", "POST"]);
    finish();
    deepStrictEqual(await poll(next), "passed");
  });
}

Deno.test("an edit replaces a Job that hangs", async () => {
  const { writes, poll } = startApi();
  const edited = { ...BEFORE, beforeJob: jobOf("corrected") };
  for (const run of [BEFORE, edited, edited]) await poll(run);
  deepStrictEqual(writes, ["POST", "DELETE", "POST"]);
});
