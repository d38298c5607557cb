// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Obtains the Talos API's server certificate. A control plane signs its own; a worker requests one
 * from trustd, and then trusts the CAs that trustd returned instead of those in its configuration.
 *
 * @module
 */

// @peculiar/x509 finds its implementations through decorators, which need this polyfill first.
import "reflect-metadata";
import { ExtendedKeyUsageExtension, X509Certificate } from "@peculiar/x509";
import { CodedError } from "../../lib/base/errors.ts";
import { isAddress } from "../../lib/lang/ip.ts";
import { SecurityService } from "../../proto/gen/talos/security_pb.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { type TlsStream, wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import { issueMachineServerCertificate } from "../../talos/config/secrets/certificates.ts";
import { caKindOf, type CertificateAndKey, createRequest } from "../../talos/config/secrets/pki.ts";
import { backoffMs } from "../../lib/base/retry.ts";
import { type Boot, clusterIdOf } from "../boot/boot.ts";
import { isDirectlyReachable } from "../network/direct.ts";
import { dialFrom, verifyHost } from "../network/join.ts";
import { endpointOf, knowsTrustd } from "../network/api_routes.ts";
import { joinEndpointOf } from "../network/join.ts";
import { countCall } from "../machine_core.ts";
import { setService } from "../boot/status.ts";

const TRUSTD_PORT = 50001;
const TRUSTD_USAGE = "1.3.6.1.4.1.67497.1.1.1";

/** A worker gives up one request after this time. */
const REQUEST_TIMEOUT_MS = 10_000;
const BACKOFF = { initialMs: 500, maximumMs: 10_000 };

/** Certificates live for 24 hours and are renewed at half of that. */
const RENEW_MS = 12 * 3_600_000;

/** Obtains and renews the Talos API's server certificate until power-off. */
export async function apidCertificate(boot: Boot): Promise<void> {
  const { core, signal } = boot;
  while (!signal.aborted) {
    await core.changed.until(() => hasAddress(boot), signal);
    const basis = certificateInputs(boot);
    const issued = await obtain(boot);
    if (issued === undefined) return;
    boot.apid = { kind: "mtls", ...issued };
    setService(boot, "apid", "Running", "Health check successful");
    await untilStale(boot, basis);
  }
}

/** To issue only one certificate in a usual boot, a machine waits for its first join. */
function hasAddress(boot: Boot): boolean {
  return boot.tunnel !== undefined || isDirectlyReachable(boot) || boot.hasFailedToJoin === true ||
    boot.core.world.site !== undefined && joinEndpointOf(boot) === undefined;
}

interface Issued {
  readonly certificate: CertificateAndKey;
  readonly authorities: string;
}

/** Serializes the certificate's inputs. The certificate is reissued when they change. */
function certificateInputs(boot: Boot): string {
  const { config, hostname, tunnel } = boot;
  const { osCa, acceptedOsCas, certSans } = config?.facts ?? {};
  return JSON.stringify([osCa, acceptedOsCas, certSans, hostname, tunnel?.address]);
}

async function untilStale(boot: Boot, basis: string): Promise<void> {
  const { core, signal } = boot;
  const renew = new AbortController();
  const sleeping = core.clock.sleep(RENEW_MS, AbortSignal.any([signal, renew.signal]))
    .then(() => core.changed.fire());
  const untilMs = core.clock.nowMs() + RENEW_MS;
  try {
    await core.changed.until(
      () =>
        hasAddress(boot) && certificateInputs(boot) !== basis ||
        core.clock.nowMs() >= untilMs,
      signal,
    );
  } finally {
    renew.abort();
    await sleeping;
  }
}

async function obtain(boot: Boot): Promise<Issued | undefined> {
  const { config, core, hostname, tunnel } = boot;
  const { osCa, acceptedOsCas = [], certSans = [] } = config?.facts ?? {};
  if (osCa === undefined) {
    throw new TypeError("a configuration without an OS authority is in force");
  }
  const names = {
    commonName: hostname,
    dnsNames: [hostname, ...certSans.filter((name) => !isAddress(name))],
    ipAddresses: [
      ...new Set([
        "127.0.0.1",
        core.hardware.address,
        ...(tunnel === undefined ? [] : [tunnel.address]),
        ...certSans.filter(isAddress),
      ]),
    ],
  };
  const authorities = [osCa.crt, ...acceptedOsCas].join("");
  if (osCa.key !== undefined && osCa.key !== "") {
    const certificate = await issueMachineServerCertificate({ crt: osCa.crt, key: osCa.key }, {
      ...names,
      nowMs: core.clock.nowMs(),
    });
    return { certificate, authorities };
  }
  for (let attempt = 1; !boot.signal.aborted; attempt++) {
    countCall(core, "trustd");
    const { server } = endpointOf(boot);
    const issued = server !== undefined && await askServer(boot, server, names, authorities) ||
      await askControlPlanes(boot, names, authorities);
    if (issued !== undefined) return issued;
    boot.kernelLog.write("warn", "[talos] controller failed: secrets.APIController");
    // The server runs at real speed.
    const speed = server !== undefined && boot.tunnel !== undefined ? 1 : core.pace.speed;
    await core.clock.sleep(backoffMs(attempt, BACKOFF) / speed, boot.signal);
  }
  return undefined;
}

type Names = { readonly dnsNames: readonly string[]; readonly ipAddresses: readonly string[] };

/** Asks the control planes that the worker knows and trusts, and that accept its token. */
async function askControlPlanes(
  boot: Boot,
  names: Names,
  authorities: string,
): Promise<Issued | undefined> {
  const { core } = boot;
  for (const [address, peer] of core.world.cluster(clusterIdOf(boot) ?? "").apis) {
    if (!peer.runsTrustd() || !knowsTrustd(boot, address)) continue;
    const { osCa, acceptedOsCas = [], machineToken } = peer.facts() ?? {};
    if (!osCa?.key || !authorities.includes(osCa.crt)) continue;
    if (machineToken !== boot.config?.facts.machineToken) continue;
    const certificate = await issueMachineServerCertificate({ crt: osCa.crt, key: osCa.key }, {
      ...names,
      nowMs: core.clock.nowMs(),
    });
    return { certificate, authorities: [osCa.crt, ...acceptedOsCas].join("") };
  }
  return undefined;
}

/** In Deno, `keyUsage` of node:crypto does not list the extended usages. */
function isTrustd({ peerCertificate }: TlsStream): boolean {
  const certificate = peerCertificate && new X509Certificate(peerCertificate.toString());
  return certificate?.getExtension(ExtendedKeyUsageExtension)?.usages.includes(TRUSTD_USAGE) ??
    false;
}

/** Requests a certificate from the server's trustd. */
async function askServer(
  boot: Boot,
  host: string,
  names: Names,
  authorities: string,
): Promise<Issued | undefined> {
  const { core, signal, tunnel } = boot;
  if (tunnel === undefined) return undefined;
  const { csr, key } = await createRequest({ kind: caKindOf(authorities), ...names });
  const channel = createChannel({
    authority: `${host}:${TRUSTD_PORT}`,
    scheme: "https",
    dial: async (dialSignal) => {
      const stream = await dialFrom(boot, { host, port: TRUSTD_PORT }, dialSignal);
      const secured = await wrapTlsClient(stream, { ca: authorities, ...verifyHost(host) });
      if (!boot.config?.facts.checksTrustdUsage || isTrustd(secured)) return secured;
      secured.close();
      throw new CodedError("unavailable", "the certificate lacks the extended key usage of trustd");
    },
    dialTimeoutMs: REQUEST_TIMEOUT_MS,
  });
  try {
    const { ca, crt } = await createClient(SecurityService, channel).certificate({
      csr: new TextEncoder().encode(csr),
    }, {
      metadata: { token: boot.config?.facts.machineToken ?? "" },
      timeoutMs: REQUEST_TIMEOUT_MS,
      signal,
    });
    const decoder = new TextDecoder();
    return { certificate: { crt: decoder.decode(crt), key }, authorities: decoder.decode(ca) };
  } catch (error) {
    core.log.debug("trustd did not answer", { machine: core.hardware.uuid, error });
    return undefined;
  } finally {
    channel.close();
  }
}
