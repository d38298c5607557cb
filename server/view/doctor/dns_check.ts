// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's finding for CoreDNS replicas that share a node. @module */

import { ctl, sh } from "../../../lib/base/shell.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { ClusterDnsStatus } from "../../../resources/risk/independence.ts";
import { type Finding, findingOf } from "./finding.ts";

/** It advises no `rollout restart`, whose new pods avoid the old ones, and may share the other node. */
export function checkDnsPlacement(state: StateView, cluster: string): Finding[] {
  const status = peekResource(state, ClusterDnsStatus, cluster)?.spec;
  // A user could otherwise delete one replica while the server evicts the other.
  if (!status?.sharedNode || status.isSpreading) return [];
  const reason = DoctorReason.CoreDNSOnOneNode(
    `all CoreDNS replicas run on node ${status.sharedNode}, so pods lose DNS for five minutes if it fails`,
  );
  const commands = [
    ctl("kubeconfig", cluster),
    sh`kubectl -n kube-system delete pod ${status.pod}`,
  ];
  return [findingOf(reason, { cluster, commands })];
}
