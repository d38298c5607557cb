// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * CLI login: the client registers a public key, a user confirms it on the sign-in page, and the key
 * can then sign calls.
 *
 * Anyone may register a key for any e-mail address, and does not learn whether the account exists.
 * An unconfirmed key stays in memory, so unauthenticated clients cannot write to the state.
 *
 * @module
 */

import { timestampMs } from "@bufbuild/protobuf/wkt";
import { CodedError } from "../../lib/base/errors.ts";
import { peekResource } from "../../lib/cosi/typed.ts";
import type { RegisterPublicKeyRequest } from "../../proto/gen/omni/auth_pb.ts";
import { PublicKey } from "../../resources/auth/accounts.ts";
import { parseRole } from "../../resources/auth/roles.ts";
import type { CallContext } from "../../lib/rpc/grpc/service.ts";
import { storeKey } from "../accounts/keys.ts";
import {
  type CheckedKey,
  readPgpKey,
  readPlainKey,
  USER_KEY_LIFETIME_MS,
} from "../signature/public_key.ts";
import { PROGRAM_ENTRY } from "../signature/signed_call.ts";
import { type Confirmations, PROMPT_LIFETIME_MS } from "./confirmations.ts";
import { createLimit, sourceOf } from "./limits.ts";
import { parseEmail } from "./email.ts";
import type { SignInContext } from "./site.ts";
import { Tickets } from "./tickets.ts";

// A client needs one waiting call; the rest allow for connections that broke unnoticed.
const MAX_WAITS = 4;

interface Pending {
  readonly untilMs: number;
  readonly waits: Set<AbortController>;
  /** The identity that confirmed, or the error. */
  outcome?: string | CodedError;
}

async function readKey(
  { publicKey }: RegisterPublicKeyRequest,
  nowMs: number,
  needsEmail: boolean,
): Promise<CheckedKey> {
  const rules = { nowMs, maxLifetimeMs: USER_KEY_LIFETIME_MS, needsEmail };
  if (publicKey?.plainKey !== undefined) {
    const { keyPem: pem, notBefore, notAfter } = publicKey.plainKey;
    const notBeforeMs = notBefore === undefined ? nowMs : timestampMs(notBefore);
    const notAfterMs = notAfter === undefined ? Infinity : timestampMs(notAfter);
    return readPlainKey({ pem, notBeforeMs, notAfterMs }, rules);
  }
  if (publicKey?.webauthnData.length) {
    throw new CodedError(
      "unimplemented",
      "Cannot register webauthn_data as a login key: send a PGP or a plain (PEM) public key",
    );
  }
  return await readPgpKey(new TextDecoder().decode(publicKey?.pgpData), rules);
}

/** The CLI logins that wait for a user's confirmation. */
export class KeyLogins {
  readonly #site: SignInContext;
  readonly #confirmations: Confirmations;
  readonly #pending: Tickets<Pending>;
  readonly #limit: (source: string) => void;

  constructor(site: SignInContext, confirmations: Confirmations) {
    this.#site = site;
    this.#confirmations = confirmations;
    this.#pending = new Tickets(site.clock, PROMPT_LIFETIME_MS);
    this.#limit = createLimit(site.clock, "logins from this address", { burst: 30, everyMs: 2000 });
  }

  /**
   * Registers a key for confirmation. If the request has no e-mail address, any signed-in user may
   * confirm it.
   */
  async register(
    request: RegisterPublicKeyRequest,
    { remoteAddress, metadata }: CallContext,
  ): Promise<{ loginUrl: string; publicKeyId: string }> {
    const { state, clock, url } = this.#site;
    this.#limit(sourceOf(remoteAddress));
    const owner = request.identity?.email ? { identity: parseEmail(request.identity.email) } : {};
    const role = request.skipUserRole ? parseRole(request.role) : undefined;
    const key = await readKey(request, clock.nowMs(), "identity" in owner);
    if (this.#pending.find(key.id) ?? peekResource(state, PublicKey, key.id)) {
      throw new CodedError(
        "alreadyExists",
        "Cannot register a key twice: make a new one, because this public key was already submitted for a login",
      );
    }
    const pending: Pending = { untilMs: clock.nowMs() + PROMPT_LIFETIME_MS, waits: new Set() };
    const settle = (outcome: string | CodedError) => {
      pending.outcome = outcome;
      for (const wait of pending.waits) wait.abort();
      return {};
    };
    this.#pending.issue(sourceOf(remoteAddress), pending, key.id);
    const minutes = Math.round((key.expiresMs - clock.nowMs()) / 60_000);
    const program = key.userId.replace(/ ?<[^<>]*>$/, "") || metadata.text(PROGRAM_ENTRY);
    const path = this.#confirmations.ask({
      ...owner,
      title: "Let a program act as you?",
      facts: [
        ["Program name (unverified)", program || "(no name)"],
        ["Key", key.id],
        ["Permissions", role === undefined ? "same as yours" : `same as yours, at most ${role}`],
        ["Valid for", minutes % 60 === 0 ? `${minutes / 60} h` : `${minutes} min`],
      ],
      remoteAddress,
      confirm: (identity) =>
        storeKey(state, key, { identity, role }).then(
          () => settle(identity),
          (error) => {
            settle(
              new CodedError(
                "unavailable",
                "The login key could not be stored on the server: log in again",
              ),
            );
            throw error;
          },
        ),
      decline: () =>
        settle(new CodedError("permissionDenied", "The login was declined on the sign-in page")),
    });
    return { loginUrl: url + path, publicKeyId: key.id };
  }

  /** Waits until the login is answered, and returns the identity that confirmed it. */
  async wait(keyId: string, call: CallContext): Promise<string> {
    const { clock } = this.#site;
    const pending = this.#pending.find(keyId);
    if (pending === undefined) {
      throw new CodedError(
        "notFound",
        "This key has no pending login that waits for confirmation in a browser: log in again",
      );
    }
    if (pending.waits.size >= MAX_WAITS) {
      throw new CodedError(
        "resourceExhausted",
        "Too many calls are waiting for this login to be confirmed in the browser",
      );
    }
    if (pending.outcome === undefined) {
      const wait = new AbortController();
      pending.waits.add(wait);
      call.onCancel(() => wait.abort());
      await clock.sleep(pending.untilMs - clock.nowMs(), wait.signal);
      pending.waits.delete(wait);
    }
    if (typeof pending.outcome === "string") return pending.outcome;
    throw pending.outcome ??
      new CodedError("deadlineExceeded", "Nobody confirmed the login within 10 minutes: try again");
  }
}
