// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says how the other software in a cluster affects a change that takes machines down. @module */

import { listerOf, withFallback } from "../../../adapters/kubernetes/collections.ts";
import { judgeSurvey } from "../../../controllers/safety/survey/findings.ts";
import { surveyCluster } from "../../../controllers/safety/survey/survey.ts";
import { findKubernetesTarget } from "../../../controllers/shared/kubernetes_target.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { automaticPresetsOf, ClusterSurvey } from "../../../resources/risk/cluster_survey.ts";
import { type Effect, type PreviewContext, readerOf } from "./context.ts";

/** Surveys the cluster again. The stored survey fills in what does not answer before the signal. */
export async function describeOtherSoftware(
  { kubernetes, before, after }: PreviewContext,
  cluster: string,
  signal: AbortSignal,
): Promise<Omit<Effect, "ref">[]> {
  const target = kubernetes && await findKubernetesTarget(cluster, readerOf(before));
  if (kubernetes === undefined || target === undefined) return [];
  const list = withFallback(listerOf(kubernetes, target, { signal }), (error) => {
    throw signal.aborted
      ? new CodedError("deadlineExceeded", "Kubernetes did not answer in time")
      : error;
  });
  const survey = await surveyCluster(list, peekResource(before, ClusterSurvey, cluster)?.spec);
  // A reboot does not change the MTU.
  const findings = judgeSurvey({ ...survey, cilium: undefined }, { tunnel: "present", cluster });
  const presets = automaticPresetsOf(
    settingsOf(peekResource(after, Cluster, cluster)?.metadata),
    survey,
  );
  return [
    ...findings.map(({ reason: { message } }) => ({
      text: `${message.charAt(0).toUpperCase()}${message.slice(1)}.`,
    })),
    ...presets.map((name) => ({
      weight: Weight.NOTHING,
      text: `Each machine waits for the health check ${name}, whose objects ${cluster} has.`,
    })),
  ];
}
