// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { OK, request, startProxy, UPGRADE } from "./testing.ts";

const CHUNKED = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";

Deno.test("the proxy sets the impersonated user and drops the client's identity headers", async () => {
  await using proxy = startProxy();
  const claims = [
    "X-Remote-User: root",
    "X-Forwarded-For: 1",
    "Cookie: a=b",
    "Upgrade: h2c",
    "Connection: upgrade, impersonate-user",
  ];
  const { heard } = await proxy.begin(
    request(
      "GET /api?command=hunter2",
      encodeURI("zoë"),
      "Kubectl-Command: kubectl get",
      ...claims,
    ),
    OK,
  );
  deepStrictEqual(heard.split("\r\n"), [
    "GET /api?command=hunter2 HTTP/1.1",
    "x-forwarded-for: 127.0.0.1",
    "host: k",
    "kubectl-command: kubectl get",
    "impersonate-user: zoë",
    "impersonate-group: dev",
    "impersonate-group: system:authenticated",
  ]);
  match(JSON.stringify(proxy.events), /"full_method_name":"GET \/api","command":"kubectl get"/);
  const lent = await proxy.begin(request("GET /", "bob"), OK);
  match(lent.heard, /impersonate-user: bob/);
  deepStrictEqual(proxy.dialled, ["one-a", "two-b"]);
});

Deno.test("the proxy refuses with a Status, without contacting any cluster", async () => {
  await using proxy = startProxy();
  const cases = [
    [401, "GET / HTTP/1.1\r\nHost: k\r\n\r\n"],
    [401, request("GET /", "nobody")],
    [401, request("GET /", "ann", "Authorization: Bearer root")],
    [403, request("GET /", "ann", "Impersonate-User: root")],
    [403, request("GET /", "ann", "IMPERSONATE-GROUP: system:masters")],
    [400, request("GET /", "root", "Impersonate-User:", "Impersonate-User: ann")],
    [400, request("GET /", "root", "Impersonate-Group: dev")],
    [400, request("OPTIONS *", "ann")],
    [400, request("POST /", "ann", "Content-Length: 1", "Transfer-Encoding: chunked")],
    [400, request("GET /", "ann", "A: b\nImpersonate-User: root")],
    [400, request("GET /", "ann", `A: ${"b".repeat(140_000)}`)],
  ] as const;
  for (const [code, text] of cases) {
    const client = await proxy.ask(text);
    ok((await client.head()).startsWith(`HTTP/1.1 ${code} `), text.slice(0, 200));
    strictEqual(JSON.parse(await client.body()).code, code);
  }
  deepStrictEqual(proxy.dialled, []);
  const { heard } = await proxy.begin(request("GET /", "root", "Impersonate-User: ann"), OK);
  deepStrictEqual(heard.match(/impersonate.*/g), ["impersonate-user: ann"]);
});

Deno.test("the proxy carries large bodies both ways and authorizes the next request", async () => {
  await using proxy = startProxy();
  const text = Array.from({ length: 300_000 }, (_, index) => index).join();
  const chunks = `${text.length.toString(16)}\r\n${text}\r\n0\r\n\r\n`;
  const client = await proxy.ask(
    request("PUT /", "ann", "Transfer-Encoding: chunked", "Expect: 100-continue"),
  );
  match(await client.head(), /100 Continue/);
  const server = await proxy.accept();
  await server.head();
  const [heard] = await Promise.all([
    server.body("chunked"),
    client.send(chunks + request("GET /", "nobody")),
  ]);
  const sending = server.send(CHUNKED + chunks);
  await client.head();
  ok(heard === text && await client.body("chunked") === text);
  await sending;
  match(await client.head(), /401/);
});

Deno.test("the proxy passes bytes on only after an upgrade has succeeded", async () => {
  await using proxy = startProxy();
  const early = request("POST /exec", "ann", ...UPGRADE) + "early.";
  const refused = await proxy.begin(early, OK);
  deepStrictEqual([await refused.server.body(), await refused.client.body()], ["", ""]);
  const { client, server } = await proxy.begin(early, "HTTP/1.1 101 Go\r\n\r\nhello.");
  await client.send("late!");
  deepStrictEqual([await client.until("."), await server.until("!")], ["hello", "early.late"]);
  client.close();
  strictEqual(await server.body(), "");
  match((await proxy.begin(request("GET /", "ann"), "HTTP/1.1 101 Go\r\n\r\n")).answered, /503/);
});

Deno.test("the proxy delivers a refusal that comes before the body has ended", async () => {
  await using proxy = startProxy();
  const upload = request("PUT /", "ann", "Content-Length: 1000") + "begun";
  const { client, server } = await proxy.begin(
    upload,
    "HTTP/1.1 413 No\r\nContent-Length: 2\r\n\r\nno",
  );
  deepStrictEqual([await client.body(), await server.body()], ["no", "begun"]);
});

Deno.test("the proxy retries a read on a stale connection, but never a write", async () => {
  await using proxy = startProxy();
  const { client, server } = await proxy.begin(request("GET /", "ann"), OK);
  await client.send(request("GET /again", "ann"));
  await server.head();
  server.close();
  const second = await proxy.accept();
  match(await second.head(), /^GET \/again/);
  await second.send(OK);
  match(await client.head(), /200/);
  await client.send(request("DELETE /", "ann"));
  await second.head();
  second.close();
  match(await client.head(), /503/);
  strictEqual(proxy.dialled.length, 2);
});

Deno.test("a watch outlasts every timeout and ends with its client, token or groups", async () => {
  await using proxy = startProxy();
  const watch = (user: string) => proxy.begin(request("GET /watch", user), CHUNKED);
  const silent = await proxy.ask("GET");
  const [left, lowered, revoked, kept] = [
    await watch("ann"),
    await watch("ann"),
    await watch("bob"),
    await watch("root"),
  ];
  match(await (await proxy.ask(request("GET /", "ann"))).body(), /429[^]*maxRequests/);
  left.client.close();
  strictEqual(await left.server.body(), "");
  proxy.nowMs += 86_400_000;
  proxy.groups.set("ann", []).delete("bob");
  for (const wire of [silent, lowered.client, lowered.server, revoked.client]) {
    strictEqual(await wire.body(), "");
  }
  await kept.server.send("6\r\nevent.\r\n");
  strictEqual(await kept.client.until("."), "6\r\nevent");
});

Deno.test("the proxy stops using a control plane that fails its probes", async () => {
  await using proxy = startProxy();
  const { client } = await proxy.begin(request("GET /watch", "root"), CHUNKED);
  proxy.failing.set("one-a", 0);
  for (const _ of [1, 2]) await proxy.begin(request("GET /watch", "ann"), CHUNKED);
  deepStrictEqual(proxy.dialled, ["one-a", "one-b", "one-b"]);
  proxy.nowMs += 60_000;
  strictEqual(await client.body(), "");
});

Deno.test("requests do not wait for the main thread while their decision is current", async () => {
  await using proxy = startProxy();
  const { client, server } = await proxy.begin(request("GET /", "ann"), OK);
  proxy.hang();
  proxy.nowMs += 999;
  await client.send(request("DELETE /", "ann"));
  await server.head();
  await server.send(OK);
  match(await client.head(), /200/);
  strictEqual(proxy.events.length, 2);
});

Deno.test("a hanging main thread pauses exec, which resumes only if it is still allowed", async () => {
  await using proxy = startProxy();
  const exec = (user: string) =>
    proxy.begin(request("POST /exec", user, ...UPGRADE), "HTTP/1.1 101 Go\r\n\r\n");
  const silent = await proxy.ask("GET");
  const [kept, revoked] = [await exec("root"), await exec("ann")];
  const resume = proxy.hang();
  proxy.nowMs += 60_000;
  const late = await proxy.ask(request("GET /", "ann"));
  for (const wire of [kept.client, kept.server, revoked.client, revoked.server]) {
    await wire.send("data.");
  }
  await silent.body();
  proxy.groups.delete("ann");
  resume();
  deepStrictEqual([await kept.client.until("."), await kept.server.until(".")], ["data", "data"]);
  deepStrictEqual([await revoked.client.body(), await revoked.server.body()], ["", ""]);
  match(await late.head(), /401/);
});
