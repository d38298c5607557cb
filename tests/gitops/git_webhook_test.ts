// SPDX-License-Identifier: AGPL-3.0-or-later

import { equal, match } from "node:assert/strict";
import { createHmac } from "node:crypto";
import { MachineClass } from "../../resources/machine/machine.ts";
import { within } from "../support/server_process.ts";
import { machineClass } from "./definitions.ts";
import { startSourceSite } from "./git_source_site.ts";

Deno.test("a signed webhook starts a sync, and any other request is refused", async () => {
  await using site = await startSourceSite();
  const added = await site.client.add({ ...site.request(), webhook: true });
  const secret = added.webhookSecret;
  await site.add({ path: "none" }, "plain");
  await site.sync();
  const body = JSON.stringify({ commits: "x".repeat(100_000) });
  const sign = (key: string) => createHmac("sha256", key).update(body).digest("hex");
  const url = site.server.endpoint + new URL(added.webhookUrl).pathname;
  for (const http2 of [false, true]) {
    using client = Deno.createHttpClient({ http1: !http2, http2 });
    const post = async (headers: Record<string, string>, to = url, text = body) => {
      const reply = await fetch(to, { method: "POST", body: text, headers, client });
      await reply.body?.cancel();
      return reply.status;
    };
    equal(await post({}), 401);
    equal(await post({ "x-hub-signature-256": `sha256=${sign("wrong")}` }), 401);
    equal(await post({ "x-gitea-signature": sign(secret) }, url, `${body} `), 401);
    equal(await post({ "x-gitlab-token": secret.slice(1) }), 401);
    for (const name of ["plain", "missing"]) {
      equal(await post({ "x-gitea-signature": sign("") }, url.replace(/\w+$/, name)), 401);
    }
    const id = http2 ? "second" : "first";
    await site.repository.commit({ [`fleet/${id}.yaml`]: machineClass(id) });
    equal(await post({ "x-hub-signature-256": `sha256=${sign(secret)}` }), 200);
    equal(await post({ "x-gitea-signature": sign(secret) }), 200);
    equal(await post({ "x-gitlab-token": secret }), 200);
    await within(60_000, "the push is applied", () => !!site.metadataOf(MachineClass, id));
  }
  using connection = await Deno.connect({ hostname: "127.0.0.1", port: site.server.apiPort });
  const head = "POST /webhooks/git/fleet HTTP/1.1\r\nhost: a\r\ncontent-length: 524289\r\n\r\n";
  await connection.write(new TextEncoder().encode(head));
  match(await new Response(connection.readable).text(), /^HTTP\/1.1 413/);
});
