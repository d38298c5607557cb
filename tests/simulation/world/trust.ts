// SPDX-License-Identifier: AGPL-3.0-or-later

/** The mutual TLS of the Talos API. @module */

import { X509Certificate } from "node:crypto";
import { isIssuedBy } from "../../../lib/rpc/stream/client_certificate.ts";
import type { TalosCredentials } from "../../../talos/target.ts";

/** The CA that has issued a machine's certificate, and all those that it trusts, as PEM. */
export interface Trust {
  readonly issuer: string;
  readonly trusts: string;
}

/** Whether a machine and a client verify each other's certificates. */
export function acceptsClient(
  machine: Trust | undefined,
  client: TalosCredentials | undefined,
  nowMs: number,
): boolean {
  return machine !== undefined && client !== undefined && client.ca.includes(machine.issuer) &&
    isIssuedBy(new X509Certificate(client.crt), machine.trusts, nowMs);
}
