// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta serve` works with the permissions that it derives, and cannot exceed them. */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { parse } from "yaml";
import { realPathOf } from "../../lib/cosi/store/real_path.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { serverPermissionsOf } from "../../server/config/permissions.ts";
import { HAS_PEBBLE, startPebble } from "../support/pebble.ts";
import { freeTcpPort, freeUdpPort } from "../support/ports.ts";
import { batutaIn, makeHome } from "../support/sign_in_server.ts";

/** Writes the key and returns the configuration of a server whose data is in `HOME/data`. */
function prepare(home: string) {
  Deno.mkdirSync(`${home}/data`);
  Deno.writeTextFileSync(`${home}/key`, btoa("k".repeat(32)));
  const [join, port] = [`127.0.0.1:${freeTcpPort()}`, freeUdpPort()];
  return {
    machineApiAdvertisedUrl: `grpc://${join}`,
    kubernetesReleases: { discover: false },
    api: { bindAddress: `127.0.0.1:${freeTcpPort()}` },
    kubernetesProxy: { bindAddress: "127.0.0.1:0" },
    siderolink: { bindAddress: join, allowLocalAdvertised: true },
    wireguard: { enabled: false, port, advertisedEndpoint: `127.0.0.1:${port}` },
    imageFactory: { baseUrl: "http://localhost:1" },
    compression: { download: false },
    ui: { enabled: false },
    state: { sqlite: { path: `${home}/data/state.sqlite` }, key: { file: `${home}/key` } },
    machineStore: { path: `${home}/data/machines.sqlite` },
    permissions: { allowedHosts: [] as string[] },
  };
}

Deno.test("the permissions of a server refuse all that its configuration does not name", async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = await makeHome(cleanup);
  const permissions = serverPermissionsOf(parseConfig(JSON.stringify(prepare(home))), {
    credentialsDirectory: undefined,
    programFiles: [fileURLToPath(new URL("../..", import.meta.url))],
    realPathOf,
  });
  await Deno.writeTextFile(`${home}/other`, "");
  const probe = new Worker(new URL("./permissions_probe.ts", import.meta.url), {
    type: "module",
    deno: { permissions },
  });
  cleanup.defer(() => probe.terminate());
  const reply = new Promise((resolve) => probe.onmessage = ({ data }) => resolve(data));
  probe.postMessage({ home, closedPort: freeTcpPort() });
  deepStrictEqual(await reply, {
    "write data": "done",
    "read key": "done",
    "load libraries": "done",
    "write key": "refused",
    "read other": "refused",
    "link other": "refused",
    "read variable": "refused",
    "run program": "refused",
    "connect": "refused",
  });
});

Deno.test("a server connects only to allowed hosts, and still answers its clients", async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = await makeHome(cleanup);
  const received: string[] = [];
  const listen = (name: string) => {
    const options = { hostname: "127.0.0.1", port: 0, onListen() {} };
    const { addr } = cleanup.use(Deno.serve(options, () => new Response(`${received.push(name)}`)));
    return `http://127.0.0.1:${addr.port}/hook`;
  };
  const urls = { allowed: listen("allowed"), other: listen("other") };
  const [base, ntpPort] = [prepare(home), freeUdpPort()];
  // The state is a link to another directory, which gets its journal and its lock file.
  await Deno.mkdir(`${home}/disk`);
  await Deno.symlink(`${home}/disk/state.sqlite`, base.state.sqlite.path);
  const config = `${home}/batuta.yaml`;
  await Deno.writeTextFile(
    config,
    JSON.stringify({
      ...base,
      wireguard: { ...base.wireguard, enabled: true },
      ntp: { enabled: true, bindAddress: `127.0.0.1:${ntpPort}` },
      registry: { enabled: true, bindAddress: "127.0.0.1:0", directory: `${home}/new/images` },
      kms: { enabled: true },
      permissions: { allowedHosts: [urls.allowed] },
    }),
  );
  const batuta = batutaIn(cleanup, home);
  const printed = parse(
    (await batuta("serve", "--config", config, "--print-permissions").ended).out,
  );
  deepStrictEqual(printed.write, ["data", "disk", "new/images"].map((name) => `${home}/${name}`));
  ok(printed.net.includes(new URL(urls.allowed).host));

  const server = batuta("serve", "--config", config);
  await server.prints(/"unrestricted: none"/);
  const notification = (...args: string[]) =>
    batuta("ctl", "--endpoint", `http://${base.api.bindAddress}`, "notification", ...args).ended;
  for (const [name, url] of Object.entries(urls)) {
    const added = await notification("create", name, "--type", "webhook", "--url", url);
    strictEqual(added.code, 0, added.errors);
  }
  strictEqual((await notification("test", "allowed")).code, 0);
  match((await notification("test", "other")).errors, /permissions\.allowedHosts/);
  deepStrictEqual(received, ["allowed"]);

  const client = Deno.listenDatagram({ transport: "udp", hostname: "127.0.0.1", port: 0 });
  cleanup.defer(() => client.close());
  const request = new Uint8Array(48).fill(0x23, 0, 1).fill(1, 40);
  await client.send(request, { transport: "udp", hostname: "127.0.0.1", port: ntpPort });
  strictEqual((await client.receive())[0].length, 48);
  strictEqual((await server.stop()).code, 0);
});

Deno.test({
  name: "a server with allowed hosts orders an ACME certificate, and replaces it",
  ignore: !HAS_PEBBLE,
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const home = await makeHome(cleanup);
    const pebble = await startPebble(cleanup, `${home}/pebble`);
    const [base, config] = [prepare(home), `${home}/batuta.yaml`];
    using client = Deno.createHttpClient({ caCerts: [await Deno.readTextFile(pebble.rootPath)] });
    // A further name makes a renewal due, without a wait for the certificate's age.
    for (const formerUrls of [[], ["https://localhost"]]) {
      const api = { ...base.api, advertisedUrl: "https://batuta.example.test", formerUrls };
      const document = { ...base, api, auth: { enabled: true }, acme: pebble.settings };
      await Deno.writeTextFile(config, JSON.stringify(document));
      const server = batutaIn(cleanup, home)("serve", "--config", config);
      match(await server.prints(/"msg":"acme .*/), /acme certificate issued/);
      if (formerUrls.length > 0) {
        const url = `https://${api.bindAddress.replace("127.0.0.1", "localhost")}/healthz`;
        await (await fetch(url, { client })).text();
      }
      strictEqual((await server.stop()).code, 0);
    }
  },
});
