// SPDX-License-Identifier: AGPL-3.0-or-later

/** The client of a discovery service: publishes the machine's entry and watches the others. @module */

import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { formatError } from "../../lib/base/errors.ts";
import { backoffMs } from "../../lib/base/retry.ts";
import { asText } from "../../adapters/kubernetes/objects.ts";
import { type Affiliate, AffiliateSchema } from "../../proto/gen/talos/discovery_client_pb.ts";
import { Cluster } from "../../proto/gen/talos/discovery_pb.ts";
import { type Channel, type Client, createChannel, createClient } from "../../lib/rpc/client.ts";
import { wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import { type Boot, clusterIdOf } from "../boot/boot.ts";
import { scaled } from "../boot/timing.ts";
import { countCall } from "../machine_core.ts";
import { dialFrom, verifyHost } from "./join.ts";
import { hostOf } from "./reach.ts";

/** The service runs at real speed, so the TTL is not scaled. */
const TTL_MS = 30 * 60_000;
const CALL_TIMEOUT_MS = 10_000;
const BACKOFF = { initialMs: 500, maximumMs: 10_000 };
const NONCE_SIZE = 12;

/** One service, as a machine uses it. */
export interface DiscoverySession {
  readonly url: URL;
  readonly own: Affiliate;
  /** Receives all other affiliates after each change. They stay while the service is down. */
  onPeers(peers: readonly Affiliate[]): void;
  readonly signal: AbortSignal;
}

/** Stays connected to a service until the signal aborts. */
export async function useDiscoveryService(boot: Boot, session: DiscoverySession): Promise<void> {
  const { core } = boot;
  const { url, signal } = session;
  const secret = Uint8Array.fromBase64(boot.config?.facts.clusterSecret ?? "");
  const key = await crypto.subtle.importKey("raw", secret, "AES-GCM", false, [
    "encrypt",
    "decrypt",
  ]);
  const clusterId = clusterIdOf(boot) ?? "";
  for (let failures = 0; !signal.aborted;) {
    const channel = openChannel(boot, url);
    const client = createClient(Cluster, channel);
    const ended = new AbortController();
    const connected = { ...session, signal: AbortSignal.any([signal, ended.signal]) };
    try {
      await client.hello({ clusterId, clientVersion: boot.version }, {
        signal,
        timeoutMs: CALL_TIMEOUT_MS,
      });
      const connection = { ...connected, client, clusterId, key };
      await Promise.all([
        keepPublished(boot, connection),
        watchPeers(connection, () => failures = 0).finally(() => ended.abort()),
      ]);
    } catch (error) {
      if (signal.aborted) return;
      const message = `[talos] discovery service ${url.host} failed: ${formatError(error)}`;
      if (failures === 0) boot.kernelLog.write("error", message);
    } finally {
      ended.abort();
      channel.close();
    }
    await core.clock.sleep(backoffMs(++failures, BACKOFF), signal);
  }
}

interface Connection extends DiscoverySession {
  readonly client: Client<typeof Cluster>;
  readonly clusterId: string;
  readonly key: CryptoKey;
}

function openChannel(boot: Boot, url: URL): Channel {
  const isSecure = url.protocol !== "http:";
  const host = hostOf(url);
  const port = Number(url.port || (isSecure ? 443 : 80));
  const ca = (boot.config?.documents ?? []).filter(({ kind }) => kind === "TrustedRootsConfig")
    .map(({ value }) => asText(value.certificates)).join("\n");
  return createChannel({
    authority: url.host,
    scheme: isSecure ? "https" : "http",
    keepaliveMs: Math.max(scaled(boot, TTL_MS / 10), 1_000),
    dial: async (signal) => {
      const stream = await dialFrom(boot, { host, port }, signal);
      if (!isSecure) return stream;
      return await wrapTlsClient(stream, { ...ca && { ca }, ...verifyHost(host), alpn: ["h2"] });
    },
  });
}

/** Renews the machine's entry at half of its TTL, and deletes the entry when a reset begins. */
async function keepPublished(
  boot: Boot,
  { client, clusterId, key, own, signal }: Connection,
): Promise<void> {
  const { core } = boot;
  const entry = { clusterId, affiliateId: own.nodeId };
  const options = { signal, timeoutMs: CALL_TIMEOUT_MS };
  const iv = crypto.getRandomValues(new Uint8Array(NONCE_SIZE));
  const plain = toBinary(AffiliateSchema, own);
  const sealed = await crypto.subtle.encrypt({ name: "AES-GCM", iv }, key, plain);
  const affiliateData = Uint8Array.of(...iv, ...new Uint8Array(sealed));
  const isResetting = (): boolean => boot.stage === "resetting";
  while (!isResetting()) {
    await client.affiliateUpdate({ ...entry, affiliateData, ttl: durationFromMs(TTL_MS) }, options);
    countCall(core, "discovery");
    const done = new AbortController();
    const waiting = AbortSignal.any([signal, done.signal]);
    await Promise.race([
      core.clock.sleep(TTL_MS / 2, waiting),
      core.changed.until(isResetting, waiting),
    ]).finally(() => done.abort());
  }
  await client.affiliateDelete(entry, options);
}

async function watchPeers(
  { client, clusterId, key, own, onPeers, signal }: Connection,
  onMessage: () => void,
): Promise<void> {
  // The first message replaces all peers that the machine knew.
  const peers = new Map<string, Affiliate>();
  for await (const { affiliates, deleted } of client.watch({ clusterId }, { signal })) {
    onMessage();
    for (const { id, data } of affiliates.filter(({ id }) => id !== own.nodeId)) {
      if (deleted) peers.delete(id);
      const peer = deleted ? undefined : await decrypt(key, data);
      if (peer !== undefined) peers.set(id, peer);
    }
    if (!signal.aborted) onPeers([...peers.values()]);
  }
}

/** Returns `undefined` for data that is empty or was not encrypted with the cluster's secret. */
async function decrypt(key: CryptoKey, data: Uint8Array): Promise<Affiliate | undefined> {
  const [iv, sealed] = [data.slice(0, NONCE_SIZE), data.slice(NONCE_SIZE)];
  try {
    const plain = await crypto.subtle.decrypt({ name: "AES-GCM", iv }, key, sealed);
    return fromBinary(AffiliateSchema, new Uint8Array(plain));
  } catch {
    return undefined;
  }
}
