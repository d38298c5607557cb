// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the result of each health check, for plans, views and `doctor`. The health gate and the
 * guards do not read it: they ask the same runner for a fresh result.
 *
 * @module
 */

import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { one, unread } from "../../lib/cosi/inputs.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import { HealthCheckStatus_Result as Result } from "../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterHealthCheckStatus } from "../../resources/kubernetes/health_check_status.ts";
import { ClusterSurvey } from "../../resources/risk/cluster_survey.ts";
import { readCheckStatus } from "../safety/evidence/check_status.ts";
import { listHealthChecks } from "../safety/evidence/check_syntax.ts";
import { CLUSTER_CHECK_INPUTS, findClusterChecks } from "../safety/evidence/cluster_checks.ts";
import type { CheckPorts } from "../safety/evidence/shared_checks.ts";
import { findKubernetesTarget } from "../shared/kubernetes_target.ts";

/** The status of a cluster's health checks is refreshed at this interval. @limit Clusters */
const REFRESH_MS = 60_000;
const AFTER_FAILURE_MS = 20_000;

export function clusterHealthCheckStatusController(ports: CheckPorts): Controller {
  return defineController({
    name: "kubernetes.ClusterHealthCheckStatusController",
    primary: Cluster,
    inputs: { ...CLUSTER_CHECK_INPUTS, survey: unread(one(ClusterSurvey)) },
    output: ClusterHealthCheckStatus,
    keepsPrimary: false,
    gather: async (primary, reader, { signal }) => {
      const cluster = primary.metadata.id;
      const all = listHealthChecks(await findClusterChecks(primary, reader));
      const target = all.length > 0 ? await findKubernetesTarget(cluster, reader) : undefined;
      const runs = all.map((check) => readCheckStatus(ports, { cluster, target, check }, signal));
      return { checks: await Promise.all(runs) };
    },
    plan: (_cluster, { checks }): Plan<typeof ClusterHealthCheckStatus> => {
      if (checks.length === 0) {
        return { kind: "destroy", reason: "the cluster has no health checks" };
      }
      const allPass = checks.every(({ result }) => result === Result.PASSED);
      return {
        kind: "write",
        spec: { checks },
        retryAfterMs: allPass ? REFRESH_MS : AFTER_FAILURE_MS,
      };
    },
  });
}
