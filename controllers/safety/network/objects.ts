// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the readers of each CNI's Kubernetes objects share. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { asText, asTrees, type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import type { ClusterSurveySpec_NetworkSchema } from "../../../proto/gen/batuta/survey_pb.ts";

/** The part of a network's description that follows from its CNI. */
export type CniFacts = MessageInitShape<typeof ClusterSurveySpec_NetworkSchema>;

/** The object with this kind and name, in any namespace. */
export function findNamed(objects: readonly Tree[], kind: string, name: string): Tree | undefined {
  return objects.find((each) => each.kind === kind && valueAt(each, "metadata", "name") === name);
}

/** A setting as a trimmed text in lower case, whether it is written as a text or not. */
export function wordOf(value: unknown): string {
  return String(value ?? "").trim().toLowerCase();
}

/** A port number, or the default for any other value. */
export function portOf(value: unknown, otherwise: number): number {
  const port = Number(wordOf(value));
  return Number.isInteger(port) && port > 0 && port <= 65_535 ? port : otherwise;
}

/**
 * The environment of a DaemonSet's containers. A variable from a ConfigMap that is not among
 * `objects`, or from any other source, is `undefined`.
 */
export function environmentOf(
  daemonSet: Tree | undefined,
  objects: readonly Tree[],
): Map<string, unknown> {
  const containers = asTrees(valueAt(daemonSet, "spec", "template", "spec", "containers"));
  const dataOf = (reference: unknown): Tree =>
    Object(findNamed(objects, "ConfigMap", asText(valueAt(reference, "name")))?.data);
  return new Map([
    ...containers.flatMap(({ envFrom }) => asTrees(envFrom))
      .flatMap(({ configMapRef }) => Object.entries(dataOf(configMapRef))),
    ...containers.flatMap(({ env }) => asTrees(env)).map(({ name, value, valueFrom }) => {
      const reference = valueAt(valueFrom, "configMapKeyRef");
      return [asText(name), value ?? dataOf(reference)[asText(valueAt(reference, "key"))]] as const;
    }),
  ]);
}

/** How a pod on the host network reaches the API. Without the variables, it uses the Service. */
export function apiRouteOf(
  environment: ReadonlyMap<string, unknown>,
): { callsApiService: boolean; localApiPort: number } {
  const isLocal = /^(?:localhost|127\.0\.0\.1|\[?::1\]?)$/
    .test(wordOf(environment.get("KUBERNETES_SERVICE_HOST")));
  return {
    callsApiService: !environment.has("KUBERNETES_SERVICE_HOST"),
    localApiPort: isLocal ? portOf(environment.get("KUBERNETES_SERVICE_PORT"), 443) : 0,
  };
}
