// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Credentials: write-only secrets that belong to the origin of a URL instead of a cluster.
 *
 * A resource names a credential, and the server looks the name up under the origin that it is about
 * to call. An editor who changes the URL therefore cannot send the value to another host. A CA would
 * let another host answer for the origin, so a value is also bound to the CAs that it was set for.
 *
 * @module
 */

import type { ConfigSecretSpec } from "../../proto/gen/batuta/secret_pb.ts";
import { secretId } from "./config_secret.ts";

/** The `scheme://host[:port]` of a URL or of git's `user@host:path`; "" for any other text. */
export function originOf(text: string): string {
  const url = URL.parse(text.trim().replace(/^[\w.-]+@(\[.*?\]|[\w.-]+):.*/s, "ssh://$1"));
  if (!url?.host) return "";
  return `${url.protocol}//${url.host.toLowerCase()}`.replace(/^(ssh:.*):22$/, "$1");
}

/** The ID of the ConfigSecret with this name that may be sent to a URL. */
export function credentialId(url: string, name: string): string {
  return secretId(originOf(url), name);
}

/** A CA in the form that a credential stores: without line breaks and indentation. */
export function plainCa(pem: string): string {
  return pem.replace(/\s/g, "");
}

/** The value of a credential, unless it was not set for the CA that its user trusts. */
export function valueForCa(secret: ConfigSecretSpec | undefined, ca: string): string | undefined {
  return plainCa(ca) === "" || secret?.cas.includes(plainCa(ca)) ? secret?.value : undefined;
}
