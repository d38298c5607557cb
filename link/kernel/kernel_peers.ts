// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Manages the peers of the kernel WireGuard interface.
 *
 * The kernel holds the peers. This module caches their configuration and their last reported
 * status.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { isSameBytes } from "../../lib/base/bytes.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { addressKey } from "../addresses.ts";
import type { PeerSet, TablePeer } from "../peer_table.ts";
import type { UdpEndpoint } from "../udp/udp.ts";
import type { LocalIdentity } from "../wireguard/handshake.ts";
import { dh } from "../wireguard/x25519.ts";
import type { KernelInterface } from "./interface.ts";
import type { Relays } from "./relays.ts";
import type { PeerReport } from "./wireguard_messages.ts";

/** The maximum number of attempts to read the peers if they change during the dump. */
const MAX_READS = 3;
/** An arbitrary keepalive interval: setting one makes the kernel send a packet immediately. */
const WAKE_SECONDS = 25;
/** The kernel stores the interval in 16 bits. */
const MAX_KEEPALIVE_SECONDS = 65_535;

/** A peer of the kernel WireGuard interface. */
export class KernelPeer implements TablePeer {
  lastHandshakeMs = 0;
  receivedBytes = 0;
  sentBytes = 0;
  keepaliveSeconds = 0;
  /**
   * The peer's last known endpoint. For a gRPC peer this is the virtual endpoint, not the relay's
   * address.
   */
  seenAt: UdpEndpoint | undefined;
  /**
   * The configured endpoint. The peer keeps a reference to its relay, if any, until the endpoint is
   * replaced.
   */
  held: UdpEndpoint | undefined;
  readonly addressKey: string;
  readonly #host: KernelPeers;

  constructor(host: KernelPeers, readonly publicKey: Uint8Array, readonly address: Uint8Array) {
    this.#host = host;
    this.addressKey = addressKey(address);
  }

  get endpoint(): UdpEndpoint | undefined {
    return this.seenAt;
  }

  set endpoint(endpoint: UdpEndpoint | undefined) {
    if (endpoint !== undefined) this.#host.setEndpoint(this, endpoint);
  }

  setKeepalive(intervalMs: number): void {
    const seconds = Math.min(Math.ceil(intervalMs / 1000), MAX_KEEPALIVE_SECONDS);
    if (seconds !== this.keepaliveSeconds) this.#host.setKeepalive(this, seconds);
  }
}

/** All peers of one interface. */
export class KernelPeers implements PeerSet<KernelPeer> {
  readonly #kernel: KernelInterface;
  readonly #relays: Relays;
  readonly #identity: LocalIdentity;
  readonly #byKey = new Map<string, KernelPeer>();
  readonly #byAddress = new Map<string, KernelPeer>();

  constructor(kernel: KernelInterface, relays: Relays, identity: LocalIdentity) {
    this.#kernel = kernel;
    this.#relays = relays;
    this.#identity = identity;
  }

  addPeer(publicKey: Uint8Array, address: Uint8Array): KernelPeer | undefined {
    // The kernel silently accepts both invalid keys: a low-order key never gets a session, and a
    // peer with our own key is not added at all.
    if (dh(this.#identity.privateKey, publicKey) === undefined) return undefined;
    if (isSameBytes(publicKey, this.#identity.publicKey)) {
      throw new CodedError(
        "invalidArgument",
        "Cannot add WireGuard peer: it has the server's public key, but a machine needs its own key",
      );
    }
    for (const other of this.conflicts(publicKey, address)) this.removePeer(other);
    this.#kernel.setPeer({ publicKey, allowedIp: address });
    const peer = new KernelPeer(this, publicKey, address);
    this.#byKey.set(keyOf(publicKey), peer);
    this.#byAddress.set(peer.addressKey, peer);
    return peer;
  }

  conflicts(publicKey: Uint8Array, address: Uint8Array): KernelPeer[] {
    const found = [this.#byKey.get(keyOf(publicKey)), this.#byAddress.get(addressKey(address))];
    return [...new Set(found)].filter((peer) => peer !== undefined);
  }

  removePeer(peer: KernelPeer): void {
    const key = keyOf(peer.publicKey);
    if (this.#byKey.get(key) !== peer) return;
    this.#kernel.removePeer(peer.publicKey);
    this.#byKey.delete(key);
    this.#byAddress.delete(peer.addressKey);
    if (peer.held !== undefined) this.#relays.release(peer.held);
    peer.held = undefined;
  }

  /**
   * Makes the kernel start a handshake with a peer, by briefly enabling keepalives so that it has a
   * packet to send.
   */
  wakePeer(peer: KernelPeer): void {
    const { keepaliveSeconds } = peer;
    this.setKeepalive(peer, WAKE_SECONDS);
    this.setKeepalive(peer, keepaliveSeconds);
  }

  setKeepalive(peer: KernelPeer, keepaliveSeconds: number): void {
    this.#kernel.setPeer({ publicKey: peer.publicKey, keepaliveSeconds, isKnown: true });
    peer.keepaliveSeconds = keepaliveSeconds;
  }

  setEndpoint(peer: KernelPeer, endpoint: UdpEndpoint): void {
    const before = peer.held;
    const told = this.#relays.hold(endpoint);
    peer.held = endpoint;
    if (before !== undefined) this.#relays.release(before);
    this.#kernel.setPeer({ publicKey: peer.publicKey, endpoint: told, isKnown: true });
    peer.seenAt = endpoint;
  }

  /** Reads the status of all peers from the kernel in one dump. */
  refresh(): void {
    const missing = new Set(this.#byKey.values());
    for (let i = 0; i < MAX_READS; i++) {
      const { reports, isInterrupted } = this.#kernel.read();
      for (const report of reports.flatMap(({ peers }) => peers)) {
        const peer = this.#byKey.get(keyOf(report.publicKey));
        if (peer === undefined) continue;
        missing.delete(peer);
        this.#note(peer, report);
      }
      if (!isInterrupted) return this.#restore(missing);
    }
  }

  #note(peer: KernelPeer, report: PeerReport): void {
    const { endpoint, lastHandshakeMs, receivedBytes, sentBytes } = report;
    if (endpoint !== undefined) peer.seenAt = this.#relays.nameOf(endpoint);
    peer.lastHandshakeMs = lastHandshakeMs ?? peer.lastHandshakeMs;
    peer.receivedBytes = receivedBytes ?? peer.receivedBytes;
    peer.sentBytes = sentBytes ?? peer.sentBytes;
  }

  /**
   * Adds back the peers that an administrator removed from the interface: the state store is the
   * source of truth.
   */
  #restore(missing: Iterable<KernelPeer>): void {
    for (const peer of missing) {
      const { publicKey, address, seenAt, keepaliveSeconds } = peer;
      this.#kernel.setPeer({ publicKey, allowedIp: address });
      if (seenAt !== undefined) this.setEndpoint(peer, seenAt);
      if (keepaliveSeconds > 0) this.setKeepalive(peer, keepaliveSeconds);
    }
  }
}

function keyOf(publicKey: Uint8Array): string {
  return Buffer.from(publicKey.buffer, publicKey.byteOffset, publicKey.byteLength)
    .toString("latin1");
}
