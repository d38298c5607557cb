// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The queries of health checks, against a real Prometheus.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { isObjectCheck, listHealthChecks } from "../../controllers/safety/evidence/check_syntax.ts";
import { evaluateRequest } from "../../controllers/safety/evidence/request_checks.ts";
import { HEALTHY_KUBERNETES } from "../../controllers/safety/evidence/testing.ts";
import { startChild } from "../../lib/base/child.ts";
import { freeTcpPort } from "../support/ports.ts";
import { HAS_PROMETHEUS } from "../support/prometheus.ts";
import { within } from "../support/server_process.ts";
import {
  type AnsweredCheck,
  baselineOfChecks,
  judgeChecks,
} from "../../controllers/safety/evidence/check_outcomes.ts";
import { askCheck } from "../../controllers/safety/evidence/shared_checks.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { instantMs } from "../../lib/cosi/resource.ts";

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

/** Returns its address. */
async function startPrometheus(cleanup: AsyncDisposableStack, config: object): Promise<string> {
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  await Deno.writeTextFile(`${folder}/prometheus.yaml`, JSON.stringify(config));
  const address = `127.0.0.1:${freeTcpPort()}`;
  cleanup.defer(
    startChild("prometheus", [
      `--config.file=${folder}/prometheus.yaml`,
      `--storage.tsdb.path=${folder}/data`,
      `--web.listen-address=${address}`,
    ], { endsBy: "KILL" }).close,
  );
  return address;
}

Deno.test(
  "Prometheus answers the queries of health checks",
  { ignore: !HAS_PROMETHEUS },
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const address = await startPrometheus(cleanup, {});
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

/** The job "shop" has Prometheus's defaults, and the job "fast" an interval of its own. */
async function startMonitoredShop(cleanup: AsyncDisposableStack) {
  const shop = { errors: 0 };
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => new Response(`errors_total ${shop.errors}\n`),
  );
  cleanup.defer(() => server.shutdown());
  const targets = [{ targets: [`127.0.0.1:${server.addr.port}`] }];
  const address = await startPrometheus(cleanup, {
    scrape_configs: [{ job_name: "shop", static_configs: targets }, {
      job_name: "fast",
      scrape_interval: "15s",
      static_configs: targets,
    }],
  });
  const ask = async (query: string): Promise<AnsweredCheck> => {
    const fields = { name: "a", url: `http://${address}`, query, condition: "value < 1" };
    const [check] = listHealthChecks(JSON.stringify([fields]));
    ok(check);
    const ports = { kubernetes: { ...HEALTHY_KUBERNETES }, clock: systemClock };
    const question = { cluster: "c", target: undefined, check, sinceMs: 0, maxAgeMs: 0 };
    return { check, ...await askCheck(ports, question, new AbortController().signal) };
  };
  return { shop, ask };
}

Deno.test("a query judges a change by the next scrape of a Prometheus with its defaults", {
  ignore: !HAS_PROMETHEUS,
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const { shop, ask } = await startMonitoredShop(cleanup);
  const poll = (goal: string, holds: () => Promise<boolean>) =>
    within(240_000, goal, () => systemClock.sleep(1_000).then(holds));
  const problemOf = async (range: string) =>
    (await ask(`sum(rate(${range})) or vector(0)`)).sampling?.interval.problem;
  const series = 'errors_total{job="shop"}';
  await poll("the first scrape", async () => (await ask(series)).result.kind === "passed");

  const queries = [series, `sum(rate(${series}[4m])) or vector(0)`, '1 - up{job="shop"}'];
  const answers = await Promise.all(queries.map(ask));
  const before = baselineOfChecks(answers, { earlier: [], boot: "", nowMs: Date.now() });
  const change = {
    machine: "w",
    cluster: "c",
    before,
    configuredMs: 0,
    disruptions: undefined,
    boot: "",
  };
  shop.errors = 6_000;
  const verdicts = await Promise.all(queries.map(async (query) => {
    let verdict = "";
    await poll(`${query} has a verdict`, async () => {
      const answer = await ask(query);
      const { findings: [finding], awaited } = judgeChecks([answer], {
        ...change,
        nowMs: Date.now(),
      });
      if (awaited !== undefined || finding?.isInconclusive) return false;
      ok((answer.sampling?.lastScrapes?.oldestMs ?? 0) > instantMs(before.time));
      verdict = finding ? "failed" : "passed";
      return true;
    });
    return verdict;
  }));
  deepStrictEqual(verdicts, ["failed", "failed", "passed"]);

  const tooShort = "the range [1m] is too short for the scrape interval of 1m; use [4m]";
  const problems = {
    "errors_total[1m]": tooShort,
    "no_series_yet[1m]": tooShort,
    "errors_total[4m]": undefined,
    'errors_total{job="fast"}[1m]': undefined,
    'errors_total{job="fast"}[20s]':
      "the range [20s] is too short for the scrape interval of 15s; use [1m]",
  };
  for (const [range, problem] of Object.entries(problems)) {
    strictEqual(await problemOf(range), problem, range);
  }
});
