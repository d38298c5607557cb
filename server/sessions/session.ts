// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Copies the Talos resources of one machine into the state for the duration of one API session.
 *
 * @module
 */

import { TalosVersion } from "../../resources/talos_cache/runtime.ts";
import type { readTalosVersion } from "../../talos/api.ts";
import { type CachedKind, reflectMachine } from "../../talos/reflector.ts";
import type { TalosSessions } from "../../talos/session.ts";
import type { TalosTarget } from "../../talos/target.ts";
import type { CachedCopies } from "./copies.ts";
import { canWait } from "./kinds.ts";
import type { SessionStartLimiter } from "./starts.ts";

/** The dependencies of {@linkcode followSession}. */
export interface SessionParts {
  readonly options: {
    readonly sessions: Pick<TalosSessions, "open">;
    readonly askVersion: typeof readTalosVersion;
    readonly kinds: readonly CachedKind[];
  };
  readonly copies: CachedCopies;
  readonly starts: SessionStartLimiter;
  /** This process saw an earlier boot of the machine, so its hardware may have changed. */
  readonly isNewBoot: boolean;
  readonly signal: AbortSignal;
}

const NONE: readonly CachedKind[] = [];

/** The kinds that are deferred until no other machine waits for its session. */
function kindsForLater(
  { machineId, credentials }: TalosTarget,
  { options, copies, starts, isNewBoot }: SessionParts,
): readonly CachedKind[] {
  if (isNewBoot || !starts.isBusy() || !copies.has(machineId, TalosVersion.type)) return NONE;
  const isMember = credentials !== undefined;
  return options.kinds.filter((kind) =>
    canWait(kind, { isMember, hasCopies: () => copies.has(machineId, kind.type) })
  );
}

/**
 * Caches a machine until the signal aborts. Throws the error that ends the session earlier.
 *
 * @param onCopied Is called once, when the first copies are written.
 */
export async function followSession(
  target: TalosTarget,
  parts: SessionParts,
  onCopied: (told: { readonly isAuthenticated: boolean; readonly architecture: string }) => void,
): Promise<void> {
  const { options: { sessions, askVersion, kinds }, copies, starts, signal } = parts;
  const session = sessions.open(target);
  const ask = () => askVersion(session, { signal });
  let later = kindsForLater(target, parts);
  const first = later.length === 0 ? kinds : kinds.filter((kind) => !later.includes(kind));
  let missing = first.length;
  let isOver = false;
  let endTurn: (() => void) | undefined;
  try {
    // In a reconnect storm the request is sent with the watches, which saves a round trip.
    let early = later.length === 0 ? undefined : session.channel.connect().then(ask);
    early?.catch(() => {});
    await reflectMachine(session.channel, first, async (events, follow) => {
      if (signal.aborted) return;
      const listed = events.filter(({ kind }) => kind === "snapshot" || kind === "absent").length;
      missing -= listed;
      if (listed === 0 || missing > 0) return await copies.apply(target.machineId, events, ask);
      // After a large message, TLS keeps a 28 KB buffer until a short message follows.
      const version = early ?? ask();
      early = undefined;
      // No resource has the architecture. It stays empty if the Version call fails.
      const told = version.then(({ arch }) => arch, () => "");
      await copies.apply(target.machineId, events, () => version);
      const architecture = await told;
      if (endTurn !== undefined) return endTurn();
      if (signal.aborted) return;
      onCopied({ isAuthenticated: session.isAuthenticated(), architecture });
      if (later.length === 0) return;
      void starts.begin(signal, { isLater: true }).then((end) => {
        if (isOver) return end();
        [endTurn, missing] = [end, later.length];
        follow(later);
        later = NONE;
      });
    }, signal);
  } finally {
    isOver = true;
    endTurn?.();
  }
}
