// SPDX-License-Identifier: AGPL-3.0-or-later

/** Passwords: strength rules, hashing with scrypt, and rate limits for sign-in attempts. @module */

import { Buffer } from "node:buffer";
import { randomBytes, scrypt, timingSafeEqual } from "node:crypto";
import { limitConcurrency } from "../../lib/base/concurrency_limit.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { identityOf } from "../../resources/auth/names.ts";
import { createLimit, sourceOf } from "./limits.ts";
import { findPerson } from "./people.ts";
import type { AuthenticationResult } from "./sessions.ts";
import type { SignInContext } from "./site.ts";
import { hashOf } from "./tickets.ts";

/** The minimum password length in characters. */
export const MIN_PASSWORD_LENGTH = 12;
const MAX_PASSWORD_LENGTH = 1024;

// 32 MiB, three passes. Each hash includes its cost parameters, so that they can be raised later.
const COSTS = "scrypt$32768$8$3";
// Hashes are computed one at a time to bound memory and CPU; this is the queue limit.
const MAX_WAITING = 32;

/** Hashes and verifies passwords. */
export interface Passwords {
  /** Hashes a new password. Throws `invalidArgument` if it is too weak. */
  hash(password: string, email: string): Promise<string>;
  /**
   * Throws `unauthenticated`, with the same message and timing whether or not the account exists.
   */
  prove(email: string, password: string, remoteAddress: string): Promise<AuthenticationResult>;
}

function derive(password: string, settings: string): Promise<Buffer> {
  const [, N, r, p, salt = ""] = settings.split("$");
  const costs = { N: Number(N), r: Number(r), p: Number(p), maxmem: 256 * 1024 * 1024 };
  // Different systems encode the same character differently.
  const bytes = Buffer.from(password.normalize("NFKC"));
  return new Promise((resolve, reject) =>
    scrypt(bytes, salt, 32, costs, (error, key) => error ? reject(error) : resolve(key))
  );
}

function findWeakness(password: string, email: string): string | undefined {
  const { length } = [...password];
  if (length < MIN_PASSWORD_LENGTH || length > MAX_PASSWORD_LENGTH) {
    return `it must have ${MIN_PASSWORD_LENGTH} to ${MAX_PASSWORD_LENGTH} characters`;
  }
  if (new Set(password).size < 5) return "it must have at least 5 different characters";
  return identityOf(password) === identityOf(email)
    ? "it must differ from the e-mail address"
    : undefined;
}

function wrong(): CodedError {
  return new CodedError("unauthenticated", "The e-mail address or the password is wrong");
}

/** Creates the rate limits and the queue of hash computations. */
export function createPasswords(
  { state, clock }: Pick<SignInContext, "state" | "clock">,
): Passwords {
  const bySource = createLimit(clock, "attempts from this address", { burst: 20, everyMs: 3000 });
  const perAccount = () =>
    createLimit(clock, "attempts for this account", { burst: 10, everyMs: 60_000 });
  // Separate limiters, so that made-up names cannot evict the counters of real accounts.
  const [byAccount, byMadeUpName] = [perAccount(), perAccount()];
  const oneAtATime = limitConcurrency(1);
  let waiting = 0;
  const deriveInTurn = (password: string, settings: string): Promise<Buffer> => {
    if (waiting >= MAX_WAITING) {
      throw new CodedError("resourceExhausted", "Too many sign-ins are in progress: try again");
    }
    waiting++;
    return oneAtATime(() => derive(password, settings)).finally(() => waiting--);
  };
  return {
    async hash(password, email) {
      const weakness = findWeakness(password, email);
      if (weakness !== undefined) {
        throw new CodedError("invalidArgument", `Cannot accept this password: ${weakness}`);
      }
      const settings = `${COSTS}$${randomBytes(16).toString("base64url")}`;
      return `${settings}$${(await deriveInTurn(password, settings)).toString("base64url")}`;
    },
    async prove(email, password, remoteAddress) {
      const source = sourceOf(remoteAddress);
      bySource(source);
      const person = findPerson(state, email);
      // Addresses that the user has signed in from have their own limit, so an attacker cannot lock
      // the user out.
      const place = person?.record.sources.includes(source) ? source : "";
      (person === undefined ? byMadeUpName : byAccount)(hashOf(`${identityOf(email)} ${place}`));
      const stored = person?.record.passwordHash || `${COSTS}$none$`;
      const derived = await deriveInTurn(password, stored);
      const wanted = Buffer.from(stored.slice(stored.lastIndexOf("$") + 1), "base64url");
      const isRight = wanted.length === derived.length && timingSafeEqual(wanted, derived);
      if (person === undefined || !isRight) throw wrong();
      return {
        account: person.account,
        method: "password",
        change({ passwordHash }) {
          if (passwordHash !== stored) throw wrong();
        },
      };
    },
  };
}
