// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs Pebble, a real ACME CA, on loopback. It validates challenges through its own DNS. @module */

import { ensureOwnCertificate } from "../../server/api/own_certificate.ts";
import { hasProgram } from "./run_program.ts";
import { DEADLINE_MS } from "./emulated_cluster.ts";
import { freeTcpPort, freeUdpPort } from "./ports.ts";
import { within } from "./server_process.ts";
import { startProgram } from "./sign_in_server.ts";

export const HAS_PEBBLE = hasProgram("pebble") && hasProgram("pebble-challtestsrv");

/** A running CA that requires external account binding. */
export interface Pebble {
  /** The section `acme` of a server that uses this CA. */
  readonly settings: Readonly<Record<string, unknown>>;
  /** The file with the root of the issued certificates. */
  readonly rootPath: string;
  /** Makes every DNS name resolve to this loopback address. */
  resolveTo(ip: string): Promise<void>;
  stop(): Promise<unknown>;
}

/** Starts the CA, with its files in a directory that it makes private. */
export async function startPebble(cleanup: AsyncDisposableStack, home: string): Promise<Pebble> {
  const local = () => `127.0.0.1:${freeTcpPort()}`;
  const [listenAddress, management, dnsManagement] = [local(), local(), local()];
  const [dns, httpPort] = [`127.0.0.1:${freeUdpPort()}`, freeTcpPort()];
  const { certificate, key, caPem } = await ensureOwnCertificate(home, ["127.0.0.1"], Date.now());
  const hmacKey = crypto.getRandomValues(new Uint8Array(33)).toBase64({ alphabet: "base64url" });
  const pebble = {
    listenAddress,
    managementListenAddress: management,
    certificate,
    privateKey: key,
    httpPort,
    externalAccountBindingRequired: true,
    externalAccountMACKeys: { batuta: hmacKey },
  };
  await Deno.writeTextFile(`${home}/pebble.json`, JSON.stringify({ pebble }));
  const unused = ["http01", "https01", "tlsalpn01", "defaultIPv6"].map((name) => `-${name}=`);
  const resolver = ["pebble-challtestsrv", `-dns01=${dns}`, `-management=${dnsManagement}`];
  startProgram(cleanup, [...resolver, ...unused], {});
  const ca = startProgram(cleanup, ["pebble", `-config=${home}/pebble.json`, `-dnsserver=${dns}`], {
    PEBBLE_VA_NOSLEEP: "1",
    PEBBLE_AUTHZREUSE: "0",
    PEBBLE_WFE_NONCEREJECT: "0",
  });
  const resolveTo = async (ip: string): Promise<void> => {
    const request = { method: "POST", body: JSON.stringify({ ip }) };
    await (await fetch(`http://${dnsManagement}/set-default-ipv4`, request)).text();
  };
  using client = Deno.createHttpClient({ caCerts: [caPem] });
  const read = async (url: string) => await (await fetch(url, { client })).text();
  const [directoryUrl, rootPath] = [`https://${listenAddress}/dir`, `${home}/root.pem`];
  const prepare = async (): Promise<void> => {
    await resolveTo("127.0.0.1");
    await read(directoryUrl);
    await Deno.writeTextFile(rootPath, await read(`https://${management}/roots/0`));
  };
  await within(DEADLINE_MS, "Pebble listens", () => prepare().then(() => true, () => false));
  const settings = {
    enabled: true,
    email: "ann@example.org",
    directoryUrl,
    directoryCa: `${home}/ca.pem`,
    bindAddress: `127.0.0.1:${httpPort}`,
    externalAccount: { keyId: "batuta", hmacKey },
  };
  return { settings, rootPath, resolveTo, stop: ca.stop };
}
