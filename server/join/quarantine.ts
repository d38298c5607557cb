// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Quarantines machines that claim a registered UUID without its node token, and reads their MAC
 * addresses.
 *
 * An unverified machine gets a temporary tunnel address, so it cannot affect the registered
 * machine. Its events and logs are refused until it is admitted. On admission, the temporary
 * address becomes the Link's address.
 *
 * @module
 */

import { listenedMs, momentOf } from "../../lib/base/listening.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { physicalMacAddresses } from "../../controllers/machines/link/hardware.ts";
import type { PeerTable } from "../../link/peers.ts";
import type { TalosApi } from "../../talos/api.ts";
import type { TalosCredentials, TalosTarget } from "../../talos/target.ts";
import type { Address } from "./address.ts";

/** The result of inspecting an unverified machine. */
export interface InspectionResult {
  /** The machine has a certificate of the registered machine's cluster. */
  readonly isMember: boolean;
  /** Its MAC addresses; empty if it does not answer. */
  readonly cards: readonly string[];
}

/** One boot of a quarantined machine. */
export interface QuarantinedBoot {
  readonly address: Address;
  /** Absent during the inspection. */
  readonly seen: InspectionResult | undefined;
}

/** A machine to inspect. */
export interface InspectionRequest {
  /** The UUID that the machine claims. */
  readonly machineId: string;
  readonly publicKey: string;
  /** Allocates the temporary address; called once for each boot. */
  readonly newAddress: () => Address;
  /** The credentials of the registered machine's cluster. */
  readonly credentials?: TalosCredentials | undefined;
  /** Called when the inspection has finished. */
  readonly onSeen: () => void;
}

/** The quarantined machines. */
export interface Quarantine {
  /** Quarantines a boot and starts its inspection, or returns an earlier result. */
  visit(request: InspectionRequest): Promise<QuarantinedBoot>;
  /**
   * Starts writing a new UUID to a machine in maintenance mode, which then joins with that UUID.
   */
  rename(publicKey: string, uuid: string): Promise<void>;
  /** The UUID that the quarantined machine with this tunnel address claims. */
  machineAt(address: string): string | undefined;
  /** The temporary address of a quarantined boot. */
  find(publicKey: string): Address | undefined;
  /** The source endpoint of a quarantined boot; empty if unknown. */
  endpointOf(publicKey: string): Promise<string>;
  /** Whether a virtual gRPC endpoint belongs to a quarantined machine. */
  hasEndpoint(virtualEndpoint: string): boolean;
  /**
   * Ends the quarantine of an admitted machine. The peer of its Link replaces the temporary peer.
   */
  release(publicKey: string): void;
  /** Disconnects a quarantined machine. Its inspection result is cached for a while. */
  dismiss(publicKey: string): Promise<void>;
}

/** The dependencies of the quarantine. */
export interface QuarantineOptions {
  readonly peers: PeerTable;
  readonly talos: Pick<TalosApi, "links" | "metaWrite">;
  /** Closes the Talos API session of an inspection. */
  readonly closeSession: (machineId: string) => void;
  readonly clock: Clock;
  /** Aborts all inspections. */
  readonly signal: AbortSignal;
}

/** The capacity of the quarantine. A site with a thousand machines may lose power at once. */
const MAX_QUARANTINED = 2_000;

/** How long a machine has to start its API, in ms. */
const INSPECTION_TIMEOUT_MS = 120_000;

/**
 * The delay between connection attempts, in ms; short, so that a machine is inspected once its API
 * is up.
 */
const RETRY_MS = 1_000;

/** How long one attempt may take, in ms. */
const CALL_MS = 10_000;

/** How long an inspection result is cached, in ms. */
const REMEMBER_MS = 600_000;

interface Entry extends QuarantinedBoot {
  readonly machineId: string;
  seen: InspectionResult | undefined;
  endedMs: number;
  isDismissed: boolean;
  isRenaming?: boolean;
}

/** Creates an empty quarantine. */
export function createQuarantine(options: QuarantineOptions): Quarantine {
  const { peers, clock, signal } = options;
  const entries = new Map<string, Entry>();
  const freshStats = shareStats(peers);
  const makeRoom = async (): Promise<void> => {
    for (const [key, { seen }] of entries) {
      if (entries.size < MAX_QUARANTINED) return;
      if (seen === undefined) continue;
      entries.delete(key);
      await peers.remove(peerId(key));
    }
    if (entries.size < MAX_QUARANTINED) return;
    throw new CodedError(
      "resourceExhausted",
      "Cannot join: too many unverified machines are waiting for the server's identity check; try again later",
    );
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
      void inspectMachine(request, entry.address, options).then((seen) => {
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
          // Disconnect the machine, so that it sends a new join request.
          if (!isWritten && !signal.aborted) await dismiss(publicKey);
        },
      ).catch(() => {
        // Removing a peer fails only if the tunnel has failed, which stops the server.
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
  { peers, signal }: QuarantineOptions,
): Promise<void> {
  await peers.put(peerId(publicKey), {
    publicKey,
    allowedIp: hostOf(address),
    ...(address.virtualEndpoint === "" ? {} : { endpoint: address.virtualEndpoint }),
  }, { signal });
}

/** The META key that overrides the board's UUID. */
const META_UUID_OVERRIDE = 0x0f;

/**
 * Retries while the machine is quarantined. It rejoins as soon as the write arrives, so the reply
 * may be lost.
 */
async function writeUuid(
  target: TalosTarget,
  uuid: string,
  isApart: () => boolean,
  { talos, closeSession, clock, signal }: QuarantineOptions,
): Promise<boolean> {
  const hasTime = beginInspection(clock);
  let isWritten = false;
  while (!isWritten && !signal.aborted && isApart() && hasTime()) {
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

/** Lets concurrent callers share one read of all peer statistics, which starts after their call. */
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

/** The ID of a temporary peer. It cannot collide with a machine's UUID. */
function peerId(publicKey: string): string {
  return `unverified ${publicKey}`;
}

/** Calls a machine until it reports its MAC addresses or the timeout expires; never throws. */
async function inspectMachine(
  { publicKey, credentials }: InspectionRequest,
  address: Address,
  { talos, closeSession, clock, signal }: QuarantineOptions,
): Promise<InspectionResult> {
  const target = {
    machineId: peerId(publicKey),
    address: hostOf(address),
    boot: publicKey,
    ...(credentials === undefined ? {} : { credentials }),
  };
  const hasTime = beginInspection(clock);
  try {
    while (!signal.aborted && hasTime()) {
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
): Promise<InspectionResult | undefined> {
  try {
    const { links, isAuthenticated } = await talos.links(target, { signal, timeoutMs: CALL_MS });
    const cards = physicalMacAddresses(links);
    return cards.length === 0 ? undefined : { isMember: isAuthenticated, cards };
  } catch {
    return undefined;
  }
}

/** Returns a function that tells whether the inspection may go on. */
function beginInspection(clock: Clock): () => boolean {
  const startMs = clock.nowMs();
  return () => listenedMs(momentOf(clock), startMs) < INSPECTION_TIMEOUT_MS;
}
