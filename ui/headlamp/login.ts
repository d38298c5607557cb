// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Authenticates the Headlamp plugin, which runs on another origin. Calls are signed with a
 * non-extractable browser key that the user has confirmed on the server's sign-in page.
 *
 * @module
 */

import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { SignInService } from "../../proto/gen/batuta/sign_in_pb.ts";
import { AuthService } from "../../proto/gen/omni/auth_pb.ts";
import { createApi } from "../core/connection/api.ts";
import { createTransport, type Transport } from "../core/connection/transport.ts";

/** A server's URL and the signing key. There is no key if authentication is disabled. */
export interface Login {
  readonly url: string;
  readonly key?: { readonly id: string; readonly identity: string; readonly secret: CryptoKey };
}

/** The sign-in URL, and the ID of the key that the user must confirm there. */
export interface Confirmation {
  readonly loginUrl: string;
  readonly publicKeyId: string;
}

/** The maximum key lifetime that the server allows. */
const LIFETIME_S = 8 * 3600;

function base64(bytes: ArrayBuffer): string {
  return btoa(String.fromCharCode(...new Uint8Array(bytes)));
}

/** Returns the origin of a typed or pasted address. Throws `invalidArgument`. */
export function originOf(text: string): string {
  const url = URL.parse(text.includes("://") ? text.trim() : `https://${text.trim()}`);
  if (url !== null && /^https?:$/.test(url.protocol)) return url.origin;
  throw new CodedError(
    "invalidArgument",
    `"${text}" is not a server address such as https://batuta.example.org`,
  );
}

/** Creates a transport that signs each call in the `siderov1` format. */
export function transportOf({ url, key }: Login): Transport {
  return createTransport({
    baseUrl: url,
    async headers(method, metadata): Promise<Record<string, string>> {
      if (key === undefined) return {};
      const time = { "x-sidero-timestamp": String(Math.floor(Date.now() / 1000)) };
      const entries = Object.entries({ ...metadata, ...time }).map((
        [name, value],
      ) => [name, [value]]);
      const payload = JSON.stringify({ headers: Object.fromEntries(entries), method });
      // HTTP headers are Latin-1, so sign one byte per character.
      const bytes = Uint8Array.from(payload, (sign) => sign.charCodeAt(0));
      const signature = await crypto.subtle.sign(
        { name: "ECDSA", hash: "SHA-256" },
        key.secret,
        bytes,
      );
      return {
        ...time,
        "x-sidero-payload": payload,
        "x-sidero-signature": `siderov1 ${key.identity} ${key.id} ${base64(signature)}`,
      };
    },
  });
}

/** Generates a key and waits until the user has confirmed it. */
export async function logIn(
  url: string,
  ask: (confirmation: Confirmation) => void,
  signal: AbortSignal,
): Promise<Login> {
  if (!isSecureContext) {
    throw new CodedError(
      "unsupported",
      "The browser can generate a key only over HTTPS or on localhost: open Headlamp at such an address",
    );
  }
  const api = createApi(transportOf({ url }));
  const pair = await crypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, false, [
    "sign",
  ]);
  const encoded = base64(await crypto.subtle.exportKey("spki", pair.publicKey));
  const now = Math.floor(Date.now() / 1000);
  const plainKey = {
    keyPem: `-----BEGIN PUBLIC KEY-----\n${encoded}\n-----END PUBLIC KEY-----\n`,
    notBefore: { seconds: BigInt(now) },
    notAfter: { seconds: BigInt(now + LIFETIME_S) },
  };
  let confirmation: Confirmation;
  try {
    confirmation = await api.client(AuthService).registerPublicKey({ publicKey: { plainKey } }, {
      signal,
      timeoutMs: 30_000,
    });
  } catch (error) {
    if (codeOf(error) === "failedPrecondition") return { url };
    if (codeOf(error) !== "unavailable") throw error;
    // Browsers do not tell scripts which of these causes applies.
    throw new CodedError(
      "unavailable",
      `Cannot reach ${url}. Check that the server runs, that this browser trusts its certificate, and that ` +
        `the server's api.browserOrigins has "${location.origin}"`,
    );
  }
  const { loginUrl, publicKeyId: id } = confirmation;
  // Allow only HTTP(S): the URL becomes a link on a page that can control clusters.
  if (!/^https?:\/\//.test(loginUrl)) {
    throw new CodedError("internal", `${url} returned an invalid sign-in URL`);
  }
  ask(confirmation);
  const { identity } = await api.client(SignInService).awaitKey({ publicKeyId: id }, { signal });
  return { url, key: { id, identity, secret: pair.privateKey } };
}

/** Revokes the key on the server. */
export async function logOut(login: Login): Promise<void> {
  if (login.key === undefined) return;
  await createApi(transportOf(login)).client(AuthService).revokePublicKey({
    publicKeyId: login.key.id,
  });
}
