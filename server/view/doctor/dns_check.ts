// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's findings for CoreDNS replicas that do not run, or share a node. @module */

import { ctl, sh } from "../../../lib/base/shell.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { ClusterDnsStatus } from "../../../resources/risk/independence.ts";
import { type Finding, findingOf } from "./finding.ts";

/** It advises no `rollout restart`, whose new pods avoid the old ones, and may share the other node. */
export function checkDns(state: StateView, cluster: string): Finding[] {
  const status = peekResource(state, ClusterDnsStatus, cluster)?.spec;
  if (status?.outage && peekResource(state, ClusterStatus, cluster)?.spec.ready) {
    const reason = DoctorReason.CoreDNSUnavailable(`no CoreDNS pod is ready: ${status.outage}`);
    const commands = [ctl("kubeconfig", cluster), "kubectl get pods --all-namespaces"];
    return [findingOf(reason, { cluster, commands, isSerious: true })];
  }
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
