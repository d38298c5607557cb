// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the JSON API of a server without machines and without authentication.

import { deepEqual, equal, match } from "node:assert/strict";
import { zstdCompressSync } from "node:zlib";
import type { Resources, Result, Schemas, WatchEvent } from "../../client/client.js";
import { poll } from "../../lib/cosi/testing_until.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../resources/labels.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { connectJson } from "../support/json_api.ts";
import { startSecured } from "../support/secured_server.ts";

type Class = Resources["machineclasses"];
type Page = { items: Class[]; continue?: string };

const CLASSES = "/resources/machineclasses";
const spec = { matchLabels: ["rack=a"] };

Deno.test("the JSON API", async (test) => {
  await using server = await startSecured({
    auth: { enabled: false },
    api: {
      bindAddress: "127.0.0.1:0",
      tls: { enabled: false },
      browserOrigins: ["https://tool.example"],
    },
  });
  const { state } = server;
  for (const http2 of [false, true]) {
    using client = Deno.createHttpClient({ http1: !http2, http2 });
    const api = connectJson(server.endpoint, {}, { client });
    const id = http2 ? "two" : "one";
    const path = `${CLASSES}/${id}`;
    const step = (name: string, run: () => Promise<void>) =>
      test.step(`${name} (HTTP/${http2 ? 2 : 1.1})`, run);

    await step("applies with a dry run and a version check, patches and deletes", async () => {
      const dry = await api.expect<Result>(200, `PUT ${path}?dryRun`, { spec });
      deepEqual([dry.outcome, peekResource(state, MachineClass, id)], ["created", undefined]);
      match(dry.plan.resources[0]?.diff ?? "", /\+.*rack=a/);
      await api.refuses(409, /plan has changed/, `PUT ${path}?fingerprint=0`, { spec });
      await api.expect(201, `PUT ${path}?fingerprint=${dry.plan.fingerprint}`, { spec });
      const read = await api.expect<Class>(200, `GET ${path}`);
      deepEqual(read.spec.matchLabels, spec.matchLabels);
      equal((await api.expect<Result>(200, `PUT ${path}`, read)).outcome, "unchanged");
      await api.expect(200, `PATCH ${path}`, { metadata: { labels: { a: "1", b: "2" } } });
      const stale = await api.refuses(409, /its version is/, `PUT ${path}`, read);
      equal(stale.code, "failedPrecondition");
      const { version } = read.metadata;
      await api.expect(409, `PATCH ${path}`, { metadata: { version, labels: { c: "" } } });
      await api.expect(409, `PUT ${path}`, { metadata: { version: 0 }, spec });
      const patches = [{ a: null }, { c: "3" }, { d: "4" }];
      await Promise.all(
        patches.map((labels) => api.expect(200, `PATCH ${path}`, { metadata: { labels } })),
      );
      const patched = await api.expect<Class>(200, `GET ${path}`);
      deepEqual([patched.metadata.labels, patched.spec], [{ b: "2", c: "3", d: "4" }, read.spec]);
      await api.expect(200, `DELETE ${path}?dryRun=true`);
      equal(peekResource(state, MachineClass, id)?.metadata.phase, "running");
      equal((await api.expect<Result>(200, `DELETE ${path}`)).outcome, "deleted");
      await poll(() => equal(peekResource(state, MachineClass, id), undefined));
      for (const method of ["GET", "DELETE"]) await api.expect(404, `${method} ${path}`);
    });

    await step("refuses mistakes by name, and writes nothing", async () => {
      const put = `PUT ${path}`;
      const rows: [number, RegExp, string, unknown?][] = [
        [400, /field "spec.match_labels"; did you mean "matchLabels"/, put, {
          spec: { match_labels: [] },
        }],
        [400, /field "metadata.label"/, put, { metadata: { label: {} }, spec }],
        [400, /field "status"/, put, { spec, status: {} }],
        [400, /"spec" must be an object/, put, { metadata: {} }],
        [400, /match_labels.*expected Array/, put, { spec: { matchLabels: "a" } }],
        [400, /"metadata.id" must be/, put, { metadata: { id: "other" }, spec }],
        [400, /not valid JSON in UTF-8$/, put, '{"spec": hunter2}'],
        [400, /nested more than/, put, `{"spec":${"[".repeat(50_000)}${"]".repeat(50_000)}}`],
        [400, /parameter "dryrun"; did you mean "dryRun"/, `${put}?dryrun=true`, { spec }],
        [400, /"dryRun" must be true or false/, `${put}?dryRun=All`, { spec }],
        [400, /"fingerprint" is empty/, `${put}?fingerprint=`, { spec }],
        [400, /takes no body/, `DELETE ${path}`, { dryRun: true }],
        [400, /selector/, put, { spec: { matchLabels: ["(("] } }],
        [400, /from 1 to 1000, got "1001"/, `GET ${CLASSES}?limit=1001`],
        [400, /not a valid term/, `GET ${CLASSES}?selector=((`],
        [400, /"continue" is not a value/, `GET ${CLASSES}?continue=*`],
        [400, /percent-encoded/, `GET ${CLASSES}/%ff`],
        [403, /not available over the API/, "GET /resources/clustersecrets"],
        [403, /not available over the API/, "PUT /resources/clusterstatuses/a", { spec: {} }],
        [404, /did you mean "clusters"/, "GET /resources/cluster"],
        [404, /did you mean \/api\/v1\/resources\/clusters/, "GET /resource/clusters"],
        [404, /did you mean .*Reboot/, "POST /rpc/batuta.MachineOperationService/reboot"],
        [404, /does not exist/, "GET /clusters/missing/progress"],
        [404, /does not exist/, "POST /clusters/missing/backup"],
        [404, /does not exist/, "POST /clusters/missing/scale", { workers: 1 }],
        [400, /as in the URL/, "POST /clusters/a/upgrade", { cluster: "b" }],
        [405, /use GET, PUT, PATCH, DELETE/, `POST ${path}`, { spec }],
        [413, /limit of 4096 KiB/, put, " ".repeat((4 << 20) + 1)],
      ];
      for (const row of rows) await api.refuses(...row);
      const form = { "content-type": "application/x-www-form-urlencoded" };
      await api.refuses(415, /curl --json/, put, { spec }, form);
      equal(peekResource(state, MachineClass, id), undefined);
      await api.expect(200, `${put}?dryRun=True`, `\uFEFF${JSON.stringify({ spec })}\r\n`);
    });

    await step("watches, resumes at a bookmark, and frees the watch at the end", async () => {
      const put = (name: string, labels = { watched: id }) =>
        putResource(state, MachineClass, { id: `${id}-${name}`, spec, labels });
      const watch = (query = "") =>
        api.stream<WatchEvent<Class>>(`GET ${CLASSES}?watch&selector=watched=${id}${query}`);
      const textOf = (event: WatchEvent<Class> | undefined) =>
        `${event?.type} ${event && "resource" in event ? event.resource.metadata.id : ""}`;
      await put("a");
      const events = await watch();
      const seen = [(await events.next()).value, (await events.next()).value];
      await put("other", { watched: "no" });
      await put("b");
      seen.push((await events.next()).value);
      deepEqual(seen.map(textOf), [`created ${id}-a`, "bootstrapped ", `created ${id}-b`]);
      const open = state.watchCount();
      await events.return(undefined);
      await poll(() => equal(state.watchCount(), open - 1));
      await put("c");
      const resumed = await watch(`&bookmark=${seen[2]?.bookmark}&timeoutSeconds=1`);
      deepEqual((await Array.fromAsync(resumed)).map(textOf), [`created ${id}-c`]);
    });
  }

  const api = connectJson(server.endpoint);

  await test.step("pages through a selection while it changes", async () => {
    const ids = ["p1", "p2", "p3", "p4", "p\uE000", "p\u{1F600}"];
    const labels = { paged: "" };
    for (const id of ids) await putResource(state, MachineClass, { id, spec, labels });
    const pages: string[][] = [];
    for (let next: string | undefined = ""; next !== undefined;) {
      const query: string = `selector=paged&limit=${pages.length === 0 ? 2 : 3}&continue=${next}`;
      const page: Page = await api.expect<Page>(200, `GET ${CLASSES}?${query}`);
      pages.push(page.items.map(({ metadata }) => metadata.id));
      await putResource(state, MachineClass, { id: "p0", spec, labels });
      next = page.continue;
    }
    deepEqual(pages, [ids.slice(0, 2), ids.slice(2, 5), ids.slice(5)]);
  });

  await test.step("shows compressed content as text, and keeps what it cannot read", async () => {
    const read = async (compressedData: Uint8Array) => {
      await putResource(state, ConfigPatch, { id: "z", spec: { compressedData } });
      return (await api.expect<Resources["configpatches"]>(200, "GET /resources/ConfigPatches/z"))
        .spec;
    };
    deepEqual(await read(zstdCompressSync("machine: {}\n")), { data: "machine: {}\n" });
    deepEqual(await read(Uint8Array.of(1, 2, 3)), { data: "", compressedData: "AQID" });
  });

  await test.step("writes a set of changes only if all are valid", async () => {
    const apply = (id: string, spec: object) => ({
      resource: { metadata: { type: "machineclasses", id }, spec },
    });
    const { plan } = await api.refuses(400, /selector/, "POST /changes", {
      changes: [apply("set", spec), apply("bad", { matchLabels: ["(("] })],
    });
    deepEqual(plan?.resources.map(({ outcome }) => outcome), ["created", "refused"]);
    equal(peekResource(state, MachineClass, "set"), undefined);
    await api.refuses(400, /"changes\[0\].resource.spec.x"/, "POST /changes", {
      changes: [apply("set", { x: 1 })],
    });
    const { resources } = await api.expect<Schemas["batuta.ChangePlan"]>(200, "POST /changes", {
      changes: [apply("set", spec), {
        operation: "DELETE",
        ref: { type: "machineclasses", id: "p1" },
      }],
    });
    deepEqual(resources.map(({ outcome }) => outcome), ["created", "deleted"]);
  });

  await test.step("a write without a version does not unlock a cluster by omission", async () => {
    const [id, path] = ["locked", "/resources/clusters/locked"];
    const annotations = { [ANNOTATION_CLUSTER_LOCKED]: "" };
    const spec = { talosVersion: "1.12.11", kubernetesVersion: "1.34.1" };
    const lock = () => putResource(state, Cluster, { id, annotations, spec });
    const isLocked = () =>
      ANNOTATION_CLUSTER_LOCKED in (peekResource(state, Cluster, id)?.metadata.annotations ?? {});
    await lock();
    await api.refuses(409, /would unlock cluster "locked"/, `PUT ${path}`, { spec });
    const changes = [{ resource: { metadata: { type: "clusters", id }, spec } }];
    await api.refuses(409, /would unlock cluster "locked"/, "POST /changes", { changes });
    await api.expect(200, `PUT ${path}`, { metadata: { annotations }, spec });
    equal(isLocked(), true);
    const { version } = (await api.expect<Resources["clusters"]>(200, `GET ${path}`)).metadata;
    await api.expect(200, `PUT ${path}`, { metadata: { version }, spec });
    equal(isLocked(), false);
    await lock();
    const removal = { metadata: { annotations: { [ANNOTATION_CLUSTER_LOCKED]: null } } };
    await api.expect(200, `PATCH ${path}`, removal);
    equal(isLocked(), false);
  });

  await test.step("serves no page of another site, also after DNS rebinding", async () => {
    const origin = "https://page.example";
    await api.refuses(403, /another origin/, `PUT ${CLASSES}/csrf`, { spec }, { origin });
    await api.refuses(403, /another origin/, `OPTIONS ${CLASSES}/csrf`, undefined, { origin });
    const { headers } = await api.send(`GET ${CLASSES}`, undefined, {
      origin: "https://tool.example",
    });
    equal(headers.get("access-control-allow-origin"), "https://tool.example");
    for (const [host, status] of [["page.example", "403"], ["localhost", "200"]]) {
      using connection = await Deno.connect({ hostname: "127.0.0.1", port: server.apiPort });
      const head = `GET /api/v1${CLASSES} HTTP/1.0\r\nHost: ${host}\r\nUser-Agent: Mozilla/5.0`;
      await connection.write(new TextEncoder().encode(`${head}\r\n\r\n`));
      const reply = new Uint8Array(12);
      await connection.read(reply);
      equal(new TextDecoder().decode(reply), `HTTP/1.1 ${status}`);
    }
  });
});
