// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { Ajv2020 } from "ajv/dist/2020.js";
import { parse } from "yaml";
import { OPERATIONS } from "../../soulstack/keeper/operations/catalogue.ts";
import { until } from "./agents.ts";
import { checkDashboard, HAS_PROMETHEUS } from "../support/prometheus.ts";
import { stackTest } from "./harness.ts";
import { callAllOperations } from "./journey.ts";
import { type Ask, byMcp, byRest, request } from "./operator.ts";

const WRONG: readonly (readonly [string, string | null, number, RegExp])[] = [
  ["POST /v1/souls", '{"sid": "hunter2",}', 400, /one JSON object in UTF-8 \(line 1/],
  ["POST /v1/souls", "[]", 400, /one JSON object/],
  [
    "POST /v1/souls",
    '\ufeff{"coven": "hunter2", "transport": 1}\r\n',
    422,
    /"sid".*required.*"transport".*did you mean .."?covens/,
  ],
  ["POST /v1/souls", '{"sid": "no name", "transport": "ssh"}', 422, /domain name/],
  ["POST /v1/souls", '{"sid": "a.example.org", "transport": "ssh", "note": "\\u0000"}', 422, /NUL/],
  ["POST /v1/souls", `{"note": "${"x".repeat(1 << 20)}"}`, 413, /1 MiB/],
  [
    "POST /v1/souls/coven",
    '{"mode": "remove", "label": "a", "selector": {"all": false}}',
    422,
    /must have one of/,
  ],
  [
    "POST /v1/profiles",
    `{"params": {"a": ${"[".repeat(9000)}${"]".repeat(9000)}}}`,
    422,
    /32 levels/,
  ],
  ["POST /v1/profiles", '{"params": {"id": 12345678901234567890}}', 422, /params.id.*2\^53/],
  [
    "POST /v1/services",
    '{"name": "a", "ref": "v1", "git": "file://me:hunter2@/none"}',
    422,
    /must not contain credentials/,
  ],
  ["POST /v1/services", '{"name": "a", "ref": "v1", "git": "--help"}', 422, /A repository must be/],
  ["POST /v1/services", '{"name": "a", "ref": "^1", "git": "/none"}', 422, /not a range/],
  ["POST /v1/incarnations/a/scenarios/b?dry_run=true", null, 400, /must be sent in the body/],
  ["DELETE /v1/incarnations/a", null, 422, /allow_destroy.*required/],
  ["GET /v1/souls?limit=1001", null, 400, /limit/],
  ["GET /v1/souls?stats=pending", null, 422, /did you mean/],
  ["GET /v1/souls/it's%20none", null, 404, /no host/],
  ["GET /v1/souls/%00", null, 422, /NUL/],
  ["GET /v1/audit?started_after=yesterday", null, 422, /a time such as/],
  ["GET /v1/audit?started_after=0000-01-01T00:00:00Z", null, 422, /a time such as/],
  ["PUT /v1/services/a/scenarios", "{}", 405, /accepts GET/],
  ["GET /v2", null, 404, /no such route/],
];

stackTest("the API", async (stack, t) => {
  const [a, b] = [await stack.startKeeper("a"), await stack.startKeeper("b")];
  const get = (path: string, headers = {}) => request(a.url + path, stack.token, { headers });
  const document = JSON.parse((await get("/openapi.json")).text);
  const ajv = new Ajv2020({ validateFormats: false, allowUnionTypes: true });

  for (
    const [source, way] of Object.entries({
      api: byRest(a.url, stack.token),
      mcp: await byMcp(stack, a.url, stack.token),
    })
  ) {
    await t.step(
      `S3 S4 S6 S31 S32 S35 S46 S56 S67 S68: every operation works by ${source} on a Keeper without the agent, answers as described, and is audited`,
      async () => {
        const unused = new Set(OPERATIONS);
        const audited = async () =>
          (await stack.sql`select from audit_log where source = ${source} and aid = 'admin'`).count;
        const ask: Ask = async (name, fields) => {
          const [operation, before] = [
            OPERATIONS.find((each) => each.name === `keeper.${name}`),
            await audited(),
          ];
          assert.ok(operation, name);
          const [{ path, method, status }, reply] = [operation, await way(name, fields)];
          unused.delete(operation);
          assert.equal(
            await audited() > before,
            method !== "GET" && !fields?.dry_run,
            `audit of ${name}`,
          );
          if (source === "mcp" && status === 202) assert.equal(reply._apply_id, reply.apply_id);
          const { content } = document.paths[path][method.toLowerCase()].responses[status];
          assert.equal(
            ajv.validate(content?.["application/json"].schema ?? { const: {} }, reply),
            true,
            ajv.errorsText(),
          );
          return reply;
        };
        await callAllOperations(stack, b, ask, source).catch((cause) => {
          throw new Error(stack.logs.filter((line) => line.includes('"error"')).join(""), {
            cause,
          });
        });
        assert.deepEqual([...unused].map(({ name }) => name), []);
      },
    );
  }

  await t.step(
    "the events of a run are streamed after its end, and can be resumed with Last-Event-ID",
    async () => {
      const [run] = await stack.sql`select apply_id from runs order by started_at`;
      const { text } = await get(`/v1/incarnations/api/runs/${run?.apply_id}/events`);
      const kindsOf = (text: string) => text.match(/(?<=^event: ).*/gm)?.join(" ");
      assert.equal(kindsOf(text), "apply.started task.executed task.executed apply.completed");
      const rest = await get(`/mcp/events?apply_id=${run?.apply_id}`, {
        "last-event-id": /^id: (.*)/m.exec(text)?.[1],
      });
      assert.equal(kindsOf(rest.text), "apply.started task.executed apply.completed");
      assert.equal((await get(`/v1/incarnations/mcp/runs/${run?.apply_id}/events`)).status, 404);
    },
  );

  await t.step(
    "S58 S66: an invalid request gets all its errors; no route edits sources",
    async () => {
      for (const [route, body, expected, cause] of WRONG) {
        const [method = "", path] = route.split(" ");
        const { status, text, headers } = await request(a.url + path, stack.token, {
          method,
          body,
        });
        assert.deepEqual([status, headers.get("content-type")], [
          expected,
          "application/problem+json",
        ], text);
        assert.match(text, cause);
        assert.doesNotMatch(text, /hunter2/);
      }
      assert.deepEqual(
        OPERATIONS.filter(({ method, path }) =>
          method !== "GET" && /modules|destinies|services\/.*\//.test(path)
        ),
        [],
      );
    },
  );

  await t.step(
    "the OpenAPI document is also served as YAML, and metrics name routes, never hosts",
    async () => {
      assert.deepEqual(parse((await get("/openapi.yaml")).text), document);
      const { text } = await request(`${a.metricsUrl}/metrics`, "");
      assert.match(
        text,
        /keeper_http_requests_total\{method="GET",route="\/v1\/souls\/:sid",status="200"\}/,
      );
      assert.doesNotMatch(text, /example\.org|admin|v2/);
    },
  );

  await t.step({
    name: "every query of the dashboard returns data (needs prometheus)",
    ignore: !HAS_PROMETHEUS,
    fn: () =>
      checkDashboard(
        "keeper",
        [a, b].map(({ metricsUrl }) => new URL(metricsUrl).host),
        [
          "sum(keeper_backend_up) == 6",
          "min(keeper_certificate_expiry_timestamp_seconds) > time()",
        ],
        () => get("/v1/souls"),
      ),
  });

  await t.step("S2: when one instance stops, the other answers the same", async () => {
    const read = (url: string) =>
      Promise.all(
        ["run.list", "audit.read", "operator.list"].map((name) => byRest(url, stack.token)(name)),
      );
    const before = await read(a.url);
    await a.close();
    assert.deepEqual(await read(b.url), before);
  });

  await t.step("an unreachable backend is named, and reads need only PostgreSQL", async () => {
    const { redis, vault, postgres } = stack.services;
    const getFromB = (path: string) => request(b.url + path, stack.token);
    await byRest(b.url, stack.token)("soul.create", {
      sid: "kept.example.org",
      transport: "agent",
    });
    await Promise.all([redis.kill(), vault.kill()]);
    assert.match((await getFromB("/readyz")).text, /503.*Vault and Redis/);
    assert.match((await getFromB("/v1/souls")).text, /"online":null/);
    await Promise.all([redis.start(), vault.start(), postgres.kill()]);
    assert.match((await getFromB("/v1/souls")).text, /503.*PostgreSQL/);
    const { text } = await request(`${b.metricsUrl}/metrics`, "");
    assert.match(text, /^keeper_backend_up\{backend="PostgreSQL"\} 0$/m);
    assert.doesNotMatch(text, /^keeper_(?:agents|runs_active)\b/m);
    await postgres.start();
    await until("the Keeper is ready", async () => (await getFromB("/readyz")).status === 200);
  });
});
