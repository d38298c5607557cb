// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates the ImagePullRequest that pre-pulls the images of a Kubernetes upgrade. @module */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import type { PlanMany } from "../../../lib/cosi/plan.ts";
import { ImagePullRequest, KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";

export function imagePullRequestController(): Controller {
  return defineController({
    name: "kubernetes.ImagePullRequestController",
    primary: KubernetesRollout,
    outputs: ImagePullRequest,
    primaryLabel: LABEL_CLUSTER,
    keepsPrimary: false,
    plan: ({ metadata: { id }, spec }): PlanMany<typeof ImagePullRequest> => {
      const nodeImageList = spec.preparation?.pulls.map(({ machine, images }) => ({
        node: machine,
        images,
      }));
      return {
        kind: "write",
        outputs: new Map(nodeImageList?.length ? [[id, { spec: { nodeImageList } }]] : []),
      };
    },
  });
}
