// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the last results of the health checks that run as Jobs. @module */

import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  KubernetesHealthCheck,
  KubernetesHealthCheckStatus,
} from "../../../resources/kubernetes/health_check.ts";
import {
  describeJobCheck,
  type JobCheck,
  jobCheckOf,
} from "../../../resources/kubernetes/job_checks.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";

/** The checks of a cluster. */
export function listJobChecks(state: StateView, cluster: string): JobCheck[] {
  return listResources(state, KubernetesHealthCheck, { [LABEL_CLUSTER]: cluster })
    .map(({ metadata: { id } }) =>
      jobCheckOf(id, peekResource(state, KubernetesHealthCheckStatus, id)?.spec)
    );
}

/** Why some Jobs of a cluster may not stop a bad change. */
export function listIneffectiveJobs(state: StateView, cluster: string): string[] {
  return listJobChecks(state, cluster).filter(({ failure }) => failure !== "").map((check) =>
    `health check ${
      describeJobCheck(check)
    }; while its Job fails, it cannot stop a bad patch, and drains and reboots wait`
  );
}
