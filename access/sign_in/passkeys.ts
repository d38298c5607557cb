// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Registers and verifies passkeys (WebAuthn). Passkeys are discoverable, so the user types no
 * e-mail address and the server does not reveal which accounts exist. User verification is
 * required, because a passkey is the only factor.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { isIP } from "node:net";
import { create } from "@bufbuild/protobuf";
import type { AuthenticationResponseJSON, RegistrationResponseJSON } from "@simplewebauthn/server";
import { CodedError } from "../../lib/base/errors.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import {
  type SignInSpec_Passkey,
  SignInSpec_PasskeySchema,
} from "../../proto/gen/batuta/sign_in_pb.ts";
import { SignIn } from "../../resources/auth/accounts.ts";
import type { Call } from "./browser.ts";
import { sourceOf } from "./limits.ts";
import { findPersonById, type Person } from "./people.ts";
import type { AuthenticationResult } from "./sessions.ts";
import type { SignInContext } from "./site.ts";
import { hashOf, Tickets } from "./tickets.ts";

const CHALLENGE_MS = 5 * 60_000;
// ES256, EdDSA, RS256.
const ALGORITHMS = [-7, -8, -257];

/** Whether browsers allow passkeys for this URL: they require a host name, not an IP address. */
export function allowsPasskeys(url: string): boolean {
  const { hostname } = new URL(url);
  return isIP(hostname) === 0 && !hostname.startsWith("[");
}

function refused(reason: string): CodedError {
  return new CodedError("unauthenticated", `Cannot accept the passkey: ${reason}`);
}

function refuse(error: Error): never {
  throw refused(error.message);
}

/** Registration and authentication. A challenge is valid once, and only for its purpose. */
export class Passkeys {
  readonly #site: SignInContext;
  readonly #host: string;
  /** Maps each challenge to the identity that is registering a passkey; empty for a sign-in. */
  readonly #challenges: Tickets<string>;

  constructor(site: SignInContext) {
    this.#site = site;
    this.#host = new URL(site.url).hostname;
    this.#challenges = new Tickets(site.clock, CHALLENGE_MS);
  }

  /** The WebAuthn options for creating a passkey. */
  creationOptions(call: Call, identity: string, present: readonly SignInSpec_Passkey[]): object {
    // A device keeps one passkey per user ID and host. The URL in the ID keeps a server on another
    // port from replacing it.
    const id = hashOf(`${this.#site.url} ${identity}`);
    return {
      ...this.#challenge(call, identity),
      rp: { id: this.#host, name: "Batuta" },
      user: { id, name: identity, displayName: identity },
      pubKeyCredParams: ALGORITHMS.map((alg) => ({ type: "public-key", alg })),
      excludeCredentials: present.map(({ id }) => ({ type: "public-key", id })),
      authenticatorSelection: { residentKey: "required", userVerification: "required" },
      attestation: "none",
    };
  }

  /** Verifies a new passkey and returns the data to store. */
  async accept(call: Call, identity: string): Promise<SignInSpec_Passkey> {
    const expected = this.#expected(call, identity);
    const { verifyRegistrationResponse } = await import("@simplewebauthn/server");
    const { registrationInfo: made } = await withoutAttestation(call.fields.passkey)
      .then((response) =>
        verifyRegistrationResponse({ ...expected, response, supportedAlgorithmIDs: ALGORITHMS })
      )
      .catch(refuse);
    if (made === undefined) throw refused("its registration data could not be verified; try again");
    const { id, publicKey, counter } = made.credential;
    if (this.#findOwner(id) !== undefined) throw refused("it is registered already");
    return create(SignInSpec_PasskeySchema, {
      id,
      publicKey,
      counter,
      createdMs: this.#site.clock.nowMs(),
    });
  }

  /** The WebAuthn options for signing in. */
  requestOptions(call: Call): object {
    return { ...this.#challenge(call, ""), rpId: this.#host, userVerification: "required" };
  }

  /** Verifies the signed challenge and identifies the user. */
  async prove(call: Call): Promise<AuthenticationResult> {
    const expected = this.#expected(call, "");
    // The library validates the structure of the response.
    const response = (call.fields.passkey ?? {}) as AuthenticationResponseJSON;
    const person = this.#findOwner(response.id);
    const stored = person?.record.passkeys.find(({ id }) => id === response.id);
    const unknown = refused(
      "it is not registered for any account; ask an Admin for a sign-in link",
    );
    if (person === undefined || stored === undefined) throw unknown;
    const { verifyAuthenticationResponse } = await import("@simplewebauthn/server");
    const credential = { ...stored, publicKey: new Uint8Array(stored.publicKey) };
    const result = await verifyAuthenticationResponse({ ...expected, response, credential }).catch(
      refuse,
    );
    if (!result.verified) throw refused("its signature is wrong");
    return {
      account: person.account,
      method: "passkey",
      change({ passkeys }) {
        const passkey = passkeys.find(({ id }) => id === stored.id);
        if (passkey === undefined) throw unknown;
        passkey.counter = Math.max(passkey.counter, result.authenticationInfo.newCounter);
      },
    };
  }

  #findOwner(passkeyId: string): Person | undefined {
    const { state } = this.#site;
    const found = listResources(state, SignIn).find(({ spec }) =>
      spec.passkeys.some(({ id }) => id === passkeyId)
    );
    return found && findPersonById(state, found.metadata.id);
  }

  #challenge({ request }: Call, purpose: string) {
    const challenge = this.#challenges.issue(sourceOf(request.remoteAddress), purpose);
    return { challenge, timeout: CHALLENGE_MS };
  }

  #expected(call: Call, purpose: string) {
    const expectedChallenge = call.text("challenge");
    if (this.#challenges.take(expectedChallenge) !== purpose) {
      throw refused("its challenge was used or is too old; try again");
    }
    return {
      expectedChallenge,
      expectedOrigin: this.#site.url,
      expectedRPID: this.#host,
      requireUserVerification: true,
    };
  }
}

/**
 * Removes the attestation. The server does not need it, and to verify it the library would fetch
 * the revocation lists that its certificates name.
 */
async function withoutAttestation(sent: unknown): Promise<RegistrationResponseJSON> {
  const { isoCBOR } = await import("@simplewebauthn/server/helpers");
  const { response, ...rest } = sent as RegistrationResponseJSON;
  const object = isoCBOR.decodeFirst<Map<string, string | Map<string, string>>>(
    new Uint8Array(Buffer.from(String(response.attestationObject), "base64url")),
  ).set("fmt", "none").set("attStmt", new Map());
  const attestationObject = Buffer.from(isoCBOR.encode(object)).toString("base64url");
  return { ...rest, response: { ...response, attestationObject } };
}
