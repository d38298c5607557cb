// SPDX-License-Identifier: AGPL-3.0-or-later

// `openssl s_server` ends a response with a TLS close_notify, and keeps the TCP connection open.

import { strictEqual } from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { freeTcpPort } from "../support/ports.ts";
import { converge, openFolder, task } from "../../soulstack/soul/testing.ts";
import { endChild } from "../support/child_process.ts";

Deno.test("core.url downloads a response without a length from openssl s_server", async () => {
  using host = openFolder();
  await host.sh(
    "openssl req -x509 -newkey ed25519 -nodes -keyout server.pem -out server.pem -subj /CN=a 2>&1",
  );
  const address = `127.0.0.1:${freeTcpPort()}`;
  await using cleanup = new AsyncDisposableStack();
  const server = new Deno.Command("openssl", {
    args: ["s_server", "-WWW", "-accept", address],
    cwd: host.at("."),
    stdin: "null",
    stdout: "piped",
    stderr: "null",
  }).spawn();
  cleanup.defer(() => server.stdout.cancel());
  cleanup.defer(async () => void await endChild(server, "SIGKILL"));
  for await (const chunk of server.stdout.values({ preventCancel: true })) {
    if (new TextDecoder().decode(chunk).includes("ACCEPT")) break;
  }
  for (const size of [6, 300_000, 40_000_000]) {
    const content = randomBytes(size);
    Deno.writeFileSync(host.at("served"), content);
    const [url, path] = [`https://${address}/served`, host.at(`${size}`)];
    const loose = { allow_private: true, insecure_skip_verify: true, timeout: "30s" };
    const checksum = `sha256:${createHash("sha256").update(content).digest("hex")}`;
    await converge(host, task("url.fetched", { url, path, checksum, ...loose }));
    strictEqual(Deno.statSync(path).size, size);
  }
});
