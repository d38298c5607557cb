// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Connects the ACME certificate to the listeners. The API port opens before the state, so the
 * listeners read a copy of the certificate from files.
 *
 * @module
 */

import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { checkTlsServer } from "../../lib/rpc/stream/tls.ts";
import { findIssued, type Issued, type Renewal, startRenewal } from "../api/acme/renewal.ts";
import { acmeNamesOf, apiDirectoryOf } from "../config/api_url.ts";
import type { Config } from "../config/parse_config.ts";
import { scrapedGauge } from "../metrics/scraped_gauge.ts";
import { type Context, inBackground } from "./context.ts";
import { unlessDiskRefuses } from "../../lib/base/disk.ts";
import { readKeyFile } from "../../lib/base/text_file.ts";
import { writeAtomicallySync } from "../../lib/base/atomic_write.ts";

/** The paths of the certificate and key files. */
export function acmeFilesOf(config: Config): { certificate: string; key: string } {
  const stem = join(apiDirectoryOf(config), "acme");
  return { certificate: `${stem}.pem`, key: `${stem}.key` };
}

/** Synchronous, so that no listener reads between the two files. */
function writeCopy(config: Config, issued: Issued): void {
  const [paths, parts] = [acmeFilesOf(config), ["key", "certificate"] as const];
  const isCopied = (part: keyof Issued): boolean =>
    existsSync(paths[part]) && Deno.readTextFileSync(paths[part]) === issued[part];
  if (parts.every(isCopied)) return;
  writeAtomicallySync(parts.map((part) => [paths[part], issued[part]]));
}

function readFiles({ certificate, key }: Issued): Issued {
  return { certificate: readKeyFile(certificate), key: readKeyFile(key) };
}

/** Replaces a missing or damaged copy with other files, to serve until the state has a better one. */
export function ensureAcmeFiles(config: Config, temporary: Issued): void {
  try {
    const { certificate: cert, key } = readFiles(acmeFilesOf(config));
    checkTlsServer({ cert, key });
  } catch {
    writeCopy(config, readFiles(temporary));
  }
}

/** Serves the state's certificate, which is newer than this host's copy after a failover. */
export function installStoredAcme(context: Context, state: StateCore): void {
  const issued = context.config.acme.enabled ? findIssued(state) : undefined;
  try {
    if (issued !== undefined) install(context, issued);
  } catch (error) {
    unlessDiskRefuses(error);
    context.log.warn("tls certificate not installed; the previous one stays in use", { error });
  }
}

function install({ config, tlsListeners }: Context, issued: Issued): void {
  writeCopy(config, issued);
  for (const listener of tlsListeners) listener.reload();
}

/** Starts the renewal if ACME is enabled. Only the active server gets this far. */
export function startAcme(context: Context, state: StateCore): Renewal | undefined {
  const { config, registry, clock, log, signal } = context;
  const names = config.acme.enabled ? acmeNamesOf(config) : [];
  scrapedGauge(registry, {
    name: "batuta_acme_certificate_expiry_timestamp_seconds",
    help: "When the ACME certificate expires; 0 until the first order succeeds",
    labelNames: ["domain"],
  }, (add) => {
    if (names[0] === undefined) return;
    const issued = findIssued(state);
    const endMs = issued ? Date.parse(new X509Certificate(issued.certificate).validTo) : 0;
    add(endMs / 1000, names[0]);
  });
  if (!config.acme.enabled) return undefined;
  const renewal = startRenewal({
    state,
    settings: config.acme,
    names,
    install: (issued) => install(context, issued),
    clock,
    log,
    signal,
  });
  inBackground(context, renewal.running);
  context.cleanup.defer(() => renewal.running.catch(() => {}));
  return renewal;
}
