// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's findings for the health checks that protect nothing. @module */

import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  ClusterHealthCheckStatus,
  whyCheckIsIneffective,
} from "../../../resources/kubernetes/health_check_status.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { type Finding, findingOf } from "./finding.ts";
import { listIneffectiveJobs } from "../../../controllers/safety/evidence/job_results.ts";

/** None is serious: a check also fails while storage rebuilds after a planned reboot. */
export function checkHealthChecks(state: StateView, cluster: string): Finding[] {
  const { checks = [] } = peekResource(state, ClusterHealthCheckStatus, cluster)?.spec ?? {};
  return [
    ...checks.flatMap((status) => whyCheckIsIneffective(status) ?? []),
    ...listIneffectiveJobs(state, cluster),
  ].map((message) => findingOf(DoctorReason.HealthCheckIneffective(message), { cluster }));
}
