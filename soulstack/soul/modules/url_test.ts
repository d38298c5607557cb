// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { createHash } from "node:crypto";
import { createAuthority, issue } from "../../../lib/rpc/stream/testing_certificates.ts";
import { isPrivateAddress } from "../host/http.ts";
import { converge, expect, openFolder, refuse, task } from "../testing.ts";

const LOOPBACK = { hostname: "127.0.0.1", port: 0, onListen() {} };
const LOOSE = { allow_http: true, allow_private: true };

function addressOf({ addr }: { addr: Deno.NetAddr }, scheme = "http"): string {
  return `${scheme}://127.0.0.1:${addr.port}/`;
}

Deno.test("core.url downloads a changed file, and keeps the old file if the download is invalid", async () => {
  using host = openFolder();
  let [body, status] = ["one", 200];
  await using server = Deno.serve(LOOPBACK, () => new Response(body, { status }));
  const fetched = (more = {}) =>
    task("url.fetched", {
      url: `${addressOf(server)}?token=t`,
      path: host.at("f"),
      ...LOOSE,
      ...more,
    });
  await converge(host, fetched());
  body = "two";
  await converge(host, fetched(), "unknown");
  const checksum = `sha512:${createHash("sha512").update("three").digest("hex").toUpperCase()}`;
  await refuse(host, fetched({ checksum }), /url.checksum.*\?REDACTED/, "changed");
  body = "three";
  await converge(host, fetched({ checksum }));
  status = 404;
  await converge(host, fetched({ checksum, mode: "0755" }));
  await refuse(host, fetched(), /HTTP status is 404/, "unknown");
  await refuse(host, fetched({ allow_http: false }), /not_https/);
  await refuse(host, fetched({ allow_private: false }), /private_address/);
  await refuse(
    host,
    fetched({ allow_private: false, url: `http://localhost:${server.addr.port}` }),
    /private_address/,
    "unknown",
  );
  strictEqual(await host.sh("ls -A; cat f"), "f\nthree");
});

Deno.test("core.url leaves no file after a truncated or stalled response", async () => {
  using host = openFolder();
  for (const isCut of [true, false]) {
    using listener = Deno.listen(LOOPBACK);
    const served = (async () => {
      using connection = await listener.accept();
      await connection.read(new Uint8Array(4096));
      await connection.write(
        new TextEncoder().encode(
          `HTTP/1.1 200 OK\r\n${isCut ? "Content-Length: 9\r\n" : ""}\r\npart`,
        ),
      );
      if (!isCut) await connection.read(new Uint8Array(1));
    })().catch(() => {});
    const params = {
      url: addressOf(listener),
      path: host.at("f"),
      ...LOOSE,
      timeout: isCut ? "1m" : "200ms",
    };
    await refuse(
      host,
      task("url.fetched", params),
      isCut ? /request_failed/ : /url.timeout/,
      "changed",
    );
    listener.close();
    await served;
  }
});

Deno.test("core.http checks the status, and does not forward headers to another origin", async () => {
  using host = openFolder();
  await using echo = Deno.serve(
    LOOPBACK,
    (request) => new Response(request.headers.get("x-key") ?? "-".repeat(200_000)),
  );
  await using away = Deno.serve(
    LOOPBACK,
    ({ url }) => Response.redirect(url.endsWith("loop") ? url : addressOf(echo)),
  );
  const probe = (url: string, more = {}) =>
    task("http.probe", { url, headers: { "X-Key": "k" }, ...LOOSE, ...more });
  const events = await expect(host, "ok ok ok failed", [
    probe(addressOf(echo)),
    probe(addressOf(away)),
    probe(addressOf(away), { status_codes: [302], method: "HEAD" }),
    probe(addressOf(echo), { status_codes: [204] }),
  ]);
  deepStrictEqual(
    events.map(({ registerData: r }) => [r?.status, String(r?.body).length, r?.truncated]),
    [[200, 1, false], [200, 65_536, true], [302, 0, false], [200, 1, false]],
  );
  await refuse(host, probe(`${addressOf(away)}loop`), /redirects/, "unknown");
});

Deno.test("core.http rejects an untrusted certificate, and a redirect from HTTPS to HTTP", async () => {
  using host = openFolder();
  const { cert, key } = await issue(await createAuthority(), "CN=server");
  await using plain = Deno.serve(LOOPBACK, () => new Response());
  await using server = Deno.serve({
    ...LOOPBACK,
    cert,
    key: key.replaceAll("ED25519 ", ""),
  }, () => Response.redirect(addressOf(plain)));
  const params = { url: addressOf(server, "https"), allow_private: true };
  await refuse(host, task("http.probe", params), /certificate/i, "unknown");
  await refuse(
    host,
    task("http.probe", { ...params, insecure_skip_verify: true }),
    /not_https/,
    "unknown",
  );
});

Deno.test("isPrivateAddress() recognizes private networks in every notation", () => {
  const inner =
    "0.0.0.0 10.1.2.3 172.31.0.1 169.254.1.1 100.64.0.1 :: ::1 fe80::1%eth0 FD00::1 ::ffff:10.0.0.1 64:ff9b::a00:1 2002:a00:1::"
      .split(" ");
  deepStrictEqual(
    [...inner, "203.0.113.1", "2001:db8::1", "::ffff:203.0.113.1"].filter(isPrivateAddress),
    inner,
  );
});
