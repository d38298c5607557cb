// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores the survey of each cluster, for automatic presets, the risks of its network and for `doctor`. @module */

import { type ListCalls, listerOf } from "../../adapters/kubernetes/collections.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { narrowed, narrowedMany, one, quiet, unread } from "../../lib/cosi/inputs.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import { ClusterSurveySpec_Tool_Kind as ToolKind } from "../../proto/gen/batuta/survey_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { LoadBalancerStatus } from "../../resources/cluster/cluster_endpoint.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { KubernetesManifestGroupStatus } from "../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterSurvey } from "../../resources/risk/cluster_survey.ts";
import { type Survey, surveyCluster } from "../safety/survey/survey.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../shared/kubernetes_target.ts";

/** A cluster's CNI settings and operators are read at this interval. @limit Clusters */
const SURVEY_MS = 5 * 60_000;
/** A cluster's Deployments are searched for new tools at this interval. @limit Clusters */
const TOOLS_MS = 60 * 60_000;
const AFTER_FAILURE_MS = 30_000;

/** Whether the last survey was complete, and found no tool that the user is asked to remove. */
function isSettled(survey: Survey | undefined): boolean {
  return survey !== undefined && Object.keys(survey.unchecked).length === 0 &&
    survey.tools.every(({ kind }) => kind === ToolKind.GITOPS);
}

export function clusterSurveyController({ kubernetes, clock }: {
  readonly kubernetes: ListCalls;
  readonly clock: Pick<Clock, "nowMs">;
}): Controller {
  // The list of all Deployments can take megabytes, and may cross a metered link.
  const toolsReadMs = new Map<string, number>();
  return defineController({
    name: "kubernetes.ClusterSurveyController",
    primary: Cluster,
    inputs: {
      ...KUBERNETES_TARGET_INPUTS,
      current: quiet(one(ClusterSurvey)),
      balancer: narrowed(LoadBalancerStatus, (status) => status?.healthy === true),
      // A CNI arrives with a manifest group, or else before the nodes become ready.
      manifests: unread(narrowedMany(
        KubernetesManifestGroupStatus,
        LABEL_CLUSTER,
        (spec) =>
          spec?.objects.every(({ state }) => state === "applied") && spec.syncedMs > 0 &&
          spec.sha256,
      )),
      status: unread(narrowed(ClusterStatus, (spec) => spec?.ready)),
    },
    output: ClusterSurvey,
    keepsPrimary: false,
    gather: async ({ metadata }, reader, { inputs: { current, balancer }, signal }) => {
      const target = await findKubernetesTarget(metadata.id, reader);
      if (target === undefined || !balancer?.spec.healthy) return { survey: current?.spec };
      const ageMs = Math.abs(clock.nowMs() - (toolsReadMs.get(metadata.id) ?? -Infinity));
      const keepsTools = ageMs < TOOLS_MS && isSettled(current?.spec);
      const survey = await surveyCluster(
        listerOf(kubernetes, target, { signal }),
        current?.spec,
        keepsTools,
      );
      signal.throwIfAborted();
      if (!keepsTools) toolsReadMs.set(metadata.id, clock.nowMs());
      return { survey };
    },
    plan: (_cluster, { survey }): Plan<typeof ClusterSurvey> => {
      if (survey === undefined) {
        return { kind: "destroy", reason: "Kubernetes has not answered yet" };
      }
      const isComplete = Object.keys(survey.unchecked).length === 0;
      return {
        kind: "write",
        spec: survey,
        retryAfterMs: isComplete ? SURVEY_MS : AFTER_FAILURE_MS,
      };
    },
  });
}
