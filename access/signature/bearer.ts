// SPDX-License-Identifier: AGPL-3.0-or-later

/** The format of bearer tokens, for the server and its clients. @module */

import { createHash, randomBytes } from "node:crypto";
import type { Metadata } from "../../lib/rpc/grpc/metadata.ts";

/** Lets secret scanners, and the server, tell a token from other credentials. */
export const TOKEN_PREFIX = "batuta_sa_";

const HEADER = new RegExp(`^bearer +(${TOKEN_PREFIX}.*)$`, "i");
const TOKEN = new RegExp(`^${TOKEN_PREFIX}[0-9a-f]{64}$`);

/** Creates a token with 256 random bits. */
export function newBearerToken(): string {
  return TOKEN_PREFIX + randomBytes(32).toString("hex");
}

/** Whether a text has the form of a token. */
export function isBearerToken(text: string): boolean {
  return TOKEN.test(text);
}

/** The ID under which a bearer or Kubernetes token is stored: 128 bits of its hash. */
export function tokenIdOf(token: string): string {
  return createHash("sha256").update(token).digest("hex").slice(0, 32);
}

/** The token of a request. Other `Authorization` headers, such as a reverse proxy's, are ignored. */
export function findBearerToken(metadata: Metadata): string | undefined {
  return HEADER.exec(metadata.text("authorization")?.trim() ?? "")?.[1];
}
