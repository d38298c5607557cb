// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's findings for the other software in a cluster. @module */

import { describeReleased } from "../../../controllers/kubernetes/manifests/group_progress.ts";
import { judgeSurvey, listUnchecked } from "../../../controllers/safety/survey/findings.ts";
import { type Reason, withContext } from "../../../lib/base/reason.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { KubernetesManifestGroupStatus } from "../../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { KubernetesReason } from "../../../resources/reasons/kubernetes.ts";
import { ClusterSurvey } from "../../../resources/risk/cluster_survey.ts";
import { type Finding, findingOf } from "./finding.ts";

function judgeStoredSurvey(state: StateView, cluster: string): Reason[] {
  const survey = peekResource(state, ClusterSurvey, cluster)?.spec;
  // The cluster's API has never been ready, which its status reports.
  if (survey === undefined) return [];
  return [
    ...judgeSurvey(survey, { tunnel: "present", cluster }).map(({ reason }) => reason),
    ...listUnchecked(survey).map((line) => DoctorReason.SurveyIncomplete(`not checked: ${line}`)),
  ];
}

function findReleasedObjects(state: StateView, cluster: string): Reason[] {
  const groups = listResources(state, KubernetesManifestGroupStatus, { [LABEL_CLUSTER]: cluster });
  return groups.flatMap(({ metadata, spec }) => {
    const objects = describeReleased(spec.released);
    if (objects === undefined) return [];
    return withContext(
      `manifest group ${metadata.id}`,
      KubernetesReason.ManifestsReleased(objects),
    );
  });
}

/** None is serious: the cluster already runs this way. */
export function checkOtherSoftware(state: StateView, cluster: string): Finding[] {
  return [...judgeStoredSurvey(state, cluster), ...findReleasedObjects(state, cluster)]
    .map((reason) => findingOf(reason, { cluster }));
}
