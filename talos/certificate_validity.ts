// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells a certificate that is outside of its validity from one of an unknown CA. @module */

import type { X509Certificate } from "node:crypto";
import { CodedError } from "../lib/base/errors.ts";
import { isIssuedBy } from "../lib/rpc/stream/client_certificate.ts";

/** The error for a certificate that the cluster's CA has signed, but that is not valid now. */
export function findValidityError(
  certificate: X509Certificate | undefined,
  ca: string,
  nowMs: number,
): CodedError | undefined {
  if (certificate === undefined) return undefined;
  const [fromMs, toMs] = [Date.parse(certificate.validFrom), Date.parse(certificate.validTo)];
  if (fromMs <= nowMs && nowMs <= toMs || !isIssuedBy(certificate, ca, fromMs)) return undefined;
  const fault = nowMs < fromMs
    ? `is not valid before ${new Date(fromMs).toISOString()}`
    : `expired at ${new Date(toMs).toISOString()}`;
  return new CodedError(
    "unavailable",
    `The machine's certificate is from its cluster's CA, but ${fault}: check the clock and the ` +
      "time servers of the machine, and the clock of this server",
  );
}
