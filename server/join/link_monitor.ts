// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Polls the WireGuard peers, and records in each Link whether the machine is connected and from
 * which address.
 *
 * @module
 */

import { listenedMs, type Moment, momentOf } from "../../lib/base/listening.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { codeOf } from "../../lib/base/errors.ts";
import { type Metadata, refOf } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { PeerStats, PeerTable } from "../../link/peers.ts";
import { PEER_DOWN_MS } from "../../link/wireguard/messages.ts";
import { hasRevokedKey, Link } from "../../resources/link/link.ts";
import { peekResource, replaceResource } from "../../lib/cosi/typed.ts";

/**
 * A peer that sent nothing for this long is down: machines send a packet every 25 s, so two in a
 * row are missing. Including the polling interval, a dead machine is detected within a minute, or
 * within 80 s with 10,000 peers.
 */
export const PEER_SILENT_MS = 49_000;

/** After a start, the fleet has reconnected once no first handshake has arrived for this long. */
const HANDSHAKE_GAP_MS = 30_000;

/** The polling interval for all peers, in ms. It grows above 5,000 peers, to use 1% of a core. */
const POLL_INTERVAL = { leastMs: 10_000, perPeerMs: 2 };

/** The polling interval for admitted machines that have not completed a handshake, in ms. */
const FAST_POLL_INTERVAL_MS = 200;

/** Polling costs about 10 µs per peer, so the interval grows with the number of peers. */
const PAUSE_PER_PEER_MS = 0.25;

/**
 * The batch size for peer statistics. Those of all peers at once would survive young-generation GC.
 */
const PEERS_AT_ONCE = 250;

/** How long an admitted machine is polled at the short interval, in ms. */
const EXPECT_FOR_MS = 30_000;

/** A machine repeats its handshake every 5 s, so six in a row have failed after this time. */
const UNANSWERED_MS = 30_000;

/** A running machine without a tunnel repeats its join request within this time. */
const REJOIN_MS = 2 * PEER_DOWN_MS;

export interface LinkMonitorOptions {
  readonly state: StateCore;
  readonly peers: PeerTable;
  readonly clock: Clock;
}

/** Watches the peers of the device. */
export interface LinkMonitor {
  /** Polls this machine at a short interval until it completes a handshake with this key. */
  expect(machineId: string, publicKey: string, isKnownKey?: boolean): void;
  /**
   * How long the machine's current key has been silent, in ms; `undefined` before the first poll.
   */
  silentMs(machineId: string): number | undefined;
  /** The machines that still ask to join, but whose tunnel does not come up. */
  listUnanswered(): string[];
  /** Polls until the signal aborts. Throws if the WireGuard device fails. */
  run(signal: AbortSignal): Promise<void>;
}

/** Creates a monitor. */
export function createLinkMonitor({ state, peers, clock }: LinkMonitorOptions): LinkMonitor {
  const startMs = clock.nowMs();
  const expected = new Map<string, { readonly publicKey: string; readonly untilMs: number }>();
  // The key that each machine was admitted with, and the time of admission.
  const admitted = new Map<string, AdmittedKey>();
  const heard = new Map<string, PeerActivity>();
  const joins = new Map<string, Joins>();
  let peerCount = 0;
  let isFirst = true;
  let lastReturnMs = -Infinity;
  let nap = new AbortController();
  const everyMs = (): number =>
    Math.max(POLL_INTERVAL.leastMs, peerCount * POLL_INTERVAL.perPeerMs);
  const note = (id: string, peer: PeerStats, now: Moment): Promise<void> | undefined => {
    const hasNewKey = admitted.get(id)?.isKnownKey === false;
    if (peer.lastHandshakeMs > 0 && !heard.get(id)?.lastHandshakeMs && !hasNewKey) {
      lastReturnMs = Math.max(lastReturnMs, peer.lastHandshakeMs);
    }
    const last = listen(heard, id, peer, now.nowMs);
    const connected = isUp(peer, now) && listenedMs(now, last.atMs) < PEER_SILENT_MS;
    if (connected && admitted.get(id)?.publicKey === peer.publicKey) joins.delete(id);
    // Keep fast polling until the Link is stored as connected: the next poll retries a conflicting
    // write.
    if (connected && expected.get(id)?.publicKey === peer.publicKey) {
      const { spec } = peekResource(state, Link, id) ?? {};
      if (spec?.connected && spec.nodePublicKey === peer.publicKey) expected.delete(id);
    }
    // A stored status stands until the peer is observed. Its silence counts from when it was added
    // to the device, and proves less while the handshakes of other peers still arrive.
    const silenceMs = listenedMs(now, lastReturnMs) < HANDSHAKE_GAP_MS
      ? PEER_DOWN_MS
      : PEER_SILENT_MS;
    const isObserved = peer.lastHandshakeMs > 0 || hasNewKey ||
      listenedMs(now, last.addedMs) >= silenceMs;
    if (!isObserved) return undefined;
    const link = state.peek(refOf(Link, id));
    if (link === undefined) return undefined;
    const isChecked = last.link === link.metadata && last.connected === connected &&
      last.endpoint === peer.endpoint;
    if (isChecked) return undefined;
    Object.assign(last, { link: link.metadata, connected, endpoint: peer.endpoint });
    return writeChange(state, id, peer, connected);
  };
  const lookAt = async (ids: readonly string[]): Promise<void> => {
    const changes = [];
    for (let first = 0; first < ids.length; first += PEERS_AT_ONCE) {
      const some = ids.slice(first, first + PEERS_AT_ONCE);
      const stats = await peers.stats(some);
      const now = momentOf(clock);
      for (const id of some) {
        const peer = stats.get(id);
        if (peer === undefined) heard.delete(id);
        const change = peer && note(id, peer, now);
        // `Promise.all` below rethrows the error.
        change?.catch(() => {});
        if (change !== undefined) changes.push(change);
      }
    }
    for (const [id, { untilMs }] of expected) if (untilMs <= clock.nowMs()) expected.delete(id);
    await Promise.all(changes);
  };
  const lookAtAll = async (): Promise<void> => {
    const ids = state.snapshot(Link).map(({ metadata }) => metadata.id);
    peerCount = ids.length;
    await lookAt(ids);
    isFirst = false;
    for (const known of [heard, admitted, joins]) {
      for (const id of known.keys()) {
        if (state.peek(refOf(Link, id)) === undefined) known.delete(id);
      }
    }
  };
  return {
    expect: (machineId, publicKey, isKnownKey = false) => {
      if (admitted.get(machineId)?.publicKey !== publicKey) {
        admitted.set(machineId, { publicKey, isKnownKey, sinceMs: clock.nowMs() });
      }
      expected.set(machineId, { publicKey, untilMs: clock.nowMs() + EXPECT_FOR_MS });
      joins.set(machineId, nextJoin(joins.get(machineId), clock.nowMs()));
      nap.abort();
    },
    listUnanswered: () => {
      const now = momentOf(clock);
      return [...joins].flatMap(([id, join]) => isUnanswered(join, now) ? id : []);
    },
    silentMs: (machineId) => {
      if (isFirst) return undefined;
      // A key without any handshake counts as silent since its admission or the server's start.
      const sinceMs = admitted.get(machineId)?.sinceMs ?? startMs;
      const heardMs = heard.get(machineId)?.lastHandshakeMs ?? 0;
      return listenedMs(momentOf(clock), Math.max(heardMs, sinceMs));
    },
    run: async (signal) => {
      let allAtMs = -Infinity;
      while (!signal.aborted) {
        const isAllDue = expected.size === 0 || Math.abs(clock.nowMs() - allAtMs) >= everyMs();
        if (isAllDue) allAtMs = clock.nowMs();
        await (isAllDue ? lookAtAll() : lookAt([...expected.keys()]));
        if (expected.size > 0) {
          await clock.sleep(
            Math.max(FAST_POLL_INTERVAL_MS, expected.size * PAUSE_PER_PEER_MS),
            signal,
          );
          continue;
        }
        nap = new AbortController();
        const leftMs = everyMs() - Math.abs(clock.nowMs() - allAtMs);
        await clock.sleep(Math.max(0, leftMs), AbortSignal.any([signal, nap.signal]));
      }
    },
  };
}

/** The first and the last join request of a machine that no handshake has followed. */
interface Joins {
  readonly firstMs: number;
  readonly lastMs: number;
}

function nextJoin(before: Joins | undefined, nowMs: number): Joins {
  const isRepeated = before !== undefined && nowMs - before.lastMs < REJOIN_MS;
  return { firstMs: isRepeated ? before.firstMs : nowMs, lastMs: nowMs };
}

function isUnanswered({ firstMs, lastMs }: Joins, now: Moment): boolean {
  return listenedMs(now, firstMs) >= UNANSWERED_MS && Math.abs(now.nowMs - lastMs) < REJOIN_MS;
}

interface AdmittedKey {
  readonly publicKey: string;
  readonly sinceMs: number;
  /** The machine has repeated its request without a reboot, which does not prove its tunnel down. */
  readonly isKnownKey: boolean;
}

/** The polled statistics of one peer key. */
interface PeerActivity {
  readonly publicKey: string;
  /** When a poll first found the peer on the device. */
  readonly addedMs: number;
  receivedBytes: number;
  /** When the received byte count last changed. */
  atMs: number;
  lastHandshakeMs: number;
  /**
   * The Link version that was last compared, so that a poll does not decode unchanged Links again.
   */
  link: Metadata | undefined;
  connected: boolean;
  endpoint: string;
}

function listen(
  heard: Map<string, PeerActivity>,
  id: string,
  peer: PeerStats,
  nowMs: number,
): PeerActivity {
  const { publicKey, receivedBytes, lastHandshakeMs } = peer;
  let last = heard.get(id);
  if (last?.publicKey !== publicKey) {
    const unchecked = { link: undefined, connected: false, endpoint: "", addedMs: nowMs };
    heard.set(id, last = { publicKey, receivedBytes, atMs: nowMs, lastHandshakeMs, ...unchecked });
  }
  if (last.receivedBytes !== receivedBytes) last.atMs = nowMs;
  last.receivedBytes = receivedBytes;
  last.lastHandshakeMs = lastHandshakeMs;
  return last;
}

function isUp({ lastHandshakeMs }: PeerStats, now: Moment): boolean {
  return lastHandshakeMs > 0 && listenedMs(now, lastHandshakeMs) < PEER_DOWN_MS;
}

async function writeChange(
  state: StateCore,
  id: string,
  peer: PeerStats,
  connected: boolean,
): Promise<void> {
  const link = peekResource(state, Link, id);
  if (link === undefined || link.metadata.phase === "tearingDown" || hasRevokedKey(link)) return;
  // The machine joined with a new key that is not configured on the device yet.
  if (link.spec.nodePublicKey !== peer.publicKey) return;
  const lastEndpoint = peer.endpoint === "" ? link.spec.lastEndpoint : peer.endpoint;
  if (link.spec.connected === connected && link.spec.lastEndpoint === lastEndpoint) return;
  try {
    await replaceResource(state, Link, link, { spec: { ...link.spec, connected, lastEndpoint } });
  } catch (error) {
    // The machine rejoined or was removed concurrently; the next poll uses the new state.
    const code = codeOf(error);
    if (code !== "conflict" && code !== "phaseConflict" && code !== "notFound") throw error;
  }
}
