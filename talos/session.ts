// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps one gRPC connection to each machine's Talos API through the tunnel, shared by all
 * controllers.
 *
 * @module
 */

import { RoundTrip } from "../lib/base/round_trip.ts";
import type { Logger } from "../lib/base/log.ts";
import type { Telemetry } from "../lib/base/telemetry.ts";
import { State } from "../proto/gen/cosi/resource_pb.ts";
import { ImageService, LifecycleService, MachineService } from "../proto/gen/talos/machine_pb.ts";
import { clientSpans } from "../lib/rpc/grpc/call_tracing.ts";
import { type Channel, type Client, createChannel, createClient } from "../lib/rpc/client.ts";
import { dialMachine, type TunnelDialer } from "./dial.ts";
import { TALOS_LIMITS } from "./limits.ts";
import { canReuseSession, TALOS_API_PORT, type TalosTarget } from "./target.ts";

/** The clients of one machine's services; all share one connection. */
export interface TalosSession {
  readonly channel: Channel;
  readonly machine: Client<typeof MachineService>;
  readonly state: Client<typeof State>;
  readonly images: Client<typeof ImageService>;
  readonly lifecycle: Client<typeof LifecycleService>;
  /**
   * Whether the last connection was authenticated with the cluster's CA. False in maintenance mode,
   * where only the tunnel identifies the machine.
   */
  isAuthenticated(): boolean;
}

/** The sessions of all machines. */
export interface TalosSessions {
  /** Returns the machine's session. A changed boot, address or cluster replaces the old session. */
  open(target: TalosTarget): TalosSession;
  /** Returns a session with a connection of its own. The caller closes its channel. */
  openDedicated(target: TalosTarget): TalosSession;
  /** Ends the session of a machine, if there is one. */
  close(machineId: string): void;
  closeAll(): void;
}

/** Access to the open sessions, for callers that must neither start nor replace a session. */
export interface OpenSessions {
  find(machineId: string): TalosSession | undefined;
}

export interface TalosSessionsOptions {
  readonly net: TunnelDialer;
  readonly log: Logger;
  /**
   * Idle time before a session is probed, in ms; longer for unallocated machines in a large fleet.
   */
  readonly keepaliveMs?: number;
  readonly probeTimeoutMs?: number;
  /** Receives a tracing span for each call, if set. */
  readonly telemetry?: Telemetry | undefined;
}

/** The health probe: a call that Talos answers immediately in every mode. */
export const VERSION_CALL = {
  path: `/${MachineService.typeName}/${MachineService.method.version.name}`,
  request: new Uint8Array(),
};

/**
 * A cluster member whose API hangs must become not ready within a minute. That minute consists of
 * at most 25 s until the probe, this timeout, and the 20 s for which the machine's status tolerates
 * a broken session.
 */
const PROBE_TIMEOUT_MS = 12_000;

/**
 * The probe rate limit for machines outside clusters, whose readiness does not depend on probes.
 */
const PROBES_PER_SECOND = 10;

interface Entry {
  /** The most recently requested target, which has the newest credentials. */
  target: TalosTarget;
  readonly session: TalosSession;
  readonly roundTrip: RoundTrip;
}

/** Creates the table of sessions; nothing is dialled before the first call. */
export function createTalosSessions(options: TalosSessionsOptions): TalosSessions & OpenSessions {
  const entries = new Map<string, Entry>();
  const isProbeDue = (silentMs: number): boolean =>
    silentMs > entries.size * 1000 / PROBES_PER_SECOND;
  const close = (machineId: string): void => {
    entries.get(machineId)?.session.channel.close();
    entries.delete(machineId);
  };
  return {
    open: (target) => {
      const present = entries.get(target.machineId);
      if (present !== undefined && canReuseSession(present.target, target)) {
        present.target = target;
        return present.session;
      }
      close(target.machineId);
      const entry = openEntry(target, options, isProbeDue);
      entries.set(target.machineId, entry);
      return entry.session;
    },
    openDedicated: (target) =>
      openEntry(target, options, isProbeDue, entries.get(target.machineId)?.roundTrip).session,
    find: (machineId) => entries.get(machineId)?.session,
    close,
    closeAll: () => [...entries.keys()].forEach(close),
  };
}

/**
 * A machine's service clients on one connection. They are rarely used, so each is created on
 * access.
 */
export class MachineClients implements TalosSession {
  constructor(readonly channel: Channel, readonly isAuthenticated: () => boolean) {}

  get machine(): TalosSession["machine"] {
    return createClient(MachineService, this.channel);
  }

  get state(): TalosSession["state"] {
    return createClient(State, this.channel);
  }

  get images(): TalosSession["images"] {
    return createClient(ImageService, this.channel);
  }

  get lifecycle(): TalosSession["lifecycle"] {
    return createClient(LifecycleService, this.channel);
  }
}

function openEntry(
  target: TalosTarget,
  options: TalosSessionsOptions,
  isProbeDue: (silentMs: number) => boolean,
  roundTrip = new RoundTrip(),
): Entry {
  let isAuthenticated = false;
  const channel = createChannel({
    dial: async (signal) => {
      const dial: TunnelDialer["dial"] = (...to) =>
        roundTrip.measure(() => options.net.dial(...to));
      const connection = await dialMachine(entry.target, { dial }, signal);
      isAuthenticated = connection.isAuthenticated;
      return connection.stream;
    },
    authority: `[${target.address}]:${TALOS_API_PORT}`,
    limits: TALOS_LIMITS,
    keepaliveMs: options.keepaliveMs ?? 20_000,
    // Talos closes connections that send HTTP/2 PING keepalives.
    probe: VERSION_CALL,
    probeTimeoutMs: options.probeTimeoutMs ?? PROBE_TIMEOUT_MS,
    isProbeDue: (silentMs) => entry.target.credentials !== undefined || isProbeDue(silentMs),
    roundTrip,
    log: options.log,
    beginSpan: clientSpans(options.telemetry, { address: target.address, port: TALOS_API_PORT }),
  });
  const entry: Entry = {
    target,
    roundTrip,
    session: new MachineClients(channel, () => isAuthenticated),
  };
  return entry;
}
