// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Recognizes GitOps controllers, upgrade tools and autoscalers by the names of their images, which
 * survive a mirror and any release name. Their CRDs would outlast them.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import type { Collection } from "../../../adapters/kubernetes/collections.ts";
import { asText, asTrees, type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import {
  type ClusterSurveySpec_Tool as Tool,
  ClusterSurveySpec_Tool_Kind as Kind,
  ClusterSurveySpec_ToolSchema as ToolSchema,
} from "../../../proto/gen/batuta/survey_pb.ts";
import { textAt } from "../presets/evidence.ts";

const TOOLS = [
  { kind: Kind.GITOPS, name: "Flux", image: /\/(?:kustomize|helm)-controller$/ },
  { kind: Kind.GITOPS, name: "Argo CD", image: /\/argo-?cd$/ },
  { kind: Kind.UPGRADES, name: "tuppr", image: /\/tuppr$/ },
  { kind: Kind.UPGRADES, name: "system-upgrade-controller", image: /\/system-upgrade-controller$/ },
  { kind: Kind.AUTOSCALER, name: "cluster-autoscaler", image: /\/cluster-autoscaler$/ },
  { kind: Kind.AUTOSCALER, name: "Karpenter", image: /\/karpenter(?:\/controller|-provider-\w+)$/ },
] as const;

/** With this cloud provider, the cluster-autoscaler resizes machine sets through the server. */
function usesExternalProvider({ command, args }: Tree): boolean {
  return [command, args].flat().some((word) => asText(word).endsWith("externalgrpc"));
}

function repositoriesOf(deployment: Tree): string[] {
  return asTrees(valueAt(deployment, "spec", "template", "spec", "containers"))
    .filter((container) => !usesExternalProvider(container))
    .map(({ image }) => asText(image).replace(/[:@][^/]{0,256}$/, ""));
}

/** The Deployments that have the image of a tool. */
export const TOOL_DEPLOYMENTS: Collection<Tree> = {
  path: "/apis/apps/v1/deployments",
  read: (deployment) => readTools([deployment]).length > 0 ? deployment : undefined,
};

/** Each tool once. One that is scaled to zero does not count. */
export function readTools(deployments: readonly Tree[]): Tool[] {
  const running = deployments.filter((each) => valueAt(each, "spec", "replicas") !== 0);
  return TOOLS.flatMap(({ kind, name, image }) => {
    const found = running.find((each) => repositoriesOf(each).some((path) => image.test(path)));
    if (found === undefined) return [];
    const deployment = ["namespace", "name"].map((key) => textAt(found, "metadata", key)).join("/");
    return create(ToolSchema, { kind, name, deployment });
  });
}
