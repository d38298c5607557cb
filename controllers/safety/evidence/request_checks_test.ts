// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import type { ServiceReply, ServiceRequest } from "../../../adapters/kubernetes/service_proxy.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { Secret } from "../../../lib/base/redact.ts";
import { healthChecksProblem, isObjectCheck, listHealthChecks } from "./check_syntax.ts";
import { checkDataSurvives, runHealthChecks } from "./health_checks.ts";
import { evaluateRequest } from "./request_checks.ts";
import { HEALTHY_KUBERNETES } from "./testing.ts";

const TARGET = { cluster: "c", endpoints: [], authority: { crt: "", key: new Secret("") } };
const SERVICE = { service: "shop/web:80" };
const QUERY = { service: "m/prometheus:9090", query: "up == 1", condition: "value < 1" };
const { signal } = new AbortController();

const textOf = (fields: object): string => JSON.stringify([{ name: "a", ...fields }]);

async function run(fields: object, reply?: Partial<ServiceReply>, sent: ServiceRequest[] = []) {
  const [check] = listHealthChecks(textOf(fields));
  ok(check && !isObjectCheck(check), healthChecksProblem(textOf(fields)) ?? "");
  const getFromService = (_target: unknown, request: ServiceRequest) => {
    sent.push(request);
    return reply
      ? Promise.resolve({ status: 200, text: "", isFromApiServer: false, ...reply })
      : Promise.reject(new CodedError("deadlineExceeded", "No answer"));
  };
  const result = await evaluateRequest({ getFromService }, TARGET, check, signal);
  return result.kind === "passed" ? "passed" : `${result.kind}: ${result.cause}`;
}

function vector(...values: string[]): Partial<ServiceReply> {
  const result = values.map((value) => ({ metric: { user: "private" }, value: [1, value] }));
  return { text: JSON.stringify({ status: "success", data: { resultType: "vector", result } }) };
}

Deno.test("a request passes by its status, and an error of the API server is no answer", async () => {
  const cases = [
    [SERVICE, { status: 302 }, /^passed$/],
    [SERVICE, { status: 500, text: "private" }, /^failed: the response has status 500$/],
    [{ ...SERVICE, status: 401 }, { status: 401 }, /^passed$/],
    [{ ...SERVICE, status: "401" }, {}, /^failed: .* 200 instead of 401$/],
    [
      { ...SERVICE, status: 503 },
      { status: 503, isFromApiServer: true },
      /^failed: .* no ready pod/,
    ],
    [SERVICE, { status: 404, isFromApiServer: true }, /^failed: there is no Service shop\/web$/],
    [SERVICE, { status: 429, isFromApiServer: true }, /^unanswered: /],
    [SERVICE, undefined, /^unanswered: /],
  ] as const;
  for (const [fields, reply, expected] of cases) match(await run(fields, reply), expected);
});

Deno.test("every sample of a query must meet the condition, and no sample is no answer", async () => {
  const cases = [
    [vector("0", "0.5"), /^passed$/],
    [vector("-Inf"), /^passed$/],
    [vector("0", "1.25"), /^failed: the condition does not hold for the value 1.25$/],
    [vector("NaN", "+Inf"), /^failed: .* Infinity$/],
    [vector("0", "NaN"), /^unanswered: the query returns NaN$/],
    [vector(), /^unanswered: the query returns no series$/],
    [{ text: "<html>private" }, /^unanswered: the response is not from a Prometheus API$/],
    [{ status: 400 }, /^unanswered: Prometheus refuses the query/],
    [{ status: 503, isFromApiServer: true }, /^unanswered: /],
  ] as const;
  for (const [reply, expected] of cases) match(await run(QUERY, reply), expected);
  strictEqual(await run({ ...QUERY, condition: "value == 1" }, vector("1")), "passed");
});

Deno.test("a query goes to the Prometheus API below the path", async () => {
  const sent: ServiceRequest[] = [];
  for (const path of [undefined, "/select/0/", "/api/v1/query?dedup=true"]) {
    await run({ ...QUERY, path }, vector("0"), sent);
  }
  deepStrictEqual(sent.map(({ path }) => path), [
    "/api/v1/query?query=up+%3D%3D+1",
    "/select/0/api/v1/query?query=up+%3D%3D+1",
    "/api/v1/query?dedup=true&query=up+%3D%3D+1",
  ]);
});

Deno.test("the server follows no redirect, limits a response and never shows a URL", async () => {
  const paths: string[] = [];
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, (request) => {
    const { pathname } = new URL(request.url);
    paths.push(pathname);
    return pathname === "/moved"
      ? new Response(null, { status: 302, headers: { location: "/elsewhere" } })
      : new Response("private".repeat(200_000), { status: pathname === "/down" ? 502 : 200 });
  });
  const base = `http://127.0.0.1:${server.addr.port}`;
  try {
    strictEqual(await run({ url: `${base}/large` }), "passed");
    strictEqual(await run({ url: `${base}/down` }), "failed: the response has status 502");
    match(await run({ url: `${base}/moved`, status: 200 }), /^failed: .* 302 instead of 200$/);
    match(await run({ ...QUERY, service: undefined, url: base }), /^unanswered: .* larger than/);
    deepStrictEqual(paths, ["/large", "/down", "/moved", "/api/v1/query"]);
  } finally {
    await server.shutdown();
  }
  strictEqual(
    await run({ url: `${base}/private?token=private` }),
    "unanswered: the server cannot call the URL: connection refused",
  );
});

Deno.test("an invalid request names its cause, and quotes no URL", () => {
  const url = "https://example.org/private";
  const cases = [
    [{ path: "/" }, /needs either service/],
    [{ ...SERVICE, url }, /needs either service/],
    [{ service: "web:80" }, /NAMESPACE\/NAME:PORT/],
    [{ service: "shop/web:70000" }, /port 70000/],
    [{ service: " Shop/Web:HTTP " }, /^valid$/],
    [{ ...SERVICE, name: "a b" }, /name must be/],
    ...["private", "/../private", "/%2E%2e/private", "/a\r\nprivate: 1", "/a\\private", 5].map((
      path,
    ) => [{ ...SERVICE, path }, /path must be/] as const),
    [{ ...SERVICE, path: "/a?range=1..2" }, /^valid$/],
    [{ ...SERVICE, status: "2xx" }, /status must be one number/],
    [{ ...SERVICE, condition: "true" }, /condition needs a query/],
    [{ ...SERVICE, method: "POST" }, /"method" is none of the keys of a request/],
    [{ ...SERVICE, from: "server" }, /from must be "node"/],
    [{ service: "shop/web:http", from: "node" }, /port number/],
    [{ url, from: "node" }, /needs a service/],
    [{ url: "file:///private" }, /url must be/],
    [{ url: "https://me:private@example.org" }, /no user name or password/],
    [{ url, path: "/" }, /part of the url/],
    [{ url: url + "a".repeat(2_000) }, /at most 2000 characters/],
    [{ ...QUERY, condition: undefined }, /condition must be/],
    [{ ...QUERY, condition: "result < 1" }, /condition: .*result/],
    [{ ...QUERY, query: " " }, /query must be/],
    [{ ...QUERY, status: 200 }, /no key "status"/],
  ] as const;
  for (const [fields, expected] of cases) {
    const problem = healthChecksProblem(textOf(fields)) ?? "valid";
    match(problem, expected);
    doesNotMatch(problem, /private/);
  }
});

Deno.test("a request admits a disruption, and says nothing about a wipe", async () => {
  const kubernetes = {
    ...HEALTHY_KUBERNETES,
    getFromService: () => Promise.resolve({ status: 500, text: "", isFromApiServer: false }),
  };
  const [text, times] = [textOf(SERVICE), { nowMs: 0, sinceMs: 0, nodes: ["a"] }];
  match(await runHealthChecks(kubernetes, TARGET, text, signal, times) ?? "", /"a" fails: .* 500/);
  strictEqual(await checkDataSurvives(kubernetes, TARGET, text, times, signal), undefined);
});

Deno.test("a condition calculates with whole numbers as PromQL does", async () => {
  const conditions = [
    "value * 100 < 5",
    "1 - value > 0.9",
    "value < 5/100",
    "value-1 < -9e-1",
    "int(value) % 2 == 0",
  ];
  for (const condition of conditions) {
    strictEqual(await run({ ...QUERY, condition }, vector("0.01")), "passed", condition);
    match(await run({ ...QUERY, condition }, vector("5")), /^failed: /, condition);
  }
});

Deno.test("a name with an accent is refused with the allowed characters", () => {
  for (const fields of [SERVICE, { preset: "longhorn" }]) {
    match(healthChecksProblem(textOf({ ...fields, name: "café" })) ?? "", /a-z, A-Z, .* is "café"/);
  }
});
