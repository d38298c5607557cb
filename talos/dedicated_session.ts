// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Opens a dedicated connection to a machine for one task, such as an etcd snapshot.
 *
 * Unlike the shared session it proves that the credentials are valid now, and large transfers on it
 * do not delay other calls.
 *
 * @module
 */

import { CodedError } from "../lib/base/errors.ts";
import { createTalosSessions, type TalosSession, type TalosSessionsOptions } from "./session.ts";
import type { TalosTarget } from "./target.ts";

/**
 * Opens a new connection. Throws `unauthenticated` unless the cluster's CA verifies the machine.
 */
export type OpenDedicatedSession<S = TalosSession> = (
  target: TalosTarget,
  signal: AbortSignal,
  connectTimeoutMs?: number,
) => Promise<S & Disposable>;

const CONNECT_TIMEOUT_MS = 15_000;

/** Creates a function that opens dedicated connections. */
export function createDedicatedSessionOpener(options: TalosSessionsOptions): OpenDedicatedSession {
  const sessions = createTalosSessions(options);
  return async (target, signal, connectTimeoutMs = CONNECT_TIMEOUT_MS) => {
    const session = sessions.openDedicated(target);
    const close = (): void => session.channel.close();
    try {
      await session.machine.version({}, { signal, timeoutMs: connectTimeoutMs });
      if (!session.isAuthenticated()) {
        throw new CodedError(
          "unauthenticated",
          "The machine's certificate is not signed by the expected Talos CA",
        );
      }
      return Object.assign(session, { [Symbol.dispose]: close });
    } catch (error) {
      close();
      throw error;
    }
  };
}
