// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The setup of the manual's high availability page, on loopback: three etcd members, two servers
 * and nginx. The configurations come from the page, with other addresses and paths.
 *
 * @module
 */

import { ok } from "node:assert/strict";
import { parseDocument } from "yaml";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { createCa, issueCertificate } from "../../talos/config/secrets/pki.ts";
import { makeHome } from "../support/sign_in_server.ts";
import { openTerminal, type Started, type Terminal } from "../support/terminal.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { freeTcpPort, freeUdpPort } from "../support/ports.ts";
import { JOIN_TOKEN, TALOS_VERSION, within } from "../support/server_process.ts";
import { readExample, readExampleFile, replaceTexts } from "../support/manual_pages.ts";

const PAGE = "docs/install/high-availability.md";
const PROGRAM = Deno.env.get("BATUTA_TEST_PROGRAM") || "batuta";

/** Longer than the default, so that a stall of a busy machine causes no failover. */
export const LEASE_TTL = Deno.env.get("BATUTA_LEASE_TTL") ?? "20s";

/** The Talos version that the servers offer as an upgrade. */
export const NEXT_VERSION = "1.13.9";

interface Site {
  readonly cleanup: AsyncDisposableStack;
  readonly home: string;
  readonly terminal: Terminal;
  /** The ports of nginx. The servers use the same TCP ports on their own addresses. */
  readonly ports: Readonly<Record<"api" | "kubernetes" | "join" | "wireguard", number>>;
  /** WireGuard listens on all addresses, so on one host each server needs its own UDP port. */
  readonly hosts: readonly { readonly address: string; readonly udpPort: number }[];
}

/** Writes one certificate for etcd, its clients and the API. Returns the CA. */
async function writeCertificates(home: string): Promise<string> {
  const nowMs = Date.now() - 60_000;
  const ca = await createCa({ kind: "ecdsa-p256", organization: "test", nowMs });
  const { crt, key } = await issueCertificate(ca, {
    commonName: "batuta",
    dnsNames: ["localhost"],
    ipAddresses: ["127.0.0.1"],
    usages: ["digitalSignature"],
    extendedUsages: ["serverAuth", "clientAuth"],
    notBeforeMs: nowMs,
    lifetimeMs: 86_400_000,
  });
  const files = { "ca.pem": ca.crt, "client.pem": crt, "client.key": key };
  for (const [name, text] of Object.entries(files)) Deno.writeTextFileSync(`${home}/${name}`, text);
  return ca.crt;
}

/** Starts three members that require client certificates, and returns their client URLs. */
async function startEtcdCluster({ cleanup, terminal }: Site): Promise<string[]> {
  const members = ["a", "b", "c"].map((name) => ({
    name,
    client: `https://127.0.0.1:${freeTcpPort()}`,
    peer: `http://127.0.0.1:${freeTcpPort()}`,
  }));
  const started = members.map(({ name, client, peer }) =>
    cleanup.use(terminal.start([
      `etcd --name=${name} --listen-client-urls=${client} --advertise-client-urls=${client}`,
      `--listen-peer-urls=${peer} --initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=${members.map((each) => `${each.name}=${each.peer}`).join()}`,
      "--client-cert-auth --trusted-ca-file=ca.pem --cert-file=client.pem --key-file=client.key",
      "--heartbeat-interval=500 --election-timeout=5000",
    ].join(" ")))
  );
  for (const member of started) await member.sees(/ready to serve client requests/);
  return members.map(({ client }) => client);
}

function startServer(
  { cleanup, home, terminal, ports }: Site,
  { address, udpPort }: Site["hosts"][number],
  endpoints: readonly string[],
  factory: string,
): Started {
  const document = parseDocument(replaceTexts(readExample(PAGE, "kind: etcd"), {
    "0.0.0.0:8443": `${address}:${ports.api}`,
    "batuta.example.org:8443": `127.0.0.1:${ports.api}`,
    "batuta.example.org:8090": `127.0.0.1:${ports.join}`,
    "batuta.example.org:50180": `127.0.0.1:${ports.wireguard}`,
    "/etc/batuta/tls/fullchain.pem": `${home}/client.pem`,
    "/etc/batuta/tls/privkey.pem": `${home}/client.key`,
    "/etc/batuta/etcd": home,
  }));
  Deno.mkdirSync(`${home}/${address}`);
  const keys = {
    "state.etcd.endpoints": endpoints,
    "state.etcd.leaseTtl": LEASE_TTL,
    "api.tls.certificateAuthority": `${home}/ca.pem`,
    "api.directory": `${home}/${address}/api`,
    "machineStore.path": `${home}/${address}/machines.sqlite`,
    "kubernetesProxy.bindAddress": `${address}:${ports.kubernetes}`,
    "siderolink.bindAddress": `${address}:${ports.join}`,
    "siderolink.allowLocalAdvertised": true,
    "siderolink.initialJoinToken": JOIN_TOKEN,
    "wireguard.mode": "user",
    "wireguard.port": udpPort,
    "compression.download": false,
    "kubernetesReleases.discover": false,
    "ui.enabled": false,
    "serviceAccountKeyType": "ecdsa-p256",
    imageFactory: { baseUrl: factory, pxeBaseUrl: factory },
    talosVersions: [TALOS_VERSION, NEXT_VERSION]
      .map((version) => ({ version, kubernetes: ["1.34.1"] })),
  };
  for (const [key, value] of Object.entries(keys)) document.setIn(key.split("."), value);
  Deno.writeTextFileSync(`${home}/${address}.yaml`, String(document));
  return cleanup.use(terminal.start(`${PROGRAM} serve --config ${address}.yaml`));
}

async function startLoadBalancer({ cleanup, home, terminal, ports, hosts }: Site): Promise<void> {
  const active = { "/etc/nginx/batuta-active.conf": `${home}/active.conf` };
  const nginx = `nginx -e stderr -c ${home}/nginx.conf`;
  const udp = hosts.map(({ address, udpPort }) => `UDP${address} 127.0.0.1:${udpPort};`).join(" ");
  const config = replaceTexts(readExampleFile("failover/nginx.conf"), {
    ...active,
    "pid /run/nginx.pid;": `pid ${home}/nginx.pid; daemon off;`,
    "listen 8443": `listen 127.0.0.1:${ports.api}`,
    "listen 8095": `listen 127.0.0.1:${ports.kubernetes}`,
    "listen 8090": `listen 127.0.0.1:${ports.join}`,
    "listen 50180": `listen 127.0.0.1:${ports.wireguard}`,
    "proxy_pass $batuta:$server_port": "proxy_pass $target",
    "stream {": `stream { map $protocol$batuta $target { ${udp} default $batuta:$server_port; }`,
  });
  const script = replaceTexts(readExampleFile("failover/follow-active.sh"), {
    ...active,
    "192.0.2.11 192.0.2.12": hosts.map(({ address }) => address).join(" "),
    "batuta.example.org:8443": `127.0.0.1:${ports.api}`,
    "nginx -s": `${nginx} -s`,
  });
  Deno.writeTextFileSync(`${home}/nginx.conf`, config);
  Deno.writeTextFileSync(`${home}/follow.sh`, script);
  // The first reload fails, because nginx is not running yet.
  await cleanup.use(terminal.start("sh follow.sh")).sees(/nginx\.pid/);
  cleanup.use(terminal.start(nginx));
  await within(
    DEADLINE_MS,
    "nginx forwards requests",
    async () =>
      (await terminal.start(`curl -fs https://127.0.0.1:${ports.api}/readyz`).ended).code === 0,
  );
}

/** Starts everything, and waits until one server is active and the other is a standby. */
export async function startFailoverSite(cleanup: AsyncDisposableStack) {
  const home = await makeHome(cleanup);
  const caPem = await writeCertificates(home);
  Deno.writeTextFileSync(`${home}/state-key`, btoa("k".repeat(32)), { mode: 0o600 });
  const terminal = openTerminal(home, {
    CREDENTIALS_DIRECTORY: home,
    CURL_CA_BUNDLE: `${home}/ca.pem`,
  });
  const [api, kubernetes, join] = [freeTcpPort(), freeTcpPort(), freeTcpPort()];
  const ports = { api, kubernetes, join, wireguard: freeUdpPort() };
  const hosts = ["127.0.0.2", "127.0.0.3"].map((address) => ({ address, udpPort: freeUdpPort() }));
  const site: Site = { cleanup, home, terminal, ports, hosts };
  const factory = cleanup.use(await startImageFactory());
  const endpoints = await startEtcdCluster(site);
  const servers = hosts.map((host) => startServer(site, host, endpoints, factory.url));
  const roles = await Promise.all(
    servers.map((server) => server.sees(/"msg":"(on standby|server started)"/)),
  );
  const active = servers[roles.indexOf("server started")];
  const standby = servers[roles.indexOf("on standby")];
  ok(active && standby, roles.join());
  await startLoadBalancer(site);
  return { home, terminal, ports, caPem, url: `https://127.0.0.1:${api}`, active, standby };
}
