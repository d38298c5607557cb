// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, doesNotMatch, equal, match, rejects, throws } from "node:assert/strict";
import { revokeKey } from "../../access/accounts/keys.ts";
import { ANONYMOUS } from "../../access/permissions/principal.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { createResource, findResource, findResources, newMetadata } from "../../lib/cosi/typed.ts";
import { TrialService } from "../../proto/gen/batuta/trial_pb.ts";
import { ClusterPermission, CurrentUser, Permission } from "../../resources/auth/current_user.ts";
import { Identity } from "../../resources/auth/accounts.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import type { CallContext } from "../../lib/rpc/grpc/service.ts";
import { createDecompressor } from "./compression/dictionary.ts";
import { createAuthorizer } from "./authorizer.ts";
import { ANYBODY } from "./testing.ts";
import { grant, outcomeOf, startAuthTestServer } from "./testing_auth_server.ts";

const GET = "/cosi.resource.State/Get";
const labels = { [LABEL_CLUSTER]: "a" };

/** A call or HTTP request with only the fields that authorization reads. */
function callerOf(fields: object): CallContext {
  return { ...ANYBODY, ...fields } as CallContext;
}

async function statusOf(port: number, path: string, ...headers: string[]): Promise<number> {
  using connection = await Deno.connect({ hostname: "127.0.0.1", port });
  await connection.write(
    new TextEncoder().encode([`GET ${path} HTTP/1.1`, ...headers, "\r\n"].join("\r\n")),
  );
  const reply = new Uint8Array(1024);
  await connection.read(reply);
  return Number(new TextDecoder().decode(reply).split(" ")[1]);
}

Deno.test("a web page cannot use the port without accounts; programs and the address bar can", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  const ask = (...headers: string[]) => statusOf(server.port, "/metrics", ...headers);
  const browser = "User-Agent: Mozilla/5.0";
  for (const host of ["localhost:1", "127.0.0.1:1", "[::1]:1"]) {
    equal(await ask(`Host: ${host}`, browser, "Sec-Fetch-Site: none"), 200);
  }
  equal(await ask("Host: batuta.example", "User-Agent: Prometheus/3"), 200);
  equal(await ask("Host: page.example:8080", browser), 403);
  equal(await ask("Host: localhost", "Origin: null"), 403);
  equal(await ask("Host: localhost", "Sec-Fetch-Site: cross-site"), 403);
  const metadata = { origin: "https://page.example" };
  await rejects(server.connect().channel.rawCall(GET, new Uint8Array(), { metadata }), /web page/);
});

Deno.test("without accounts a policy is refused, and remote callers get no role on a cluster", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  await rejects(grant(server.connect().state, ["ci", "Reader", "a"]), /auth\.enabled/);
  const exposed = createAuthorizer(CATALOGUE, { mode: "exposed" });
  throws(() => exposed.require(ANONYMOUS, "Reader", "a"), /auth\.enabled/);
  equal(exposed.findPrincipal(ANONYMOUS.identity), undefined);
});

Deno.test("unlisted methods and paths are refused even to Admins; metrics are local only", async () => {
  await using server = startAuthTestServer();
  const { sign } = await server.as("admin@example.com", "Admin");
  for (const path of ["/new.Service/Do", "/management.ManagementService/constructor"]) {
    const metadata = await sign(path, Metadata.from({ runtime: "Talos" }));
    throws(() => server.authorizer.admit(callerOf({ path, metadata })), {
      code: "permissionDenied",
    });
  }
  const statuses = ["/healthz", "/metrics", "/unlisted"].map((path) =>
    statusOf(server.port, path, "Host: localhost")
  );
  deepEqual(await Promise.all(statuses), [200, 200, 403]);
  const scraper = callerOf({ method: "GET", path: "/metrics", remoteAddress: "192.0.2.1" });
  throws(() => server.authorizer.admit(scraper), { code: "unauthenticated" });
  equal(
    createAuthorizer(CATALOGUE, { mode: "accounts", publicMetrics: true }).admit(scraper),
    undefined,
  );
});

Deno.test("a starting server returns unavailable, so that no client discards its key", () => {
  const authorizer = createAuthorizer(CATALOGUE, { mode: "accounts" });
  throws(() => authorizer.admit(callerOf({ path: GET })), { code: "unavailable" });
});

Deno.test("only a caller who may write triggers the dictionary download", async () => {
  let isAsked = false;
  const prepare = () => void (isAsked = true);
  await using server = startAuthTestServer({
    decompressor: { ...createDecompressor(), note: "none", prepare },
  });
  for (const role of ["Reader", "Operator"] as const) {
    const { state } = await server.as(role.toLowerCase(), role);
    await rejects(
      createResource(state, ConfigPatch, "p", {
        labels,
        spec: { compressedData: Uint8Array.of(1) },
      }),
    );
    equal(isAsked, role === "Operator");
  }
});

Deno.test("the audit log records changes and refusals, without the content of patches", async () => {
  await using server = startAuthTestServer();
  const patch = { labels, spec: { data: "machine: {env: {A: hunter2}}" } };
  const [{ state }, reader] = [await server.as("ci", "Operator"), await server.as("r", "Reader")];
  await createResource(state, ConfigPatch, "p", patch);
  await rejects(createResource(state, ConfigPatch, "p", patch), { code: "alreadyExists" });
  await rejects(reader.state.destroy(refOf(ConfigPatch, "p")));
  await state.update(await state.get(refOf(ConfigPatch, "p")));
  await state.teardownAndDestroy(refOf(ConfigPatch, "p"));
  deepEqual(
    server.events.map(({ principal, type, cluster }) =>
      `${principal?.role} ${type} ${cluster ?? "-"}`
    ),
    [
      "Operator create a",
      "Reader refusal -",
      "Operator update a",
      "Operator teardown a",
      "Operator destroy a",
    ],
  );
  doesNotMatch(JSON.stringify(server.events), /hunter2/);
  match(JSON.stringify(server.events), /config_patch/);
});

Deno.test("a caller can read its own identity and permissions", async () => {
  await using server = startAuthTestServer();
  for (const id of ["a", "b", "c"]) await createResource(server.state, Cluster, id, { spec: {} });
  await grant(server.state, ["ci", "Operator", "a"], ["ci", "Reader", "b"]);
  const { state } = await server.as("ci", "None");
  equal((await findResource(state, CurrentUser, "current"))?.spec.role, "None");
  equal((await findResource(state, Permission, "permissions"))?.spec.canReadClusters, false);
  const permissions = await findResources(state, ClusterPermission);
  deepEqual(
    permissions.map((
      { metadata, spec },
    ) => [metadata.id, spec.canDownloadKubeconfig, spec.canAddMachines]),
    [["a", true, true], ["b", true, false]],
  );
});

Deno.test("a dry run does not reveal whether a resource exists to an unauthorized caller", async () => {
  for (
    const [mode, type] of [["accounts", Identity], ["accounts", Cluster], [
      "exposed",
      Identity,
    ]] as const
  ) {
    await using server = startAuthTestServer({ mode });
    await grant(server.state, ["ci", "Operator", "own"]);
    const trial = createClient(TrialService, (await server.as("ci", "None")).channel);
    const resources = [
      new Uint8Array(new RawResource(newMetadata(type, "x"), new Uint8Array()).wire),
    ];
    const { refusal } = await trial.apply({ resources });
    match(refusal, /^Cannot/);
    await createResource(server.state, type, "x", { spec: {} });
    equal((await trial.apply({ resources })).refusal, refusal);
  }
});

Deno.test("the audit log records the use of an invalidated key, but not unsigned calls", async () => {
  await using server = startAuthTestServer();
  const { state, keyId } = await server.as("ci", "Reader");
  await revokeKey(server.state, keyId);
  await rejects(server.connect().state.list(Cluster), { code: "unauthenticated" });
  await rejects(state.list(Cluster), { code: "unauthenticated" });
  deepEqual(server.events.map(({ type, principal }) => [type, principal]), [[
    "refusal",
    undefined,
  ]]);
  match(JSON.stringify(server.events), new RegExp(keyId));
});

Deno.test("the reserved request buffer is only for authenticated connections", async () => {
  await using server = startAuthTestServer({
    limits: { maxTotalBufferBytes: 200_000, reservedBufferBytes: 150_000 },
  });
  const outcomes = [];
  for (const { state, channel } of [server.connect(), await server.as("ci", "Reader")]) {
    await outcomeOf(state.list(Cluster));
    outcomes.push(await outcomeOf(channel.rawCall(GET, new Uint8Array(100_000).fill(0xff))));
  }
  deepEqual(outcomes, ["resourceExhausted", "invalidArgument"]);
});
