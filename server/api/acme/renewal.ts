// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps the ACME certificate in the state, and renews it after two thirds of its life. @module */

import { X509Certificate } from "node:crypto";
import type { Clock } from "../../../lib/base/clock.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { backoffMs, noJitter } from "../../../lib/base/retry.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { AcmeCertificate } from "../../../resources/system/server.ts";
import { checkTlsServer } from "../../../lib/rpc/stream/tls.ts";
import type { Config } from "../../config/parse_config.ts";
import { unlessDiskRefuses } from "../../../lib/base/disk.ts";

const ID = "server";

/** Also the shortest time between two issued certificates, so a wrong clock causes no order loop. */
const CHECK_MS = 3_600_000;

/** Doubles after each failure. Let's Encrypt allows five failed validations per hour. */
const FIRST_RETRY_MS = 120_000;

/** A certificate chain and its key, in PEM. */
export interface Issued {
  readonly certificate: string;
  readonly key: string;
}

export interface RenewalOptions {
  readonly state: StateCore;
  readonly settings: Config["acme"];
  readonly names: readonly string[];
  /** Makes the listeners use a certificate. */
  readonly install: (issued: Issued) => void;
  readonly clock: Clock;
  readonly log: Logger;
  readonly signal: AbortSignal;
}

/** The renewal loop. */
export interface Renewal {
  /** Settles when the signal has aborted. */
  readonly running: Promise<void>;
  /** Ends the current pause, for example after a failed order. */
  checkNow(): void;
}

/** The stored certificate, if an order has ever succeeded. */
export function findIssued(state: StateCore): Issued | undefined {
  const spec = peekResource(state, AcmeCertificate, ID)?.spec;
  return spec?.certificate ? spec : undefined;
}

function isDue({ state, settings, names, clock }: RenewalOptions): boolean {
  const spec = peekResource(state, AcmeCertificate, ID)?.spec;
  if (!spec?.certificate || spec.directoryUrl !== settings.directoryUrl) return true;
  const leaf = new X509Certificate(spec.certificate);
  const [fromMs, toMs] = [Date.parse(leaf.validFrom), Date.parse(leaf.validTo)];
  return clock.nowMs() >= toMs - (toMs - fromMs) / 3 ||
    !names.every((name) => leaf.checkHost(name));
}

async function renew(options: RenewalOptions): Promise<void> {
  const { state, settings, names, log, signal } = options;
  const { createKey, orderCertificate } = await import("./order.ts");
  let accountKey = peekResource(state, AcmeCertificate, ID)?.spec.accountKey;
  if (accountKey === undefined) {
    // Stored before the registration, because an external account can often be bound only once.
    accountKey = await createKey();
    await putResource(state, AcmeCertificate, { id: ID, spec: { accountKey } });
  }
  // A certificate that cannot be stored would only use up the CA's rate limit.
  const refusal = state.writability.refusal();
  if (refusal !== undefined) throw refusal;
  const issued = await orderCertificate({ settings, names, accountKey, log, signal });
  checkTlsServer({ cert: issued.certificate, key: issued.key });
  const spec = { accountKey, directoryUrl: settings.directoryUrl, ...issued };
  await putResource(state, AcmeCertificate, { id: ID, spec });
}

/** Installs the stored certificate at once, and then orders a new one whenever that is due. */
export function startRenewal(options: RenewalOptions): Renewal {
  const { state, install, clock, log, signal } = options;
  let pause = new AbortController();
  let installed: string | undefined;
  const installStored = (): void => {
    const issued = findIssued(state);
    if (issued === undefined || issued.certificate === installed) return;
    install(issued);
    installed = issued.certificate;
  };
  const run = async (): Promise<void> => {
    for (let failures = 0; !signal.aborted;) {
      pause = new AbortController();
      try {
        const isNeeded = isDue(options);
        if (isNeeded) await renew(options);
        installStored();
        if (isNeeded) log.info("acme certificate issued", { address: options.names.join(", ") });
        failures = 0;
      } catch (error) {
        if (signal.aborted) return;
        failures++;
        log.error("acme order failed; the previous certificate stays in use", { error });
      }
      const backoff = { initialMs: FIRST_RETRY_MS, maximumMs: CHECK_MS, random: noJitter };
      const pauseMs = failures === 0 ? CHECK_MS : backoffMs(failures, backoff);
      await clock.sleep(pauseMs, AbortSignal.any([signal, pause.signal]));
    }
  };
  try {
    installStored();
  } catch (error) {
    // The loop tries again.
    unlessDiskRefuses(error);
  }
  return { running: run(), checkNow: () => pause.abort() };
}
