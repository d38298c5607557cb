// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Serves the Talos trustd API, which issues API certificates to workers. The worker's tunnel
 * address identifies its cluster.
 *
 * Workers call trustd at the host of their cluster's endpoint, which is this server's tunnel
 * address. Without a certificate they never start their Talos API.
 *
 * A restored server does not know the cluster of a machine that has yet to answer. It shows such a
 * worker each cluster's certificate in turn, until the worker accepts one and sends its token.
 *
 * @module
 */

import { createHash, timingSafeEqual } from "node:crypto";
import { type Clock, validityOf } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { SERVER_ADDRESS } from "../../link/addresses.ts";
import { trustdService, type TrustPort } from "../../link/provision/trustd.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import type { CallObserver } from "../../lib/rpc/grpc/call_observer.ts";
import { createRpcServer, type RpcServer } from "../../lib/rpc/server.ts";
import type { IncomingStream, StreamListener } from "../../lib/rpc/stream/stream.ts";
import { wrapTlsServer } from "../../lib/rpc/stream/tls.ts";
import { type Bundle, bundleOfSecrets, trustedCaPem } from "../../talos/config/secrets/bundle.ts";
import {
  issueTrustdCertificate,
  MACHINE_SERVER_LIFETIME_MS,
  signMachineServerRequest,
} from "../../talos/config/secrets/certificates.ts";
import { type CertificateAndKey, parseRequest } from "../../talos/config/secrets/pki.ts";
import { peekResource } from "../../lib/cosi/typed.ts";
import { clusterOfMachine, machineAt } from "./machine_at.ts";
import { MachineRestoreCheck } from "../../resources/backup/restore_check.ts";

export interface TrustdOptions {
  readonly state: StateCore;
  readonly clock: Clock;
  readonly log: Logger;
  readonly observer: CallObserver;
  /** The UUID that the quarantined machine with this address claims. */
  readonly quarantinedMachineAt: (address: string) => string | undefined;
}

/** The server's trustd certificate, issued by one cluster's CA. */
interface OwnCertificate {
  readonly authority: string;
  /** The workers of a new cluster connect while it is being issued. */
  readonly pair: Promise<CertificateAndKey>;
  readonly renewAtMs: number;
}

interface TrustedCluster {
  readonly cluster: string;
  readonly bundle: Bundle;
}

/** Serves workers until the listener is closed. */
export async function serveTrustd(
  listener: StreamListener,
  options: TrustdOptions,
): Promise<void> {
  const server = createRpcServer({
    services: [trustdService(createTrustPort(options))],
    log: options.log,
    observer: options.observer,
  });
  const certificates = new Map<string, OwnCertificate>();
  const attempts = new Map<string, number>();
  const chooseCluster = (address: string): TrustedCluster => {
    const clusters = clustersAt(options, address);
    const attempt = attempts.get(address) ?? 0;
    if (clusters.length > 1) attempts.set(address, attempt + 1);
    else attempts.delete(address);
    return clusters[attempt % clusters.length] ?? clusters[0];
  };
  for await (const incoming of listener) {
    void accept(incoming, server, certificates, { ...options, chooseCluster });
  }
  server.close();
}

async function accept(
  incoming: IncomingStream,
  server: RpcServer,
  certificates: Map<string, OwnCertificate>,
  options: TrustdOptions & { readonly chooseCluster: (address: string) => TrustedCluster },
): Promise<void> {
  try {
    const { cluster, bundle } = options.chooseCluster(incoming.remoteAddress);
    const { crt: cert, key } = await ownCertificate(cluster, bundle, certificates, options);
    const stream = await wrapTlsServer(incoming.stream, { cert, key, alpn: ["h2"] });
    await server.handle({ ...incoming, stream });
  } catch (error) {
    incoming.stream.close();
    options.log.debug("trustd connection refused", { address: incoming.remoteAddress, error });
  }
}

function ownCertificate(
  cluster: string,
  { certs: { os } }: Bundle,
  certificates: Map<string, OwnCertificate>,
  { state, clock }: TrustdOptions,
): Promise<CertificateAndKey> {
  const nowMs = clock.nowMs();
  const known = certificates.get(cluster);
  const renewAtMs = nowMs + MACHINE_SERVER_LIFETIME_MS / 2;
  // A later renewal time than that of a new certificate means that the clock was set back.
  if (known?.authority === os.crt && nowMs < known.renewAtMs && known.renewAtMs <= renewAtMs) {
    return known.pair;
  }
  const pair = issueTrustdCertificate(os, {
    ...validityOf(clock, MACHINE_SERVER_LIFETIME_MS),
    ipAddresses: [SERVER_ADDRESS],
  });
  // The callers report a failure, and the next connection tries again.
  pair.catch(() => certificates.delete(cluster));
  // Drop the certificates of deleted clusters and those due for renewal whenever a new one is
  // issued.
  for (const [name, { renewAtMs: endMs }] of certificates) {
    const isGone = peekResource(state, ClusterSecret, name) === undefined;
    if (isGone || endMs <= nowMs) certificates.delete(name);
  }
  certificates.set(cluster, { authority: os.crt, pair, renewAtMs });
  return pair;
}

/** Issues certificates from the clusters' Talos CAs. */
function createTrustPort(options: TrustdOptions): TrustPort {
  return {
    issue: async ({ remoteAddress, token, request }) => {
      const bundle = clustersAt(options, remoteAddress).find(({ bundle }) =>
        isEqual(token.reveal(), bundle.trustdInfo.token)
      )?.bundle;
      if (bundle === undefined) {
        throw new CodedError(
          "unauthenticated",
          "Cannot issue certificate: the token is wrong (the worker's machine.token is not the trustd token of its cluster)",
        );
      }
      const { os } = bundle.certs;
      const validity = validityOf(options.clock, MACHINE_SERVER_LIFETIME_MS);
      const crt = await signMachineServerRequest(os, await parseRequest(request), validity);
      return { ca: trustedCaPem(bundle, "os"), crt };
    },
  };
}

/** The clusters to which the caller may belong, the stored one first. */
function clustersAt(
  { state, quarantinedMachineAt }: TrustdOptions,
  address: string,
): [TrustedCluster, ...TrustedCluster[]] {
  // Include quarantined workers: without a certificate they have no API to prove their membership.
  const admitted = machineAt(state, address);
  const stored = clusterOfMachine(state, admitted ?? quarantinedMachineAt(address) ?? "");
  const isUnknown = peekResource(state, MachineRestoreCheck, admitted ?? "")?.spec.cluster === "";
  const possible = isUnknown
    ? state.snapshot(ClusterSecret).map(({ metadata }) => metadata.id)
    : [];
  const [first, ...others] = [...new Set([stored ?? "", ...possible])].flatMap((cluster) => {
    const secrets = peekResource(state, ClusterSecret, cluster);
    return secrets ? { cluster, bundle: bundleOfSecrets(secrets.spec) } : [];
  });
  if (first === undefined) {
    throw new CodedError(
      "permissionDenied",
      "Cannot issue certificate: the caller's address belongs to no cluster machine (trustd identifies a machine by its SideroLink address)",
    );
  }
  return [first, ...others];
}

function isEqual(left: string, right: string): boolean {
  const hash = (text: string) => createHash("sha256").update(text).digest();
  return timingSafeEqual(hash(left), hash(right));
}
