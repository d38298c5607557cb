// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Takes machines in apart that ask for a place without its node token, and looks at them.
 *
 * A newcomer gets an address of its own, so that nothing of the place is touched, whoever it is. What
 * it sends to the server's sinks is not taken before it is admitted. Its first address becomes that of
 * the place when it is: the machine need not be told another one.
 *
 * @module
 */

import type { Clock } from "../../base/clock.ts";
import { CodedError } from "../../base/errors.ts";
import { cardsOf } from "../../controllers/link/hardware.ts";
import type { PeerTable } from "../../link/peers.ts";
import type { TalosApi } from "../../talos/api.ts";
import type { TalosCredentials, TalosTarget } from "../../talos/target.ts";
import type { Address } from "./address.ts";

/** What a newcomer showed. */
export interface SeenNewcomer {
  /** It has a certificate of the cluster that the place belongs to. */
  readonly isMember: boolean;
  /** Its network cards; none when it does not answer. */
  readonly cards: readonly string[];
}

/** One boot of a machine that is taken in apart. */
export interface Visit {
  readonly address: Address;
  /** Absent while it is looked at. */
  readonly seen: SeenNewcomer | undefined;
}

/** A machine to look at. */
export interface VisitRequest {
  /** Whose place it asks for. */
  readonly machineId: string;
  readonly publicKey: string;
  /** Gives the newcomer an address; called once for each boot. */
  readonly newAddress: () => Address;
  /** The secrets of the cluster that the place belongs to. */
  readonly credentials?: TalosCredentials | undefined;
  /** Called when the look is over. */
  readonly onSeen: () => void;
}

/** The machines that are taken in apart. */
export interface Newcomers {
  /** Takes a boot in and begins to look at it, or tells what a look showed before. */
  visit(request: VisitRequest): Promise<Visit>;
  /** Begins to write another UUID into a newcomer in maintenance, which then joins with that. */
  rename(publicKey: string, uuid: string): Promise<void>;
  /** The machine whose place a newcomer asks for that has this address in the tunnel. */
  machineAt(address: string): string | undefined;
  /** The address of a boot that is in the tunnel, apart. */
  find(publicKey: string): Address | undefined;
  /** Where such a boot's packets come from; empty when it is not known. */
  endpointOf(publicKey: string): Promise<string>;
  /** Whether a way over gRPC is a newcomer's. */
  hasEndpoint(virtualEndpoint: string): boolean;
  /** Forgets a newcomer that has its place: the peer of its Link replaces its own. */
  release(publicKey: string): void;
  /** Cuts a newcomer off; what it showed is remembered for a while. */
  dismiss(publicKey: string): Promise<void>;
}

/** Options of {@linkcode createNewcomers}. */
export interface NewcomersOptions {
  readonly peers: PeerTable;
  readonly talos: Pick<TalosApi, "links" | "metaWrite">;
  /** Ends the session that the calls on a newcomer have opened. */
  readonly closeSession: (machineId: string) => void;
  readonly clock: Clock;
  /** Ends all looks. */
  readonly signal: AbortSignal;
}

/** A site of a thousand machines may lose its power at once. */
const VISITS = 2_000;

/** How long a machine has to start its API, in ms. */
const LOOK_MS = 120_000;

/** Between two attempts to reach it, in ms; a machine answers as soon as it can. */
const RETRY_MS = 1_000;

/** How long one attempt may take, in ms. */
const CALL_MS = 10_000;

/** After this long a machine that comes again is looked at anew, in ms. */
const REMEMBER_MS = 600_000;

interface Entry extends Visit {
  readonly machineId: string;
  seen: SeenNewcomer | undefined;
  endedMs: number;
  isDismissed: boolean;
  isRenaming?: boolean;
}

/** Creates the room for newcomers; nobody is in it. */
export function createNewcomers(options: NewcomersOptions): Newcomers {
  const { peers, clock, signal } = options;
  const entries = new Map<string, Entry>();
  const freshStats = shareStats(peers);
  const makeRoom = async (): Promise<void> => {
    for (const [key, { seen }] of entries) {
      if (entries.size < VISITS) return;
      if (seen === undefined) continue;
      entries.delete(key);
      await peers.remove(peerId(key));
    }
    if (entries.size < VISITS) return;
    throw new CodedError("resourceExhausted", "Cannot join: too many machines ask, try later");
  };
  const dismiss = async (publicKey: string): Promise<void> => {
    const entry = entries.get(publicKey);
    if (entry === undefined || entry.isDismissed) return;
    entry.isDismissed = true;
    await peers.remove(peerId(publicKey));
  };
  return {
    visit: async (request) => {
      const { publicKey } = request;
      const known = entries.get(publicKey);
      const isFresh = known?.seen === undefined || clock.nowMs() - known.endedMs < REMEMBER_MS;
      if (known !== undefined && isFresh) return known;
      entries.delete(publicKey);
      await makeRoom();
      const entry: Entry = {
        machineId: request.machineId,
        address: known?.address ?? request.newAddress(),
        seen: undefined,
        endedMs: 0,
        isDismissed: false,
      };
      entries.set(publicKey, entry);
      await putPeer(publicKey, entry.address, options);
      void lookAt(request, entry.address, options).then((seen) => {
        entry.seen = seen;
        entry.endedMs = clock.nowMs();
        if (!signal.aborted) request.onSeen();
      });
      return entry;
    },
    rename: async (publicKey, uuid) => {
      const entry = entries.get(publicKey);
      if (entry === undefined || entry.isRenaming === true) return;
      if (entry.isDismissed) await putPeer(publicKey, entry.address, options);
      entry.isDismissed = false;
      entry.isRenaming = true;
      const target = {
        machineId: peerId(publicKey),
        address: hostOf(entry.address),
        boot: publicKey,
      };
      writeUuid(target, uuid, () => entries.get(publicKey) === entry, options).then(
        async (isWritten) => {
          entry.isRenaming = false;
          // A machine that is cut off asks again.
          if (!isWritten && !signal.aborted) await dismiss(publicKey);
        },
      ).catch(() => {
        // Only a tunnel that has failed removes no peer, and that ends the server.
      });
    },
    machineAt: (address) =>
      [...entries.values()].find((entry) => !entry.isDismissed && hostOf(entry.address) === address)
        ?.machineId,
    find: (publicKey) => {
      const entry = entries.get(publicKey);
      return entry?.isDismissed === false ? entry.address : undefined;
    },
    endpointOf: async (publicKey) => {
      if (!entries.has(publicKey)) return "";
      return (await freshStats()).get(peerId(publicKey))?.endpoint ?? "";
    },
    hasEndpoint: (virtualEndpoint) =>
      [...entries.values()].some(({ address }) => address.virtualEndpoint === virtualEndpoint),
    release: (publicKey) => void entries.delete(publicKey),
    dismiss,
  };
}

async function putPeer(
  publicKey: string,
  address: Address,
  { peers, signal }: NewcomersOptions,
): Promise<void> {
  await peers.put(peerId(publicKey), {
    publicKey,
    allowedIp: hostOf(address),
    ...(address.virtualEndpoint === "" ? {} : { endpoint: address.virtualEndpoint }),
  }, { signal });
}

/** The key of META by which Talos goes instead of the board's UUID. */
const META_UUID_OVERRIDE = 0x0f;

/** Tries while the machine is apart: it joins anew as soon as it hears, which may lose the answer. */
async function writeUuid(
  target: TalosTarget,
  uuid: string,
  isApart: () => boolean,
  { talos, closeSession, clock, signal }: NewcomersOptions,
): Promise<boolean> {
  const endMs = clock.nowMs() + LOOK_MS;
  let isWritten = false;
  while (!isWritten && !signal.aborted && isApart() && clock.nowMs() < endMs) {
    try {
      await talos.metaWrite(target, META_UUID_OVERRIDE, new TextEncoder().encode(uuid), { signal });
      isWritten = true;
    } catch {
      await clock.sleep(RETRY_MS, signal);
    }
  }
  closeSession(target.machineId);
  return isWritten;
}

/** Machines that are admitted together share one look at all peers, begun after they asked. */
function shareStats(peers: PeerTable): PeerTable["stats"] {
  let running: Promise<unknown> = Promise.resolve();
  let next: ReturnType<PeerTable["stats"]> | undefined;
  return () => {
    next ??= running.then(() => {
      next = undefined;
      const stats = peers.stats();
      running = stats.catch(() => {});
      return stats;
    });
    return next;
  };
}

function hostOf({ subnet }: Address): string {
  return subnet.replace(/\/.*$/, "");
}

/** No machine has such an ID. */
function peerId(publicKey: string): string {
  return `newcomer ${publicKey}`;
}

/** Calls a machine until it shows its network cards or its time is over; never throws. */
async function lookAt(
  { publicKey, credentials }: VisitRequest,
  address: Address,
  { talos, closeSession, clock, signal }: NewcomersOptions,
): Promise<SeenNewcomer> {
  const target = {
    machineId: peerId(publicKey),
    address: hostOf(address),
    boot: publicKey,
    ...(credentials === undefined ? {} : { credentials }),
  };
  const endMs = clock.nowMs() + LOOK_MS;
  try {
    while (!signal.aborted && clock.nowMs() < endMs) {
      const seen = await callOnce(talos, target, signal);
      if (seen !== undefined) return seen;
      await clock.sleep(RETRY_MS, signal);
    }
    return { isMember: false, cards: [] };
  } finally {
    closeSession(target.machineId);
  }
}

/** `undefined` while the machine does not answer. */
async function callOnce(
  talos: Pick<TalosApi, "links">,
  target: TalosTarget,
  signal: AbortSignal,
): Promise<SeenNewcomer | undefined> {
  try {
    const bounded = AbortSignal.any([signal, AbortSignal.timeout(CALL_MS)]);
    const { links, isAuthenticated } = await talos.links(target, { signal: bounded });
    const cards = cardsOf(links);
    return cards.length === 0 ? undefined : { isMember: isAuthenticated, cards };
  } catch {
    return undefined;
  }
}
