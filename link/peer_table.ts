// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Adds, updates and removes the WireGuard peers of a device, by IDs that the caller chooses.
 *
 * @module
 */

import { lookup } from "node:dns/promises";
import { CodedError } from "../lib/base/errors.ts";
import { isAddress } from "../lib/lang/ip.ts";
import { addressKey, ipv6Bytes } from "./addresses.ts";
import { keyBytes } from "./wireguard/keys.ts";
import type { PeerConfig, PeerStats, PeerTable } from "./peers.ts";
import { formatEndpoint, parseEndpoint, type UdpEndpoint } from "./udp/udp.ts";

/** The properties of a peer that the table uses. */
export interface TablePeer {
  /** The inner address as a map key. */
  readonly addressKey: string;
  endpoint: UdpEndpoint | undefined;
  /** In ms of the device's clock; 0 if there has been no handshake. */
  readonly lastHandshakeMs: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
  /** Sets the interval of persistent keepalives; 0 turns them off. */
  setKeepalive(intervalMs: number): void;
}

/** The WireGuard implementation that holds the peers: user space or kernel. */
export interface PeerSet<P extends TablePeer> {
  /** Adds a peer; `undefined` when its public key is insecure (a low-order point). */
  addPeer(publicKey: Uint8Array, address: Uint8Array): P | undefined;
  /** The existing peers that a new peer with this key and address would replace. */
  conflicts(publicKey: Uint8Array, address: Uint8Array): P[];
  removePeer(peer: P): void;
  /** Starts a handshake with a peer whose endpoint is known, perhaps from before a restart. */
  wakePeer(peer: P, isRestored: boolean): void;
  /** Updates endpoints and statistics, for implementations in which they are not always current. */
  refresh?(): void;
}

/**
 * The kernel can only report all peers at once. Above this many peers, a report is reused for later
 * queries by ID.
 */
const FEW_PEERS = 250;
const FRESH_MS_PER_PEER = 0.25;

interface KnownPeer<P> {
  readonly config: PeerConfig;
  readonly peer: P;
}

/**
 * Creates the peer table.
 *
 * @param onDropped Called with the address key of each removed peer.
 * @param wallOffsetMs The offset from the device's clock to the wall clock.
 */
export function createPeerTable<P extends TablePeer>(
  set: PeerSet<P>,
  onDropped: (addressKey: string) => void,
  wallOffsetMs: () => number,
): PeerTable {
  const known = new Map<string, KnownPeer<P>>();
  const owners = new WeakMap<P, string>();
  let refreshedMs = -Infinity;

  const drop = (id: string, { peer }: KnownPeer<P>): void => {
    set.removePeer(peer);
    known.delete(id);
    onDropped(peer.addressKey);
  };
  const add = (id: string, config: PeerConfig): P => {
    const publicKey = keyBytes(config.publicKey, "public key of peer");
    const address = ipv6Bytes(config.allowedIp);
    const before = known.get(id);
    if (before !== undefined) drop(id, before);
    for (const other of set.conflicts(publicKey, address)) {
      const owner = owners.get(other);
      const entry = owner === undefined ? undefined : known.get(owner);
      if (owner !== undefined && entry !== undefined) drop(owner, entry);
    }
    const peer = set.addPeer(publicKey, address);
    if (peer === undefined) {
      throw new CodedError(
        "invalidArgument",
        `Cannot add WireGuard peer "${id}": its public key is insecure (a low-order point)`,
      );
    }
    owners.set(peer, id);
    return peer;
  };
  return {
    async put(id, config, options = {}) {
      const endpoint = config.endpoint ? await resolveEndpoint(config.endpoint) : undefined;
      const lastEndpoint = config.lastEndpoint ? parseEndpoint(config.lastEndpoint) : undefined;
      options.signal?.throwIfAborted();
      const before = known.get(id);
      const isSame = before !== undefined && before.config.publicKey === config.publicKey &&
        before.peer.addressKey === addressKey(ipv6Bytes(config.allowedIp));
      const peer = isSame ? before.peer : add(id, config);
      known.set(id, { config, peer });
      // An endpoint learned from the peer's packets is newer than an unchanged configured endpoint,
      // and newer than `lastEndpoint`.
      if (endpoint !== undefined && (!isSame || before.config.endpoint !== config.endpoint)) {
        peer.endpoint = endpoint;
      } else if (peer.endpoint === undefined && lastEndpoint !== undefined) {
        if (isSame) set.refresh?.();
        peer.endpoint ??= lastEndpoint;
      }
      if (!isSame && peer.endpoint !== undefined) set.wakePeer(peer, lastEndpoint !== undefined);
      peer.setKeepalive((config.keepaliveSeconds ?? 0) * 1000);
    },
    remove: (id) =>
      Promise.try(() => {
        const entry = known.get(id);
        if (entry !== undefined) drop(id, entry);
      }),
    stats: (ids) =>
      Promise.try(() => {
        const isFresh =
          performance.now() - refreshedMs < (known.size - FEW_PEERS) * FRESH_MS_PER_PEER;
        if (ids === undefined || !isFresh) {
          set.refresh?.();
          refreshedMs = performance.now();
        }
        const offsetMs = wallOffsetMs();
        const stats = new Map<string, PeerStats>();
        for (const id of ids ?? known.keys()) {
          const entry = known.get(id);
          if (entry !== undefined) stats.set(id, statsOf(entry, offsetMs));
        }
        return stats;
      }),
  };
}

function statsOf({ config, peer }: KnownPeer<TablePeer>, offsetMs: number): PeerStats {
  return {
    publicKey: config.publicKey,
    lastHandshakeMs: peer.lastHandshakeMs === 0 ? 0 : Math.round(peer.lastHandshakeMs + offsetMs),
    endpoint: peer.endpoint === undefined ? "" : formatEndpoint(peer.endpoint),
    receivedBytes: peer.receivedBytes,
    sentBytes: peer.sentBytes,
  };
}

async function resolveEndpoint(text: string): Promise<UdpEndpoint> {
  const endpoint = parseEndpoint(text);
  if (isAddress(endpoint.hostname)) return endpoint;
  try {
    const { address } = await lookup(endpoint.hostname);
    return { hostname: address, port: endpoint.port };
  } catch (error) {
    throw new CodedError("unavailable", `Cannot resolve WireGuard endpoint "${text}"`, {
      cause: error,
    });
  }
}
