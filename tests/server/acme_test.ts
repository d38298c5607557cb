// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests ACME against Pebble: the first order, renewals, and a takeover by another server. */

import {
  deepStrictEqual,
  match,
  notStrictEqual,
  ok,
  rejects,
  strictEqual,
} from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { systemClock } from "../../lib/base/clock.ts";
import { createGuardedClock } from "../../lib/base/guarded_clock.ts";
import { createLogger } from "../../lib/base/log.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import { findIssued } from "../../server/api/acme/renewal.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { type Server, startServer } from "../../server/serve.ts";
import { createCa, issueCertificate } from "../../talos/config/secrets/pki.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { freeTcpPort } from "../support/ports.ts";
import { within } from "../support/server_process.ts";
import { HAS_PEBBLE, type Pebble, startPebble } from "../support/pebble.ts";
import { makeHome } from "../support/sign_in_server.ts";

const [API, JOIN, PROXY] = ["batuta.example.test", "join.example.test", "kube.example.test"];

/** Returns the certificate of a port, after verifying it for a name. */
async function certificateAt(port: number, serverName: string, ca: string): Promise<string> {
  const stream = await dialTcp({ hostname: "127.0.0.1", port });
  const secured = await wrapTlsClient(stream, { ca, serverName, alpn: ["h2", "http/1.1"] });
  const serial = secured.peerCertificate?.serialNumber;
  secured.close();
  ok(serial !== undefined);
  return serial;
}

/** Servers that share a state, a clock that the test moves, and a log. */
function createSite(home: string, pebble: Pebble) {
  const site = { aheadMs: 0, lines: [] as string[], proxyPort: freeTcpPort() };
  const clock = createGuardedClock({ ...systemClock, nowMs: () => Date.now() + site.aheadMs });
  const log = createLogger({ level: "info", write: (line) => void site.lines.push(line) });
  Deno.writeTextFileSync(`${home}/key`, btoa("k".repeat(32)));
  const start = (host: string, acme: object = {}): Promise<Server> =>
    startServer(
      parseConfig(JSON.stringify({
        machineApiAdvertisedUrl: `https://${JOIN}:8090`,
        kubernetesReleases: { discover: false },
        wireguard: { enabled: false, advertisedEndpoint: `${JOIN}:50180` },
        api: { bindAddress: "127.0.0.1:0", advertisedUrl: `https://${API}`, directory: host },
        kubernetesProxy: {
          bindAddress: `127.0.0.1:${site.proxyPort}`,
          advertisedUrl: `https://${PROXY}`,
        },
        siderolink: { bindAddress: "127.0.0.1:0" },
        imageFactory: { baseUrl: "http://localhost:1" },
        state: { sqlite: { path: `${home}/state.sqlite` }, key: { file: `${home}/key` } },
        machineStore: { path: `${home}/machines.sqlite` },
        auth: { enabled: true },
        acme: { ...pebble.settings, ...acme },
      })),
      { log, clock },
    );
  const root = Deno.readTextFileSync(pebble.rootPath);
  return Object.assign(site, {
    start,
    root,
    /** Waits for the outcome of the next order. */
    async outcome(): Promise<string> {
      const find = () => site.lines.find((line) => /"msg":"acme /.test(line));
      await within(DEADLINE_MS, "an order ends", () => find() !== undefined);
      const line = find() ?? "";
      site.lines.length = 0;
      return line;
    },
    /** The serial number of the certificate, which all three ports must serve. */
    async served({ apiPort, provisionPort }: Server): Promise<string> {
      const serial = await certificateAt(apiPort, API, root);
      strictEqual(await certificateAt(provisionPort, JOIN, root), serial);
      strictEqual(await certificateAt(site.proxyPort, PROXY, root), serial);
      return serial;
    },
  });
}

/** The ACME library loads a second version of the X.509 library, with which it shares state. */
async function issuesClusterCertificates(): Promise<void> {
  for (const kind of ["ed25519", "ecdsa-p256"] as const) {
    const ca = await createCa({ kind, nowMs: Date.now() });
    const { crt } = await issueCertificate(ca, {
      commonName: "node",
      usages: ["digitalSignature"],
      extendedUsages: ["serverAuth"],
      notBeforeMs: Date.now(),
      lifetimeMs: 60_000,
    });
    ok(new X509Certificate(crt).verify(new X509Certificate(ca.crt).publicKey));
  }
}

Deno.test({
  name: "ACME issues and renews the certificate of three ports, and the state keeps it",
  ignore: !HAS_PEBBLE,
  fn: async () => {
    await using cleanup = new AsyncDisposableStack();
    const home = await makeHome(cleanup);
    const pebble = await startPebble(cleanup, `${home}/pebble`);
    const site = createSite(home, pebble);
    let server = await site.start(`${home}/first`);
    cleanup.defer(() => server.close());
    match(await site.outcome(), /acme certificate issued/);
    const first = await site.served(server);
    await issuesClusterCertificates();
    const leaf = new X509Certificate(findIssued(server.state)?.certificate ?? "");
    const endMs = Date.parse(leaf.validTo);
    ok((await server.registry.metrics()).includes(`{domain="${API}"} ${endMs / 1000}`));

    // Nothing answers the challenge at this address.
    await pebble.resolveTo("127.0.0.2");
    site.aheadMs = 0.7 * (endMs - Date.now());
    server.reloadCertificates();
    match(await site.outcome(), /acme-challenge.*acme order failed/);
    strictEqual(await site.served(server), first);

    await pebble.resolveTo("127.0.0.1");
    server.reloadCertificates();
    match(await site.outcome(), /acme certificate issued/);
    const second = await site.served(server);
    notStrictEqual(second, first);

    site.aheadMs = 0;
    await pebble.stop();
    await server.close();
    server = await site.start(`${home}/second`);
    strictEqual(await site.served(server), second);
    await server.close();
    deepStrictEqual(site.lines.filter((line) => /"msg":"acme /.test(line)), []);

    // Another directory needs an order. Older kubeconfigs trust only the built-in CA.
    const other = { kubernetesProxy: false, directoryUrl: `${pebble.settings.directoryUrl}2` };
    server = await site.start(`${home}/second`, other);
    match(await site.outcome(), /Cannot reach the ACME CA/);
    strictEqual(await certificateAt(server.apiPort, API, site.root), second);
    await certificateAt(site.proxyPort, API, Deno.readTextFileSync(`${home}/second/ca.pem`));
    await rejects(certificateAt(site.proxyPort, PROXY, site.root));
  },
});
