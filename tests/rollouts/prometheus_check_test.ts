// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The queries of health checks, against a real Prometheus.

import { match, ok } from "node:assert/strict";
import { isObjectCheck, listHealthChecks } from "../../controllers/safety/evidence/check_syntax.ts";
import { evaluateRequest } from "../../controllers/safety/evidence/request_checks.ts";
import { HEALTHY_KUBERNETES } from "../../controllers/safety/evidence/testing.ts";
import { startChild } from "../../lib/base/child.ts";
import { freeTcpPort } from "../support/ports.ts";
import { HAS_PROMETHEUS } from "../support/prometheus.ts";
import { within } from "../support/server_process.ts";

const CASES = [
  ["vector(0.5)", /^passed$/],
  ["1 - 1", /^passed$/],
  ['vector(0) or label_replace(vector(2), "a", "b & c", "", "")', /^failed: .* the value 2$/],
  ["vector(1) / 0", /^failed: .* Infinity$/],
  ["vector(0) / 0", /^unanswered: the query returns NaN$/],
  ["sum(rate(http_errors_total[1m]))", /^unanswered: the query returns no series$/],
  ["vector(0)[1m:10s]", /^unanswered: .* an instant vector or a scalar$/],
  ["sum(", /^unanswered: Prometheus refuses the query/],
] as const;

Deno.test(
  "Prometheus answers the queries of health checks",
  { ignore: !HAS_PROMETHEUS },
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir();
    cleanup.defer(() => Deno.remove(folder, { recursive: true }));
    await Deno.writeTextFile(`${folder}/prometheus.yaml`, "{}");
    const address = `127.0.0.1:${freeTcpPort()}`;
    cleanup.defer(
      startChild("prometheus", [
        `--config.file=${folder}/prometheus.yaml`,
        `--storage.tsdb.path=${folder}/data`,
        `--web.listen-address=${address}`,
      ], { endsBy: "KILL" }).close,
    );
    const run = async (query: string): Promise<string> => {
      const fields = { name: "a", url: `http://${address}`, query, condition: "value < 1" };
      const [check] = listHealthChecks(JSON.stringify([fields]));
      ok(check && !isObjectCheck(check));
      const { signal } = new AbortController();
      const result = await evaluateRequest(HEALTHY_KUBERNETES, undefined, check, signal);
      return result.kind === "passed" ? "passed" : `${result.kind}: ${result.cause}`;
    };
    await within(120_000, "Prometheus is ready", async () => await run("0") === "passed");
    for (const [query, expected] of CASES) match(await run(query), expected);
  },
);
