// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads which other software runs in a cluster. It only lists Kubernetes objects, reads no Secret,
 * and needs no server.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { type ListObjects, readCollection } from "../../../adapters/kubernetes/collections.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import {
  type ClusterSurveySpec,
  ClusterSurveySpecSchema,
} from "../../../proto/gen/batuta/survey_pb.ts";
import { describeNetwork, listNetworkObjects } from "../network/description.ts";
import { detectPresets, tryList } from "../presets/detection.ts";
import { readCilium } from "./cilium.ts";
import { readTools, TOOL_DEPLOYMENTS } from "./tools.ts";

/** The result of {@linkcode surveyCluster}. */
export type Survey = ClusterSurveySpec;

/**
 * Surveys a cluster. A subject that cannot be read is `unchecked`, and keeps its `last` value.
 *
 * @param list Returns all objects at an API path. It throws a `CodedError`, with `notFound` for 404.
 * @param keepsTools Keeps the `last` tools, which spares the list of all Deployments.
 */
export async function surveyCluster(
  list: ListObjects,
  last?: Survey,
  keepsTools = false,
): Promise<Survey> {
  const [ofNetwork, deployments, { presets, unchecked }] = await Promise.all([
    listNetworkObjects(list).catch((error) => {
      if (codeOf(error) === undefined) throw error;
      return formatError(error);
    }),
    keepsTools
      ? undefined
      : tryList(() => readCollection(list, TOOL_DEPLOYMENTS), TOOL_DEPLOYMENTS.path),
    detectPresets(list, last?.presets),
  ]);
  return create(ClusterSurveySpecSchema, {
    cilium: typeof ofNetwork === "string" ? last?.cilium : readCilium(ofNetwork),
    network: typeof ofNetwork === "string" ? last?.network : describeNetwork(ofNetwork),
    tools: typeof deployments === "object" ? readTools(deployments) : last?.tools ?? [],
    presets,
    unchecked: {
      ...typeof ofNetwork === "string" && { "the CNI's settings": ofNetwork },
      ...typeof deployments === "string" && { "upgrade tools and autoscalers": deployments },
      ...unchecked,
    },
  });
}
