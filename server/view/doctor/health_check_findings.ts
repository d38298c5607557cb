// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's findings for the health checks that protect nothing. @module */

import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { KubernetesHealthCheckStatusSpec_State as JobState } from "../../../proto/gen/omni/specs_pb.ts";
import { KubernetesHealthCheckStatus } from "../../../resources/kubernetes/health_check.ts";
import {
  ClusterHealthCheckStatus,
  whyCheckIsIneffective,
} from "../../../resources/kubernetes/health_check_status.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { type Finding, findingOf } from "./finding.ts";

/** None is serious: a check also fails while storage rebuilds after a planned reboot. */
export function checkHealthChecks(state: StateView, cluster: string): Finding[] {
  const { checks = [] } = peekResource(state, ClusterHealthCheckStatus, cluster)?.spec ?? {};
  const failedJobs = listResources(state, KubernetesHealthCheckStatus, { [LABEL_CLUSTER]: cluster })
    .filter(({ spec }) => spec.state === JobState.FAILED);
  return [
    ...checks.flatMap((status) => whyCheckIsIneffective(status) ?? []),
    ...failedJobs.map(({ metadata, spec }) =>
      `the Job of health check "${metadata.id}" failed in its last run: ${spec.error}`
    ),
  ].map((message) => findingOf(DoctorReason.HealthCheckIneffective(message), { cluster }));
}
