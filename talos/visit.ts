// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A connection with a machine for one piece of work.
 *
 * Unlike the shared session it proves that the credentials are good now, and gigabytes that go
 * through it hold up nobody else.
 *
 * @module
 */

import { CodedError } from "../base/errors.ts";
import { createTalosSessions, type TalosSession, type TalosSessionsOptions } from "./session.ts";
import type { TalosTarget } from "./target.ts";

/** Connects anew. Throws `unauthenticated` unless the machine proves to be of the cluster. */
export type Visit<S = TalosSession> = (
  target: TalosTarget,
  signal: AbortSignal,
  greetingMs?: number,
) => Promise<S & Disposable>;

const GREETING_MS = 15_000;

/** Creates the way to such connections. */
export function createVisit(options: TalosSessionsOptions): Visit {
  return async (target, signal, greetingMs = GREETING_MS) => {
    const sessions = createTalosSessions(options);
    try {
      const session = sessions.open(target);
      await session.machine.version({}, { signal, timeoutMs: greetingMs });
      if (!session.isAuthenticated()) {
        throw new CodedError(
          "unauthenticated",
          "The machine shows no certificate of this authority",
        );
      }
      return Object.assign(session, { [Symbol.dispose]: sessions.closeAll });
    } catch (error) {
      sessions.closeAll();
      throw error;
    }
  };
}
