// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server that serves a former URL beside its advertised URL. @module */

import assert from "node:assert/strict";
import { enrol } from "../../access/accounts/testing.ts";
import { AddressService } from "../../proto/gen/batuta/address_pb.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import { acmeNamesOf } from "../../server/config/api_url.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { freeTcpPort } from "../support/ports.ts";
import { startSecured } from "../support/secured_server.ts";

Deno.test("clients keep working at a former URL and are listed, and browsers are redirected", async () => {
  await using cleanup = new AsyncDisposableStack();
  const directory = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const port = freeTcpPort();
  const [own, local, old] = ["new.example.org", "localhost", "old.example.org"].map((host) =>
    `https://${host}:${port}`
  );
  const server = cleanup.use(
    await startSecured({
      api: {
        bindAddress: `127.0.0.1:${port}`,
        advertisedUrl: own,
        formerUrls: [local, old],
        directory,
      },
      kubernetesProxy: { bindAddress: "127.0.0.1:0" },
    }),
  );
  const ca = server.caPem ?? "";
  const client = cleanup.use(Deno.createHttpClient({ caCerts: [ca] }));
  const page = await fetch(`${local}/auth/?again`, { client, redirect: "manual" });
  await page.body?.cancel();
  assert.equal(page.headers.get("location"), `${own}/auth/?again`);
  const discovery = await fetch(`${local}/oidc/.well-known/openid-configuration`, { client });
  assert.equal((await discovery.json()).issuer, `${local}/oidc`);

  const channel = createChannel({
    dial: async () =>
      wrapTlsClient(await dialTcp({ hostname: "127.0.0.1", port }), {
        ca,
        serverName: "old.example.org",
      }),
    authority: `OLD.example.org:${port}`,
    sign: (await enrol(server.state, "ann@example.org", "Operator")).sign,
  });
  cleanup.defer(() => channel.close());
  await createRemoteState(channel).list(Cluster);
  await assert.rejects(createClient(AddressService, channel).listUses({}), /Admin/);
  const admin = await server.as("root@example.org", "Admin");
  const { uses } = await createClient(AddressService, admin.channel).listUses({});
  assert.deepEqual(uses.map(({ kind, name, address }) => [kind, name, address]), [
    ["client", "ann@example.org", old],
  ]);
});

Deno.test("the ACME certificate covers former names, and one port serves one scheme", () => {
  const parse = (formerMachineApiUrls: string[]) =>
    parseConfig(JSON.stringify({
      machineApiAdvertisedUrl: "https://new.example.org:8443",
      formerMachineApiUrls,
      wireguard: { advertisedEndpoint: "new.example.org:50180" },
      api: {
        advertisedUrl: "https://new.example.org",
        formerUrls: ["https://old.example.org", "https://192.0.2.1"],
      },
      acme: { enabled: true },
      state: { kind: "memory" },
    }));
  assert.deepEqual(
    acmeNamesOf(parse(["grpc://plain.example.org:8090", "https://join.example.org:8443"])),
    [
      "new.example.org",
      "join.example.org",
      "old.example.org",
    ],
  );
  assert.throws(
    () => parse(["grpc://old.example.org:8443"]),
    /formerMachineApiUrls\[0\].*another port/,
  );
});
