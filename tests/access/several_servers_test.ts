// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** One sign-in and one command line for several servers. @module */

import assert from "node:assert/strict";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import { decodeServiceKey } from "../../access/signature/signer.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { ClusterMoveService } from "../../proto/gen/batuta/move_pb.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { followRedirects, startWithProvider } from "../support/oidc_provider.ts";
import { ANN, batutaIn, makeHome, startWithTls } from "../support/sign_in_server.ts";

Deno.test("one session at the OIDC provider signs a user in to two servers with one client", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { servers, desk } = await startWithProvider(cleanup, { serverCount: 2 });
  let cookies = new Map<string, string>();
  for (const [index, server] of servers.entries()) {
    const role = index === 0 ? "Admin" : "Reader";
    await server.as(ANN, role);
    using browser = new TestBrowser(server);
    for (const [name, value] of cookies) browser.cookies.set(name, value);
    assert.equal((await browser.view()).person, undefined);
    const { redirect = "" } = await browser.call("provider");
    await followRedirects(browser, redirect, /^https:.*\/auth\/(\?|$)/);
    assert.equal((await browser.view()).person?.role, role);
    cookies = browser.cookies;
  }
  assert.equal(desk.prompts, 1);
});

async function startContext(cleanup: AsyncDisposableStack, name: string) {
  const server = await startWithTls(cleanup);
  await server.stopControllers();
  await putResource(server.state, ClusterStatus, { id: `in-${name}`, spec: {} });
  await putResource(server.state, MachineStatus, { id: "m", spec: { cluster: `in-${name}` } });
  const { serviceKey, channel } = await server.as(ANN, "Operator");
  const key = {
    identity: ANN,
    armored: decodeServiceKey(serviceKey)?.privateKey,
    untilMs: Date.now() + 3_600_000,
  };
  return { url: server.url, serviceKey, channel, saved: { name, ca: server.caPem, key } };
}

Deno.test("commands span contexts, each with its own login only", async () => {
  await using cleanup = new AsyncDisposableStack();
  const [east, west] = [await startContext(cleanup, "east"), await startContext(cleanup, "west")];
  const home = await makeHome(cleanup);
  await Deno.mkdir(`${home}/batuta`);
  const save = (ofWest: object) => {
    const servers = {
      [east.url]: east.saved,
      [west.url]: ofWest,
      "http://127.0.0.1:1": { name: "down" },
    };
    Deno.writeTextFileSync(`${home}/batuta/logins.json`, JSON.stringify({ servers }));
  };
  const batuta = batutaIn(cleanup, home, { OMNI_SERVICE_ACCOUNT_KEY: west.serviceKey });
  const ctl = (line: string) => batuta("ctl", ...line.split(" ")).ended;
  save(west.saved);
  const table = await ctl("cluster list --contexts west,,east,west");
  assert.match(table.out, /^CONTEXT +NAME.*\nwest +in-west.*\neast +in-east.*\n$/, table.errors);
  assert.equal(table.code, 0);
  const partial = await ctl("machine list --all-contexts --cluster in-west -o json");
  assert.partialDeepStrictEqual(JSON.parse(partial.out), [{ context: "west", uuid: "m" }]);
  assert.match(partial.errors, /1 of 3 contexts:\s+down: Cannot reach/);
  assert.equal(partial.code, 1);
  const mistyped = await ctl("machine list --contexts east,west --cluster in-wets");
  assert.match(mistyped.errors, /Cannot find cluster "in-wets"/);
  assert.equal(mistyped.code, 1);
  assert.match(
    (await ctl("cluster move in-east --context east --to west")).errors,
    /Cannot find cluster "in-east"/,
  );

  // The key in the environment would be valid for this server.
  save({ ...west.saved, key: undefined });
  const names = await ctl("cluster list --contexts east,west -o name");
  assert.deepEqual([names.out, names.code], ["east/in-east\n", 1]);
  assert.match(
    (await ctl("cluster move a --context east --to west")).errors,
    /"west", which needs a saved login/,
  );
  await assert.rejects(
    createClient(ClusterMoveService, east.channel).send({ cluster: "a" }),
    /Admin/,
  );
});
