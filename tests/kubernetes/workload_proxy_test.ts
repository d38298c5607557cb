// SPDX-License-Identifier: AGPL-3.0-or-later

// The workload proxy between a person's browser and a real HTTP server.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { setRole } from "../../access/accounts/users.ts";
import { createConfirmations } from "../../access/sign_in/confirmations.ts";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import { silentLogger as log } from "../../lib/base/log.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ExposedService } from "../../resources/kubernetes/services.ts";
import { LABEL_CLUSTER, LABEL_CONNECTED, LABEL_SERVICE_ALIAS } from "../../resources/labels.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import type { HttpRequest } from "../../lib/rpc/http1/routes.ts";
import { dialTcp, listenTcp } from "../../lib/rpc/stream/tcp.ts";
import { serveWorkloadProxy } from "../../server/proxy/workload/proxy.ts";
import { WorkloadAuthenticator } from "../../server/proxy/workload/authenticator.ts";
import { startSignInPages } from "../access/sign_in_site.ts";

function application(request: Request): Response {
  if (request.headers.has("upgrade")) {
    const { socket, response } = Deno.upgradeWebSocket(request);
    socket.onopen = () => socket.send("hello");
    return response;
  }
  return Response.json([request.method, request.headers.get("cookie")], {
    headers: [["set-cookie", "theme=dark; Domain=apps.localhost; Path=/"], [
      "set-cookie",
      "batuta-visit=mine",
    ]],
  });
}

async function startProxy(cleanup: AsyncDisposableStack) {
  const site = await startSignInPages(cleanup);
  const { state } = site;
  const app = cleanup.use(
    Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, application),
  );
  const labels = { [LABEL_CLUSTER]: "one", [LABEL_CONNECTED]: "" };
  await putResource(state, ClusterMachineStatus, {
    id: "m",
    labels,
    spec: { managementAddress: "127.0.0.1" },
  });
  for (const id of ["web", "other"]) {
    await putResource(state, ExposedService, {
      id,
      labels: { ...labels, [LABEL_SERVICE_ALIAS]: id },
      spec: { port: app.addr.port },
    });
  }
  const visits = new WorkloadAuthenticator({
    ...site,
    origin: "http://apps.localhost",
    confirmations: createConfirmations(site.clock),
  });
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const stop = new AbortController();
  const net = { dial: (hostname: string, port: number) => dialTcp({ hostname, port }) };
  const serving = serveWorkloadProxy(listener, { ...site, visits, net, log, signal: stop.signal });
  cleanup.defer(() => (stop.abort(), serving));
  const send = (url: string, headers = {}, method = "GET") => {
    const { host, pathname, search } = new URL(url);
    return request({
      host: "127.0.0.1",
      port: listener.port,
      path: pathname + search,
      method,
      agent: false,
      headers: { host, ...headers },
    }).end();
  };
  const ask = async (...args: Parameters<typeof send>) => {
    const reply: IncomingMessage = (await once(send(...args), "response"))[0];
    const { location = "", "set-cookie": cookies = [] } = reply.headers;
    return {
      status: reply.statusCode,
      location,
      cookies,
      cookie: cookies[0]?.split(";")[0],
      body: await text(reply),
    };
  };
  /** Requests the service, and follows its redirect to the API server. */
  const approach = async ({ cookies }: TestBrowser, url: string) => {
    const { location: path, cookie } = await ask(url);
    const metadata = new Metadata([...cookies].flatMap((pair) => ["cookie", pair.join("=")]));
    const { status, headers } = visits.grant(
      { path, metadata, remoteAddress: "127.0.0.1" } as HttpRequest,
    );
    return { status, cookie, location: String(headers?.location) };
  };
  return { site, send, ask, approach };
}

const WEB = "http://web.apps.localhost/deep?link=1";

Deno.test("an exposed service requires read access to its cluster", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const { site, send, ask, approach } = await startProxy(cleanup);
  const person = await site.signedIn("ann@example.org");
  const way = await approach(person, WEB);
  const { cookie, location } = await ask(way.location, { cookie: way.cookie });
  strictEqual(location, WEB);

  await t.step("proxy and service cookies are isolated", async () => {
    const { body, cookies } = await ask(WEB, { cookie: `a=1; ${cookie}; ${way.cookie}` }, "POST");
    deepStrictEqual([JSON.parse(body), cookies], [["POST", "a=1"], ["theme=dark; Path=/"]]);
  });
  await t.step("an unauthenticated user signs in first", async () => {
    match((await approach(site.visitor(), WEB)).location, /^\/auth\/\?confirm=/);
    strictEqual((await ask(WEB, {}, "POST")).status, 401);
    strictEqual((await ask("http://web.example.org/", { cookie })).status, 404);
  });
  await t.step("a code works once in one browser, and a cookie on one host", async () => {
    strictEqual((await ask(way.location, { cookie: way.cookie })).status, 403);
    strictEqual(
      (await ask((await approach(person, WEB)).location, { cookie: way.cookie })).status,
      403,
    );
    strictEqual((await ask("http://other.apps.localhost/", { cookie })).status, 303);
    strictEqual(
      (await ask(WEB, { cookie, origin: "http://other.apps.localhost" }, "POST")).status,
      403,
    );
  });
  await t.step("a WebSocket closes when the role is removed", async () => {
    const upgrade = {
      connection: "Upgrade",
      upgrade: "websocket",
      "sec-websocket-version": "13",
      "sec-websocket-key": btoa("0123456789abcdef"),
    };
    const [, socket, head] = await once(send(WEB, { cookie, ...upgrade }), "upgrade");
    match(String(head.length > 0 ? head : await once(socket, "data")), /hello/);
    const closed = once(socket.resume(), "close");
    await setRole(site.state, "ann@example.org", "None");
    await closed;
    strictEqual((await ask(WEB, { cookie })).status, 403);
    strictEqual((await approach(person, WEB)).status, 403);
  });
  await t.step("the cookie ends with the session", async () => {
    await setRole(site.state, "ann@example.org", "Reader");
    strictEqual((await ask(WEB, { cookie })).status, 200);
    site.pass(8 * 60);
    strictEqual((await ask(WEB, { cookie })).status, 303);
  });
});
