// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads and writes the `soulctl` credentials file, which contains the Keeper's URL and the
 * operator's token.
 *
 * @module
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { formatError } from "../../lib/base/errors.ts";
import { isSafeUrl } from "../../lib/lang/config/address.ts";
import { parseWebUrl } from "../../lib/lang/config/values.ts";
import { readText } from "../input_file.ts";
import { HOST, ownConfigFile } from "../platform.ts";
import { replacePrivateFile } from "../replace_file.ts";
import { findEntry } from "../soul/folders.ts";
import { readMapFile } from "../soul/input_values.ts";
import { usageError } from "../usage.ts";
import { type Credentials, KeeperClient } from "./client.ts";

function pathOf(config: string | undefined): string {
  return config || Deno.env.get("SOULCTL_CONFIG") ||
    (ownConfigFile(HOST, "soul-stack", "credentials.yaml") ??
      ".config/soul-stack/credentials.yaml");
}

type Certificates = Pick<Credentials, "ca" | "cert" | "key">;

function checkClientCertificate({ cert, key }: Certificates): void {
  if (cert === undefined && key === undefined) return;
  if (!cert || !key) throw usageError("A client certificate needs both --cert and --key");
  try {
    if (new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) return;
  } catch {
    throw usageError("--cert and --key must be in PEM format, and the key must have no passphrase");
  }
  throw usageError("--key is not the key of the certificate in --cert");
}

function check(url: string, jwt: string, certificates: Certificates): Credentials {
  const parsed = parseWebUrl(url.trim());
  if (!("ok" in parsed)) {
    throw usageError(
      `Invalid --keeper-url or keeper_url. The address of the Keeper ${parsed.rule}`,
    );
  }
  const archon_jwt = jwt.trim().replace(/^bearer\s+/i, "");
  if (!/^[\w-]+\.[\w-]+\.[\w-]+$/.test(archon_jwt)) {
    throw usageError(
      "The token must be a single JWT: three parts separated by dots",
    );
  }
  return { keeper_url: parsed.ok.replace(/\/v1$/, ""), archon_jwt, ...certificates };
}

export function readCredentials(config: string | undefined): Credentials {
  const path = pathOf(config);
  if (!findEntry(path)) {
    throw usageError(
      `The credentials file "${path}" does not exist: log in with "soulctl archon login --keeper-url URL --jwt-file FILE"`,
    );
  }
  const file = readMapFile(path);
  return check(
    file?.get("keeper_url")?.text ?? "",
    file?.get("archon_jwt")?.text ?? "",
    { ca: file?.get("ca")?.text, cert: file?.get("cert")?.text, key: file?.get("key")?.text },
  );
}

export function writeCredentials(path: string, credentials: Credentials): void {
  replacePrivateFile(
    path,
    Object.entries(credentials).flatMap(([key, value]) =>
      value ? `${key}: ${JSON.stringify(value)}\n` : []
    ).join(""),
  );
}

/** Saves credentials unless the user already has a login. Returns the path of the new file. */
export function saveFirstLogin(url: string, jwt: string, ca: string): string | undefined {
  const path = pathOf(undefined);
  if (findEntry(path)) return undefined;
  writeCredentials(path, check(url, jwt, { ca }));
  return path;
}

/** Saves the credentials only after the Keeper has accepted them. */
export async function logIn(
  options: { config?: string; keeperUrl: string; jwtFile: string } & Certificates,
): Promise<void> {
  const [ca, cert, key] = [options.ca, options.cert, options.key].map((path) =>
    path && readText(path)
  );
  checkClientCertificate({ cert, key });
  const credentials = check(options.keeperUrl, readText(options.jwtFile), { ca, cert, key });
  if (!isSafeUrl(credentials.keeper_url)) {
    console.error("warning: without https:// the token is sent unencrypted");
  }
  const client = new KeeperClient(credentials);
  const { aid } = await client.ask("GET /me/permissions").finally(() => client.close());
  writeCredentials(pathOf(options.config), credentials);
  console.log(`Logged in to ${credentials.keeper_url} as ${JSON.stringify(aid)}`);
}

export function logOut({ config }: { config?: string }): void {
  const path = pathOf(config);
  if (!findEntry(path)) return console.log("Not logged in");
  // Validate the file first, so that a wrong --config does not delete an unrelated file.
  readCredentials(path);
  try {
    Deno.removeSync(path);
  } catch (error) {
    throw usageError(`Cannot log out (delete the credentials file): ${formatError(error)}`);
  }
  console.log("Logged out; the token itself stays valid until it expires");
}
