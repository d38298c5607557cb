// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { listenTcp } from "../../../lib/rpc/stream/tcp.ts";
import { createAuthority, issue } from "../../../lib/rpc/stream/testing_certificates.ts";
import { wrapTlsServer } from "../../../lib/rpc/stream/tls.ts";
import { hasApiAt } from "./endpoint.ts";

Deno.test("hasApiAt() accepts only an API server with a certificate of the cluster", async () => {
  const [own, other] = [await createAuthority(), await createAuthority()];
  const pair = await issue(own, "CN=kube-apiserver", "kubernetes");
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const address = { hostname: "127.0.0.1", port: listener.port };
  const serving = (async () => {
    for await (const { stream } of listener) {
      await wrapTlsServer(stream, { ...pair, alpn: ["http/1.1"] })
        .then((secure) => secure.close(), () => {});
    }
  })();
  strictEqual(await hasApiAt(address, own.cert), true);
  strictEqual(await hasApiAt(address, other.cert), false);
  listener.close();
  await serving;
  strictEqual(await hasApiAt(address, own.cert), false);
});
