// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests the way from an empty directory to a running server, and the checks of a configuration. */

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { ensureOwnCertificate } from "../../server/api/own_certificate.ts";
import { checkHost } from "../../server/config/check_host.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { useFreePorts } from "../support/initialized_config.ts";
import { startSecured } from "../support/secured_server.ts";
import { ANN, batutaIn, CONFIRM_URL, makeHome, type Program } from "../support/sign_in_server.ts";

async function succeeds({ ended }: Program): Promise<string> {
  const { code, out, errors } = await ended;
  strictEqual(code, 0, errors);
  return out;
}

Deno.test("after init and serve, the first Admin gets a boot image, and SIGHUP reloads", async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = await makeHome(cleanup);
  const factory = cleanup.use(await startImageFactory());
  const batuta = batutaIn(cleanup, home);
  const flags = ["--domain", "localhost", "--dir", home, "--image-factory", factory.url, "--yes"];
  match(
    await succeeds(batuta("init", ...flags)),
    /ONE key[^]*recovery.key: move it there now[^]*50180\/UDP/,
  );
  const config = `${home}/batuta.yaml`;
  useFreePorts(config);
  const check = await batuta("serve", "--config", config, "--check-config").ended;
  deepStrictEqual([check.code, check.out], [0, `The configuration "${config}" is valid\n`]);

  const server = batuta("serve", "--config", config);
  const link = await server.prints(/https:\S+#link=\S+(?=\n)/);
  const caPem = await Deno.readTextFile(`${home}/data/api/ca.pem`);
  using ann = new TestBrowser({ url: new URL(link).origin, caPem });
  await ann.useLink(link, ANN);
  server.signal("SIGHUP");
  await server.prints(/tls certificate reloaded/);
  const login = batuta(
    "ctl",
    ...(await server.prints(/login \S+ --fingerprint \w{64}/)).split(" "),
  );
  await ann.answer(await login.prints(CONFIRM_URL));
  await succeeds(login);
  await within(
    DEADLINE_MS,
    "the factory's versions are offered",
    async () => /1\.13\.9/.test(await succeeds(batuta("ctl", "list", "talosversions"))),
  );
  const url = await succeeds(batuta("ctl", "media", "1.13.9"));
  match(url, new RegExp(`${factory.url}/image/\\w{64}/v1.13.9/metal-amd64.iso`));
  await within(
    DEADLINE_MS,
    "the image has a token that expires",
    async () =>
      /^media-\d{8} +\w+ +active +\d{4}-/m.test(await succeeds(batuta("ctl", "jointoken", "list"))),
  );
  strictEqual((await server.stop()).code, 0);
});

Deno.test("checkHost() warns about directories, keys, certificates and ports", async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = await makeHome(cleanup);
  const { port } = cleanup.use(Deno.listen({ hostname: "127.0.0.1", port: 0 })).addr;
  const { certificate, key } = await ensureOwnCertificate(home, ["a.example"], Date.now());
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "https://a.example:8090",
    wireguard: { enabled: false, advertisedEndpoint: "a.example:50180" },
    api: { bindAddress: `127.0.0.1:${port}`, tls: { certificate, key } },
    kubernetesProxy: { bindAddress: `127.0.0.1:${port}` },
    siderolink: { bindAddress: "127.0.0.1:0", tls: { certificate, key: `${home}/ca.key` } },
    state: { sqlite: { path: `${home}/none/state.sqlite` }, key: { file: certificate } },
  }));
  const expected = [
    /^state.sqlite.path: directory ".*none" does not exist/,
    /^state.key: .*must hold 32 bytes/,
    /^api.tls: .*is not valid for "localhost"/,
    /^siderolink.tls: .*is not the key of/,
    /^api.bindAddress: .*is in use/,
    /^kubernetesProxy.bindAddress: .*also the port of api.bindAddress/,
  ];
  const warnings = checkHost(config, home, Date.now());
  strictEqual(warnings.length, expected.length, warnings.join("\n"));
  for (const [index, pattern] of expected.entries()) match(warnings[index] ?? "", pattern);
  match(checkHost(config, home, Date.now() + 400 * 86_400_000).join("\n"), /api.tls: .*expired at/);
});

Deno.test("kind boltdb starts on SQLite with a notice, and a Bolt file is refused", async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = await makeHome(cleanup);
  const sample = parseConfig(`
machineApiAdvertisedUrl: grpc://batuta.example.org:8090
wireguard:
  advertisedEndpoint: batuta.example.org:50180
state:
  kind: boltdb
  boltdb:
    path: /var/lib/batuta/state.db
  key:
    env: BATUTA_STATE_KEY
`);
  match(sample.notices.join(), /"\/var\/lib\/batuta\/state.db" is a SQLite file/);
  const [path, file] = [`${home}/new/state.db`, `${home}/key`];
  await Deno.writeTextFile(file, btoa("k".repeat(32)));
  const document = {
    state: { kind: "boltdb", boltdb: { path }, key: { file } },
    machineStore: { path: `${home}/machines.sqlite` },
  };
  await (await startSecured(document))[Symbol.asyncDispose]();
  ok((await Deno.readTextFile(path)).startsWith("SQLite format 3"));
  const bolt = new Uint8Array(4096);
  bolt.set([4, 0, 0, 0, 0, 0, 0, 0, 0xed, 0xda, 0x0c, 0xed, 2], 8);
  await Deno.writeFile(path, bolt);
  await rejects(startSecured(document), /it is a BoltDB file/);
  deepStrictEqual(await Deno.readFile(path), bolt);
});
