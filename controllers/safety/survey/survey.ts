// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads which other software runs in a cluster. It only lists Kubernetes objects, reads no Secret,
 * and needs no server.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { type ListObjects, readCollection } from "../../../adapters/kubernetes/collections.ts";
import {
  type ClusterSurveySpec,
  ClusterSurveySpecSchema,
} from "../../../proto/gen/batuta/survey_pb.ts";
import { detectPresets, tryList } from "../presets/detection.ts";
import { CILIUM_CONFIG, readCilium } from "./cilium.ts";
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
  const [configMaps, deployments, { presets, unchecked }] = await Promise.all([
    tryList(list, `/api/v1/configmaps?fieldSelector=metadata.name%3D${CILIUM_CONFIG}`),
    keepsTools
      ? undefined
      : tryList(() => readCollection(list, TOOL_DEPLOYMENTS), TOOL_DEPLOYMENTS.path),
    detectPresets(list, last?.presets),
  ]);
  return create(ClusterSurveySpecSchema, {
    cilium: typeof configMaps === "string" ? last?.cilium : readCilium(configMaps),
    tools: typeof deployments === "object" ? readTools(deployments) : last?.tools ?? [],
    presets,
    unchecked: {
      ...typeof configMaps === "string" && { "Cilium's settings": configMaps },
      ...typeof deployments === "string" && { "upgrade tools and autoscalers": deployments },
      ...unchecked,
    },
  });
}
