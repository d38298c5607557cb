// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta ctl kubetoken get`, and its local token cache. Every run of `kubectl` calls it, so it loads
 * the client of the server only if the cache has no token.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { replacePrivateFile } from "../../replace_file.ts";
import type { ConnectOptions } from "../connect.ts";
import { serverOf } from "../endpoint.ts";
import { findContextOf } from "../login/contexts.ts";
import { inKubeHome } from "./home.ts";

/** The owner of a token. The kubeconfig user name contains the cluster and the identity. */
interface TokenOwner extends ConnectOptions {
  readonly user: string;
}

/** A cached token that expires sooner is replaced, because expiry closes open connections. */
const MIN_LEFT_MS = 5 * 60_000;

/** Caches a token for the next calls of `kubectl`. */
export async function cacheToken(holder: TokenOwner, token: string): Promise<void> {
  const entry = `${loginMark(holder)} ${token} ${await bearerMark()}`;
  replacePrivateFile(await cachePath(holder), entry.trimEnd());
}

async function hashOf(text: string): Promise<string> {
  const bytes = new TextEncoder().encode(text);
  return new Uint8Array(await crypto.subtle.digest("SHA-256", bytes)).toHex();
}

/** Identifies `BATUTA_TOKEN`, if set. A token has the permissions of the one it came from, and ends with it. */
async function bearerMark(): Promise<string> {
  const bearer = Deno.env.get("BATUTA_TOKEN")?.trim();
  return bearer ? await hashOf(bearer) : "";
}

/** Identifies the current login. A token from an earlier login was revoked with that login's key. */
function loginMark(holder: TokenOwner): string {
  return String(findContextOf(serverOf(holder))?.key?.untilMs ?? 0);
}

async function cachePath(holder: TokenOwner): Promise<string> {
  return inKubeHome("cache", "batuta", await hashOf(`${serverOf(holder)} ${holder.user}`));
}

function expiryOf(token: string): number {
  return JSON.parse(Buffer.from(token.split(".")[1] ?? "", "base64url").toString()).exp * 1_000;
}

/** The cached token, unless it ends soon or its credential was replaced. */
export async function findCachedToken(holder: TokenOwner): Promise<string | undefined> {
  try {
    const [mark, token = "", bearer] = Deno.readTextFileSync(await cachePath(holder)).split(" ");
    if (bearer !== undefined && !["", bearer].includes(await bearerMark())) return undefined;
    return mark === loginMark(holder) && expiryOf(token) - Date.now() > MIN_LEFT_MS
      ? token
      : undefined;
  } catch {
    // The cache file is missing or corrupt, so the caller fetches a new token.
    return undefined;
  }
}

/** Prints the cached token, or fetches a new one. */
export async function runGet(cluster: string, holder: TokenOwner): Promise<void> {
  let token = await findCachedToken(holder);
  if (token === undefined) {
    const { fetchKubeconfig } = await import("./kubetoken.ts");
    const { users: [{ name, user }] } = await fetchKubeconfig(cluster, holder, {
      grantType: "token",
    });
    if (name !== holder.user) {
      throw new CodedError(
        "failedPrecondition",
        `Cannot get a token for "${holder.user}": you are signed in as "${name}"; run "${sh`batuta ctl kubeconfig ${cluster}`}" again`,
      );
    }
    await cacheToken(holder, token = user.token ?? "");
  }
  const status = { token, expirationTimestamp: new Date(expiryOf(token)).toISOString() };
  console.log(
    JSON.stringify({
      apiVersion: "client.authentication.k8s.io/v1",
      kind: "ExecCredential",
      status,
    }),
  );
}
