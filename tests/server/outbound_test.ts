// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { callS3 } from "../../adapters/backups/s3_client.ts";
import { fetchBuffered } from "../../lib/base/http_client.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { createAuthority, issue } from "../../lib/rpc/stream/testing_certificates.ts";
import { connectImageFactory } from "../../server/api/schematics.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { startServer } from "../../server/serve.ts";

const LOOPBACK = { hostname: "127.0.0.1", port: 0, onListen: () => {} };

Deno.test("outbound.caBundle lets the server reach an image factory and S3 with a private CA", async () => {
  await using cleanup = new AsyncDisposableStack();
  const authority = await createAuthority();
  const { cert, key } = await issue(authority, "CN=origin");
  const tls = { ...LOOPBACK, cert, key: key.replaceAll("ED25519 ", "") };
  const origin = cleanup.use(
    Deno.serve(tls, () => Response.json(["v1.12.0"], { headers: { etag: "e" } })),
  );
  const baseUrl = `https://127.0.0.1:${origin.addr.port}`;
  const { signal } = new AbortController();
  const versions = () => connectImageFactory({ baseUrl }).versions(signal);
  await rejects(versions(), /cannot be reached/);
  const caBundle = cleanup.adopt(await Deno.makeTempFile(), (path) => Deno.remove(path));
  await Deno.writeTextFile(caBundle, authority.cert.replaceAll("\n", "\r\n"));
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://127.0.0.1:8090",
    kubernetesReleases: { discover: false },
    wireguard: { enabled: false, advertisedEndpoint: "127.0.0.1:50180" },
    api: { bindAddress: "127.0.0.1:0" },
    siderolink: { bindAddress: "127.0.0.1:0", allowLocalAdvertised: true },
    state: { kind: "memory" },
    imageFactory: { baseUrl, pxeBaseUrl: baseUrl },
    outbound: { caBundle },
  }));
  cleanup.defer((await startServer(config, { log: silentLogger })).close);
  deepStrictEqual(await versions(), ["1.12.0"]);
  const keys = { accessKeyId: "id", secretAccessKey: "secret", sessionToken: "" };
  const bucket = { ...keys, endpoint: baseUrl, bucket: "backups", region: "" };
  strictEqual((await callS3(bucket, { method: "GET" }, signal)).etag, "e");
});

Deno.test("fetchBuffered() limits size and time, and follows no redirect", async () => {
  const release = Promise.withResolvers<Response>();
  await using origin = Deno.serve(
    LOOPBACK,
    ({ url }) =>
      url.endsWith("/slow")
        ? release.promise
        : new Response("moved", { status: 302, headers: { location: "/slow" } }),
  );
  const url = `http://127.0.0.1:${origin.addr.port}`;
  try {
    strictEqual(await (await fetchBuffered(url, { maxBytes: 5 })).text(), "moved");
    await rejects(fetchBuffered(url, { maxBytes: 4 }), { code: "resourceExhausted" });
    await rejects(fetchBuffered(`${url}/slow`, { timeoutMs: 20 }), { code: "deadlineExceeded" });
  } finally {
    release.resolve(new Response());
  }
});

Deno.test("a client with its own connection pool uses the proxy of the environment", async () => {
  await using origin = Deno.serve(LOOPBACK, () => new Response("direct"));
  await using proxy = Deno.serve(LOOPBACK, () => new Response("proxied"));
  const script = `import * as http from "${import.meta.resolve("../../lib/base/http_client.ts")}";
    const request = { client: http.createHttpClient() };
    const response = await http.fetchBuffered("http://127.0.0.1:${origin.addr.port}", request);
    Deno.stdout.writeSync(await response.bytes());`;
  for (const [NO_PROXY, expected] of [["", "proxied"], ["127.0.0.1", "direct"]] as const) {
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", "--no-config", script],
      env: { HTTP_PROXY: `http://127.0.0.1:${proxy.addr.port}`, NO_PROXY, no_proxy: NO_PROXY },
    }).output();
    strictEqual(new TextDecoder().decode(stdout), expected);
  }
});
