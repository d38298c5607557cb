// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's finding for control planes that share a failure domain. @module */

import type { StateView } from "../../../lib/cosi/typed.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { describeQuorumDomain } from "../../../controllers/safety/etcd/quorum_domain.ts";
import { type Finding, findingOf } from "./finding.ts";

/** It has no command, because moving a control plane wipes a machine. */
export function checkFailureDomains(state: StateView, cluster: string): Finding[] {
  const message = describeQuorumDomain(state, cluster);
  return message ? [findingOf(DoctorReason.QuorumInOneDomain(message), { cluster })] : [];
}
