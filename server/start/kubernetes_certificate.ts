// SPDX-License-Identifier: AGPL-3.0-or-later

/** The client certificate for the Kubernetes API of a cluster. @module */

import { Secret } from "../../lib/base/redact.ts";
import type { IssueClientCertificate } from "../../adapters/kubernetes/target.ts";
import { issueKubernetesAdminCertificate } from "../../talos/config/secrets/certificates.ts";

/** The name under which the server appears in the audit logs of clusters. */
const COMMON_NAME = "batuta";

/** Certificates are backdated by this much, in ms, for machines whose clock is behind. */
const CLOCK_LEEWAY_MS = 5 * 60_000;

/** Issues the certificate with which Batuta calls a Kubernetes API. */
export const issueClientCertificate: IssueClientCertificate = async (
  { crt, key },
  { nowMs, lifetimeMs },
) => {
  const issued = await issueKubernetesAdminCertificate({ crt, key: key.reveal() }, {
    commonName: COMMON_NAME,
    nowMs: nowMs - CLOCK_LEEWAY_MS,
    lifetimeMs: lifetimeMs + CLOCK_LEEWAY_MS,
  });
  return { crt: issued.crt, key: new Secret(issued.key) };
};
