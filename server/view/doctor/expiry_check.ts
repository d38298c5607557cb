// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's check of certificates and keys, with the limits of the notifications. @module */

import { sh } from "../../../lib/base/shell.ts";
import {
  type Expiry,
  expiryFindings,
  isExpiryUrgent,
} from "../../../controllers/fleet/alerts/server.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { PublicKey } from "../../../resources/auth/accounts.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { DefaultJoinToken, JoinToken } from "../../../resources/link/join_token.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { BackendStatus } from "../../../resources/system/server.ts";
import { type DoctorFacts, type Finding, findingOf } from "./finding.ts";

function isVisible({ state, readsAll }: DoctorFacts, { kind, cluster }: Expiry): boolean {
  if (kind === "cluster_ca") return peekResource(state, Cluster, cluster) !== undefined;
  if (kind === "join_token") return readsAll(JoinToken);
  return readsAll(kind === "service_account_key" ? PublicKey : BackendStatus);
}

function commandOf({ state }: DoctorFacts, { kind, name, cluster }: Expiry): string | undefined {
  if (kind === "service_account_key") return sh`batuta ctl serviceaccount renew ${name}`;
  if (kind === "join_token") {
    const id = listResources(state, DefaultJoinToken)[0]?.spec.tokenId ?? "";
    const token = peekResource(state, JoinToken, id)?.spec.name ?? "";
    return sh`batuta ctl jointoken renew ${token} --ttl 8760h`;
  }
  const isRotated = kind === "cluster_ca" && (name === "talos" || name === "kubernetes");
  return isRotated ? sh`batuta ctl cluster rotate ${cluster} ${`${name}-ca`}` : undefined;
}

function fixOf(facts: DoctorFacts, expiry: Expiry) {
  const command = commandOf(facts, expiry);
  return command === undefined ? { when: expiry.kind } : { when: "renewable", commands: [command] };
}

/** Lists what expires soon, or has expired. */
export function checkExpiries(facts: DoctorFacts): Finding[] {
  return facts.expiries().filter((expiry) => isVisible(facts, expiry)).flatMap((expiry) =>
    expiryFindings([expiry], facts.nowMs).map(({ name, message, cluster }) =>
      findingOf(DoctorReason.CredentialExpiring(`the ${name} ${message}`), {
        cluster,
        isSerious: isExpiryUrgent(expiry, facts.nowMs),
        ...fixOf(facts, expiry),
      })
    )
  );
}
