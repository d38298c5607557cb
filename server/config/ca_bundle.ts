// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the file that `site.caBundle` or `outbound.caBundle` names. @module */

import { X509Certificate } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";
import { trustAuthorities } from "../../lib/base/http_client.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { readKeyFile } from "../../lib/base/text_file.ts";

/** Every machine configuration contains the bundle. */
const MAX_BYTES = 64 << 10;

/**
 * Returns only the certificates of a PEM file, each once. Comments and keys never reach machines.
 *
 * @throws CodedError `invalidArgument` if the file is missing, too large or has no valid certificate.
 */
export function readCaBundle(path: string, section: "site" | "outbound" = "site"): string {
  const refusal = (why: string, cause?: unknown): CodedError =>
    new CodedError("invalidArgument", `Cannot read ${section}.caBundle "${path}"${why}`, { cause });
  const certificates = new Set<string>();
  try {
    const blocks = readKeyFile(path).split("-----BEGIN CERTIFICATE-----").slice(1);
    for (const block of blocks) {
      const body = block.split("-----", 1)[0] ?? "";
      const { raw } = new X509Certificate(Uint8Array.fromBase64(body.replace(/\s/g, "")));
      const lines = raw.toString("base64").replace(/.{1,64}/g, "$&\n");
      certificates.add(`-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`);
    }
  } catch (cause) {
    throw refusal("", cause);
  }
  const bundle = [...certificates].join("");
  if (bundle === "") throw refusal(": the file contains no PEM certificate");
  if (section === "outbound" || bundle.length <= MAX_BYTES) return bundle;
  throw refusal(
    `: its certificates have ${bundle.length} bytes, the limit is ${MAX_BYTES}; ` +
      "leave out the public CAs, which Talos already trusts",
  );
}

/** Makes all outbound requests trust the bundle, also after it is renewed. */
export function trustCaBundle(path: string, log = silentLogger): Disposable {
  const read = (): string => readCaBundle(path, "outbound");
  // Its error names the key.
  read();
  return trustAuthorities(path, { read, log });
}
