// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Tests the JSON API's own routes, and its client, on a server with accounts.

import { deepEqual, equal, fail, match, ok, rejects } from "node:assert/strict";
import { createAccount, getAccount } from "../../access/accounts/users.ts";
import { createSession } from "../../access/sign_in/sessions.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { createClient as createJsonClient } from "../../client/client.js";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { TokenService } from "../../proto/gen/batuta/token_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { framed, readWebReply, WEB } from "../../lib/rpc/grpc/testing_web.ts";
import { loadApiMethods } from "../../scripts/docs/api_types.ts";
import { ANYBODY } from "../../server/api/testing.ts";
import { RUNTIMES, runWithClient } from "../support/client_project.ts";
import { connectJson } from "../support/json_api.ts";
import { startSecured } from "../support/secured_server.ts";

const patchOf = (cluster: string) => ({
  metadata: { labels: { [LABEL_CLUSTER]: cluster } },
  spec: { data: "machine: {env: {A: é}}" },
});

/** Uses the parts of the client that the manual's example does not. */
const CLIENT_SCRIPT = `
import { deepEqual, equal, rejects, throws } from "node:assert/strict";
import process from "node:process";
import { createClient } from "batuta/client";
const { URL: url, TOKEN: token } = process.env;
const batuta = createClient({ url: url + "/", token: async () => token + "\\r\\n" });
const idsOf = (resources) => resources.map(({ metadata }) => metadata.id);
deepEqual(idsOf(await batuta.list("clusters", { limit: 1 })), ["a", "b"]);
await rejects(createClient({ url }).list("clusters"), { name: "BatutaError", status: 401 });
throws(() => batuta.delete("clusters", ".."), TypeError);
const resource = { metadata: { type: "machineclasses", id: "c" }, spec: { matchLabels: ["é"] } };
await batuta.applyChanges([{ resource }]);
const events = batuta.watch("machineclasses");
deepEqual((await events.next()).value.resource.spec.matchLabels, ["é"]);
equal((await events.next()).value.type, "bootstrapped");
equal((await batuta.delete("machineclasses", "c")).outcome, "deleted");
while ((await events.next()).value.type !== "destroyed");
const query = { resources: { type: "Clusters.omni.sidero.dev" } };
for await (const update of batuta.stream("batuta.view.v1.ViewService/Watch", query)) {
  deepEqual(idsOf(update.resources.resources), ["a", "b"]);
  break;
}
await batuta.call("batuta.TokenService/Revoke", { id: process.env.TOKEN_ID });
await rejects(events.next(), { status: 200, code: "unauthenticated" });
`;

Deno.test("the JSON API with accounts", async (test) => {
  await using server = await startSecured();
  const { state, endpoint } = server;
  await createAccount(state, { identity: "ci", role: "Operator" });
  for (const id of ["a", "b"]) await putResource(state, Cluster, { id, spec: {} });
  const admin = await server.as("admin@example.com", "Admin");
  const issue = (limits = {}) =>
    createClient(TokenService, admin.channel).create({ account: "ci", ...limits });
  const as = async (limits = {}) =>
    connectJson(endpoint, { authorization: `Bearer ${(await issue(limits)).token}` });
  const anonymous = connectJson(endpoint);

  await test.step("every write route needs the Operator role on the cluster", async () => {
    const owner = await as({ clusters: ["a"] });
    await owner.expect(201, "PUT /resources/configpatches/p", patchOf("a"));
    const batuta = createJsonClient({ url: endpoint, token: (await issue()).token });
    const [change] = (await batuta.call("batuta.HistoryService/ListChanges", { id: "p" })).changes;
    match(change?.actor ?? "", /^ci@/);
    const ref = { type: "configpatches", id: "p" };
    const requests: [string, unknown?][] = [
      ["PUT /resources/configpatches/p", { ...patchOf("a"), spec: { data: "machine: {}" } }],
      ["PUT /resources/configpatches/q?dryRun", patchOf("a")],
      ["PATCH /resources/configpatches/p", { metadata: { labels: { x: "y" } } }],
      ["DELETE /resources/configpatches/p"],
      ["POST /changes", { changes: [{ operation: "DELETE", ref }] }],
      ["POST /clusters/a/backup"],
      ["POST /clusters/a/scale", { set: "gpu", createSet: true }],
      ["POST /clusters/a/upgrade", { retry: true }],
      ["POST /clusters/a/kubeconfig", { breakGlass: true }],
      [`POST /history/${change?.number}/revert`],
    ];
    for (const other of [await as({ role: "Reader" }), await as({ clusters: ["b"] })]) {
      for (const request of requests) {
        const { status } = await other.send(...request);
        ok(status === 403 || status === 404, `${request[0]}: ${status}`);
      }
    }
    for (const request of requests) await anonymous.expect(401, ...request);
    equal(peekResource(state, ConfigPatch, "p")?.metadata.version, 1);
    await owner.expect(403, "PATCH /resources/configpatches/p", patchOf("b"));
    await owner.expect(200, "GET /clusters/a/progress");
    await owner.expect(403, "GET /clusters/b/progress");
    await owner.expect(403, "GET /explain/clusters/b");
    await batuta.patch("configpatches", "p", { spec: { data: "machine: {}" } });
    const [latest] = (await batuta.call("batuta.HistoryService/ListChanges", { id: "p" })).changes;
    const { resources } = await batuta.scale("a", { set: "gpu", createSet: true }, {
      dryRun: true,
    });
    deepEqual(resources.map(({ ref, outcome }) => [ref?.id, outcome]), [["a-gpu", "created"]]);
    equal((await batuta.upgrade("a", {})).resources[0]?.outcome, "unchanged");
    equal((await batuta.revert(latest?.number ?? "")).outcome, "updated");
    deepEqual((await batuta.get("configpatches", "p")).spec, patchOf("a").spec);
  });

  await test.step("the audit log has the writes and refusals, with the client", async () => {
    const parts = await Array.fromAsync(admin.management.readAuditLog({}));
    const lines = parts.map(({ auditLog }) => new TextDecoder().decode(auditLog)).join("")
      .split("\n").filter((line) => line.includes('"ci@') && line.includes("Deno/"));
    for (const type of ["create", "update", "refusal"]) {
      ok(lines.some((line) => line.includes(`"event_type":"${type}"`)), type);
    }
  });

  await test.step("a session cookie authenticates nothing", async () => {
    const authorizer = { principalOf: () => fail("not needed"), audit: () => {} };
    const site = { state, clock: systemClock, url: endpoint, authorizer };
    const account = getAccount(state, "admin@example.com");
    const session = await createSession(site, ANYBODY, { account, method: "", change: () => {} });
    const cookie = session.replace(/;.*/, "");
    const headers = { cookie, origin: endpoint };
    const web = await fetch(`${endpoint}/batuta.view.v1.ViewService/Search`, {
      method: "POST",
      headers: { ...headers, ...WEB },
      body: framed(),
    });
    equal((await readWebReply(web)).code, 0);
    const browser = connectJson(endpoint, headers);
    await browser.expect(401, "GET /resources/clusters");
    await browser.expect(401, "GET /resources/clusters", undefined, WEB);
    await browser.expect(401, "POST /clusters/a/backup", undefined, WEB);
    await browser.expect(401, "PUT /resources/configpatches/csrf", patchOf("a"));
  });

  await test.step("an anonymous caller reaches only the methods that are open to all", async () => {
    const exchange = "POST /rpc/batuta.TokenService/Exchange";
    await anonymous.refuses(400, /unknown field "idtoken"/, exchange, { idtoken: "" });
    await anonymous.refuses(413, /limit of 64 KiB/, exchange, " ".repeat(100_000));
    await anonymous.refuses(401, /Bearer|BATUTA_TOKEN/, "PUT /resources/clusters/a", "not JSON");
  });

  await test.step("the OpenAPI document has every method, and every reference", async () => {
    const document = await anonymous.expect<{ paths: object; components: Record<string, object> }>(
      200,
      "GET /openapi.json",
    );
    deepEqual(
      Object.keys(document.paths).flatMap((path) => /^\/api\/v1\/rpc(.*)/.exec(path)?.[1] ?? [])
        .sort(),
      [...(await loadApiMethods()).keys()].sort(),
    );
    const references = JSON.stringify(document).matchAll(/"#\/components\/(\w+)\/([^"]+)"/g);
    for (const [, kind = "", name = ""] of references) {
      ok(name in (document.components[kind] ?? {}), name);
    }
  });

  for (const [name, runtime] of Object.entries(RUNTIMES)) {
    await test.step(`the client pages, watches and loses its stream under ${name}`, async () => {
      const { token, info } = await issue();
      const env = { URL: endpoint, TOKEN: token, TOKEN_ID: info?.id ?? "" };
      await runWithClient(runtime, CLIENT_SCRIPT, env);
      await rejects(createJsonClient({ url: endpoint, token }).list("clusters"), { status: 401 });
    });
  }
});
