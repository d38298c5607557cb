// SPDX-License-Identifier: AGPL-3.0-or-later

/** Authenticates the calls of `batuta ctl` with a bearer token. @module */

import { isBearerToken, TOKEN_PREFIX, tokenIdOf } from "../../../access/signature/bearer.ts";
import type { Signer } from "../../../access/signature/signer.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { classifyHost } from "../../../lib/lang/config/address.ts";
import { Metadata } from "../../../lib/rpc/grpc/metadata.ts";

/** Throws unless the connection is encrypted or local: whoever sees a token can use it. */
export function requireTls(server: string, secret: string): void {
  const { protocol, hostname } = new URL(server);
  if (protocol === "https:" || classifyHost(hostname.replace(/^\[|\]$/g, "")) === "loopback") {
    return;
  }
  const message = `Cannot send ${secret} to ${server} without TLS: use an https endpoint`;
  throw new CodedError("invalidArgument", message);
}

/** Creates the signer that sends the value of `BATUTA_TOKEN` with each call. */
export function bearerSigner(server: string, value: string): Signer {
  const token = value.trim().replace(/^bearer +/i, "");
  if (!isBearerToken(token)) {
    throw new CodedError(
      "invalidArgument",
      `Cannot read BATUTA_TOKEN: it must be a whole token (${TOKEN_PREFIX}…) from ` +
        '"batuta ctl serviceaccount token create" or "batuta ctl serviceaccount token exchange"',
    );
  }
  requireTls(server, "BATUTA_TOKEN");
  return {
    keyId: tokenIdOf(token),
    sign: (_path, metadata) =>
      Promise.resolve(new Metadata([...metadata.toFields(), "authorization", `Bearer ${token}`])),
  };
}
