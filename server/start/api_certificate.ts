// SPDX-License-Identifier: AGPL-3.0-or-later

/** Provides the API's TLS certificate: configured, from ACME, or from the built-in CA. @module */

import { validityOf } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { readKeyFile } from "../../lib/base/text_file.ts";
import { parseCaBundle } from "../../lib/rpc/stream/client_certificate.ts";
import { ensureOwnCertificate } from "../api/own_certificate.ts";
import { classifyHost } from "../../lib/lang/config/address.ts";
import { apiDirectoryOf, apiHostOf, formerApiHostsOf } from "../config/api_url.ts";
import { acmeFilesOf, ensureAcmeFiles } from "./acme.ts";
import { type Context, inBackground } from "./context.ts";
import { CA_LIFETIME_MS } from "../../talos/config/secrets/pki.ts";

/** Often, so that a certificate from a wrong date is replaced soon after the clock is corrected. */
const RENEWAL_CHECK_MS = 15_000;

/** The certificate and key files, and the CA that clients must trust. */
export interface ApiCertificate {
  readonly certificate: string;
  readonly key: string;
  readonly caPem: string | undefined;
  /** With ACME, the certificate from the built-in CA. */
  readonly builtIn?: ApiCertificate;
}

/**
 * Returns the API's certificate. A built-in one is renewed in the background; listeners reload the
 * files.
 */
export async function openApiCertificate(context: Context): Promise<ApiCertificate> {
  const { config, signal, log, clock } = context;
  const { tls: { certificate, key }, bindAddress } = config.api;
  if (certificate !== undefined && key !== undefined) {
    return { certificate, key, caPem: readConfiguredCa(context) };
  }
  const names = [apiHostOf(config), ...formerApiHostsOf(config), bindAddress.host];
  const hosts = [...new Set([...names, "localhost", "127.0.0.1", "::1"])]
    .filter((host) => host !== "" && classifyHost(host) !== "unspecified");
  const ensure = () =>
    ensureOwnCertificate(
      apiDirectoryOf(config),
      hosts,
      clock.nowMs(),
      validityOf(clock, CA_LIFETIME_MS),
    );
  const renew = async (): Promise<void> => {
    for (let hasFailed = false;;) {
      await clock.sleep(RENEWAL_CHECK_MS, signal);
      if (signal.aborted) return;
      hasFailed = await ensure().then(() => false, (error) => {
        if (!hasFailed) log.error("tls certificate not renewed for the server's API", { error });
        return true;
      });
    }
  };
  const own = await ensure();
  inBackground(context, renew());
  if (!config.acme.enabled) return own;
  ensureAcmeFiles(config, own);
  return { ...acmeFilesOf(config), caPem: readConfiguredCa(context), builtIn: own };
}

/**
 * Reads the certificates of `api.tls.certificateAuthority`, omitting any private key in the file.
 */
export function readConfiguredCa({ config }: Context): string | undefined {
  const path = config.api.tls.certificateAuthority;
  if (path === undefined) return undefined;
  const authorities = parseCaBundle(readKeyFile(path));
  if (authorities.length > 0) return authorities.join("");
  const message = `Cannot use api.tls.certificateAuthority: "${path}" contains no PEM certificate`;
  throw new CodedError("invalidArgument", message);
}
