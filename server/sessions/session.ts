// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Copies the Talos resources of one machine into the state for the duration of one API session.
 *
 * @module
 */

import { create, toBinary } from "@bufbuild/protobuf";
import { talosMinor } from "../../lib/lang/version.ts";
import { FIRST_MINOR_WITH } from "../../resources/talos/minors.ts";
import { TalosKernelCmdline } from "../../resources/talos_cache/runtime.ts";
import { readCommandLine } from "../../talos/command_line.ts";
import type { readTalosVersion, TalosVersionReply } from "../../talos/api.ts";
import { type CachedKind, reflectMachine, type ReflectorEvent } from "../../talos/reflector.ts";
import type { TalosSession, TalosSessions } from "../../talos/session.ts";
import type { TalosTarget } from "../../talos/target.ts";
import type { CachedCopies } from "./copies.ts";
import { defaultWatchOf, isDropped } from "./kinds.ts";
import type { SessionStartLimiter } from "./starts.ts";

/** The dependencies of {@linkcode followSession}. */
export interface SessionParts {
  readonly options: {
    readonly sessions: Pick<TalosSessions, "open">;
    readonly askVersion: typeof readTalosVersion;
    readonly kinds: readonly CachedKind[];
  };
  readonly copies: CachedCopies;
  /** An earlier process has stored the copies of this boot. */
  readonly isBootStored: boolean;
  /** Whether a client has asked for this machine's resources of a type. */
  readonly isRequested: (type: string) => boolean;
  /** Limits how many machines send all their lists at a time. */
  readonly readings: Pick<SessionStartLimiter, "begin">;
  readonly signal: AbortSignal;
}

/** A session whose first copies are written. */
export interface CopiedSession {
  readonly isAuthenticated: boolean;
  readonly architecture: string;
  /** Watches the types that were requested since. Resolves when they are copied, or at the end. */
  readonly copyRequested: () => Promise<unknown>;
}

/**
 * Caches a machine until the signal aborts. Throws the error that ends the session earlier.
 *
 * @param onCopied Is called once, when the first copies are written.
 */
export async function followSession(
  target: TalosTarget,
  { options: { sessions, askVersion, kinds }, copies, isBootStored, isRequested, readings, signal }:
    SessionParts,
  onCopied: (session: CopiedSession) => void,
): Promise<void> {
  const session = sessions.open(target);
  const ask = () => askVersion(session, { signal });
  let unrequested = kinds.filter(({ type }) => !isRequested(type));
  const first = kinds.flatMap((kind) =>
    unrequested.includes(kind) ? defaultWatchOf(kind, isBootStored) ?? [] : kind
  );
  const listing = new Map<string, PromiseWithResolvers<void>>();
  const requester = (follow: (kinds: readonly CachedKind[]) => void) => (): Promise<unknown> => {
    const added = unrequested.filter(({ type }) => isRequested(type));
    unrequested = unrequested.filter((kind) => !added.includes(kind));
    for (const { type } of added) listing.set(type, Promise.withResolvers());
    follow(added);
    return Promise.all(listing.values().map(({ promise }) => promise));
  };
  let isFirst = true;
  let endReading: (() => void) | undefined;
  // The turn begins after the connection, so that an unreachable machine takes none.
  const connect = async (): Promise<void> => {
    await session.channel.connect();
    if (!isBootStored) endReading = await readings.begin(signal);
  };
  const subscribe = session.channel.subscribe.bind(session.channel);
  try {
    await reflectMachine({ connect, subscribe }, first, async (events, follow) => {
      if (signal.aborted) return;
      if (!isFirst) {
        await copies.apply(target.machineId, events, ask);
        for (const event of events) {
          if (event.kind !== "put" && event.kind !== "gone") listing.get(event.of.type)?.resolve();
        }
        return;
      }
      isFirst = false;
      // After a large message, TLS keeps a 28 KB buffer until a short message follows.
      const version = ask();
      // No resource has the architecture. It stays empty if the Version call fails.
      const told = version.then(({ arch }) => arch, () => "");
      const dropped = unrequested.filter(isDropped).map((of) => ({ kind: "absent", of } as const));
      const all = [...dropped, ...events, ...await readOldCommandLine(session, version, signal)];
      await copies.apply(target.machineId, all, () => version, target.boot);
      endReading?.();
      const architecture = await told;
      if (signal.aborted) return;
      const copyRequested = requester(follow);
      // A client may have asked while the first lists were on their way.
      void copyRequested();
      onCopied({ isAuthenticated: session.isAuthenticated(), architecture, copyRequested });
    }, signal);
  } finally {
    endReading?.();
    unrequested = [];
    for (const { resolve } of listing.values()) resolve();
  }
}

/** Stands in for the resource that Talos lacks before 1.11. In maintenance mode, no file can be read. */
async function readOldCommandLine(
  session: TalosSession,
  version: Promise<TalosVersionReply>,
  signal: AbortSignal,
): Promise<ReflectorEvent[]> {
  if (!session.isAuthenticated()) return [];
  const minor = await version.then(({ tag }) => talosMinor(tag), () => -1);
  if (minor < 0 || minor >= FIRST_MINOR_WITH.cmdlineResource) return [];
  const cmdline = await readCommandLine(session, signal);
  if (cmdline === "") return [];
  const { type, schema } = TalosKernelCmdline;
  const protoSpec = toBinary(schema, create(schema, { cmdline }));
  const resource = { namespace: "runtime", type, id: "cmdline", protoSpec, yamlSpec: "" };
  return [{ kind: "put", resource }];
}
