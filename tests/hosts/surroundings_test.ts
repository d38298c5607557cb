// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tests `soulctl apply` with an HTTP proxy, an SSH agent, and a state file behind a symlink.
 *
 * @module
 */

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { join } from "node:path";
import { writeProgram } from "../../lib/base/write_program.ts";
import { createAuthority, issue } from "../../lib/rpc/stream/testing_certificates.ts";
import { PERMISSIONS } from "../../cli/runtime_flags.js";
import { ROOT } from "../../scripts/tree.ts";
import { noop, scenario } from "../../soulstack/destiny/testing.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { writeFiles } from "../support/write_files.ts";

const LOOPBACK = { hostname: "127.0.0.1", port: 0, onListen() {} };

async function apply(
  folder: string,
  env: Record<string, string>,
  ...more: string[]
): Promise<string> {
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "-q",
      ...PERMISSIONS,
      join(ROOT, "main.ts"),
      "soulctl",
      "apply",
      folder,
      "go",
      ...more,
    ],
    env,
  }).output();
  return await new Blob([stdout, stderr]).text();
}

/** A test proxy that forwards every request to one of two local ports, whatever its host name. */
async function serveProxy(
  client: Deno.Conn,
  plain: number,
  secure: number,
  heads: string[],
): Promise<void> {
  const buffer = new Uint8Array(4096);
  const bytes = buffer.subarray(0, await client.read(buffer) ?? 0);
  const head = new TextDecoder().decode(bytes);
  heads.push(head);
  const isTunnel = head.startsWith("CONNECT");
  const server = await Deno.connect({ ...LOOPBACK, port: isTunnel ? secure : plain });
  const status = head.includes("denied") ? "403 Forbidden" : "200 OK";
  if (!isTunnel) await server.write(bytes);
  else if (!head.includes("silent")) {
    await client.write(new TextEncoder().encode(`HTTP/1.1 ${status}\r\n\r\n`));
  }
  await Promise.allSettled([
    client.readable.pipeTo(server.writable),
    server.readable.pipeTo(client.writable),
  ]);
}

Deno.test("requests go through the proxy of the environment, and check the certificate behind it", async () => {
  using host = openFolder();
  const authority = await createAuthority();
  const { cert, key } = await issue(authority, "CN=server", "files.test");
  await using plain = Deno.serve(LOOPBACK, () => new Response("plain"));
  await using secure = Deno.serve(
    { ...LOOPBACK, cert, key: key.replaceAll("ED25519 ", "") },
    ({ headers }) => new Response(headers.get("proxy-authorization") ?? "s".repeat(3e6)),
  );
  const listener = Deno.listen(LOOPBACK);
  const heads: string[] = [];
  const served = Array.fromAsync(
    listener,
    (client) => serveProxy(client, plain.addr.port, secure.addr.port, heads),
  );
  const load = (name: string, url: string, keys = "", timeout = "1m") =>
    `{module: core.url.fetched, params: {url: '${url}', path: ${
      host.at(name)
    }, timeout: ${timeout}, allow_http: true, allow_private: true}, ${keys}}`;
  writeFiles(host.at(""), {
    "ca.pem": authority.cert,
    ...scenario([
      load("a", "http://files.test/a"),
      load("b", "https://files.test/b"),
      load("c", `http://127.0.0.1:${plain.addr.port}`),
      load("d", "https://other.test", "register: r"),
      load("d", "https://denied.test", "onfail: [r]"),
      load("d", "https://silent.test", "onfail: [r]", "300ms"),
    ]),
  });
  const proxy = `user:marked%40@127.0.0.1:${listener.addr.port}`;
  const said = await apply(host.at(""), {
    http_proxy: proxy,
    https_proxy: `http://${proxy}`,
    no_proxy: "direct.test",
    SSL_CERT_FILE: host.at("ca.pem"),
  });
  listener.close();
  await served;
  match(said, /other\.test.*cert[^]*proxy.*403[^]*url\.timeout[^]*^3 changed/m);
  doesNotMatch(said, /marked/);
  strictEqual(await host.sh("cat a c; wc -c <b"), "plainplain3000000");
  deepStrictEqual(heads.slice(0, 3).map((head) => head.split(" HTTP")[0]), [
    "GET http://files.test/a",
    "CONNECT files.test:443",
    "CONNECT other.test:443",
  ]);
  ok(heads.slice(0, 3).every((head) => head.includes(btoa("user:marked@"))));
});

Deno.test("a state file behind a symlink is locked and written at the link's target", async () => {
  using host = openFolder();
  writeFiles(host.at(""), {
    ...scenario(
      [`{module: core.line.present, params: {path: ${host.at("old")}, line: b}}`],
      "state_changes: [{set: a, value: 2}]",
    ),
    "old": "a",
    "kept/state": '{"service":"app","incarnation":"app","state_schema_version":1,"state":{"a":1}}',
  });
  await host.sh("ln -s kept/state link");
  match(await apply(host.at(""), {}, "--state", host.at("link")), /^1 changed/m);
  match(await host.sh("test -L link; ls kept; cat kept/state"), /state\.lock[^]*"a": 2/);
});

Deno.test("git gets the operator's SSH agent", async () => {
  using host = openFolder();
  writeFiles(
    host.at(""),
    scenario([
      `{module: core.git.cloned, params: {repo: ${host.at("a")}, path: ${host.at("b")}}}`,
    ]),
  );
  Deno.mkdirSync(host.at("bin"));
  writeProgram(host.at("bin/git"), '#!/bin/sh\necho "agent at $SSH_AUTH_SOCK"; exit 1');
  match(
    await apply(host.at(""), { PATH: host.at("bin"), SSH_AUTH_SOCK: host.at("socket") }),
    /agent at .*socket/,
  );
});

Deno.test("a run on a host without the coven says that it did nothing", async () => {
  using host = openFolder();
  writeFiles(host.at(""), scenario([noop("a", "on: [web]")]));
  match(await apply(host.at(""), {}), /Every task was skipped.*--coven/);
});
