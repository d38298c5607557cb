// SPDX-License-Identifier: AGPL-3.0-or-later

import { CodedError } from "../../lib/base/errors.ts";
import type { Principal } from "./principal.ts";

/** A streaming call that can be terminated. */
interface Stream {
  readonly ended: boolean;
  fail(error: CodedError): void;
}

/** Throws when a principal is no longer authorized. */
type Check = (current: Principal) => void;

/**
 * The open streams, each keyed by its own principal object, with the authorization checks to
 * repeat.
 */
export class OpenStreams {
  readonly #open = new Map<Principal, { stream: Stream; checks: Check[] }>();

  /** Tracks a stream until it ends. */
  add(principal: Principal, stream: Stream): void {
    this.#open.set(principal, { stream, checks: [] });
  }

  /** Adds a check to the stream of a principal, if it has one. */
  keep(principal: Principal, check: Check): void {
    this.#open.get(principal)?.checks.push(check);
  }

  /** Ends each stream for which `refresh` or one of its checks throws. */
  review(refresh: (principal: Principal) => Principal): void {
    // Thousands of watches share a few keys, so each key is reloaded once.
    const known = new Map<string, Principal>();
    for (const [principal, { stream, checks }] of this.#open) {
      if (stream.ended) {
        this.#open.delete(principal);
        continue;
      }
      try {
        const id = principal.keyId ?? principal.session ?? principal.userId;
        let current = known.get(id);
        if (current?.userId !== principal.userId) known.set(id, current = refresh(principal));
        for (const check of checks) check(current);
      } catch (cause) {
        this.#open.delete(principal);
        stream.fail(
          cause instanceof CodedError ? cause : new CodedError(
            "internal",
            "Cannot check the permissions of the caller of an open API stream",
            { cause },
          ),
        );
      }
    }
  }
}
