// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Talos's controller that renders the configuration files of the static pods. It accepts an audit
 * policy with an unknown field on apply, then fails here and keeps the old files.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { asTree, asTrees, type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import { ConfigStatusSpecSchema } from "../../proto/gen/talos/resource/k8s_pb.ts";
import type { ConfigDocument } from "../../talos/config/documents.ts";
import type { Boot } from "../boot/boot.ts";
import { isRecentTalos, versionsSchedulerFile } from "../versions.ts";
import { setControllerError } from "./controllers.ts";

/** Each input's resource type and ID, its document kind, and its field under `cluster.apiServer`. */
const INPUTS = [
  [
    "AdmissionControlConfigs",
    "admission-control",
    "KubeAdmissionControlConfig",
    "admissionControl",
  ],
  ["AuditPolicyConfigs", "audit-policy", "KubeAuditPolicyConfig", "auditPolicy"],
  ["AuthorizationConfigs", "authorization", "KubeAuthorizerConfig", "authorizationConfig"],
  ["AuthenticationConfigs", "authentication-config", "KubeAuthenticationConfig", ""],
] as const;

const OMISSIONS = ["omitStages", "omitManagedFields"];
const POLICY_FIELDS = ["apiVersion", "kind", "metadata", "rules", ...OMISSIONS];
const METADATA_FIELDS = ["name", "namespace", "labels", "annotations", "creationTimestamp"];
const RULE_FIELDS = "level users userGroups verbs resources namespaces nonResourceURLs".split(" ");
const RESOURCE_FIELDS = ["group", "resources", "resourceNames"];

/** The first field of the audit policy that Kubernetes does not know. */
export function unknownAuditField(documents: readonly ConfigDocument[]): string | undefined {
  const policy = asTree(
    documents.map(({ kind, value }) =>
      kind === "KubeAuditPolicyConfig"
        ? value.configuration
        : valueAt(value, "cluster", "apiServer", "auditPolicy")
    ).find(Boolean),
  );
  const unknown = (tree: Tree, known: readonly string[]) =>
    Object.keys(tree).filter((field) => !known.includes(field));
  return [
    ...unknown(policy, POLICY_FIELDS),
    ...unknown(asTree(policy.metadata), METADATA_FIELDS),
    ...asTrees(policy.rules).flatMap((rule) => [
      ...unknown(rule, [...RULE_FIELDS, ...OMISSIONS]),
      ...asTrees(rule.resources).flatMap((group) => unknown(group, RESOURCE_FIELDS)),
    ]),
  ][0];
}

/** Publishes the inputs and, if they can be rendered, the ConfigStatus. Call it after the scheduler's. */
export function renderPodFiles(boot: Boot): void {
  const { resources, config, kubernetes } = boot;
  const documents = config?.documents ?? [];
  const [admission, audit, authorization, authentication] = INPUTS.map(
    ([name, id, kind, field]) => {
      const type = `${name}.kubernetes.talos.dev`;
      const values = documents.flatMap(({ kind: own, value }) =>
        own === kind ? [value] : valueAt(value, "cluster", "apiServer", field) ?? []
      );
      if (field === "" && values.length === 0) {
        if (isRecentTalos(boot.version)) resources.remove(type, id);
        return "";
      }
      const yamlSpec = `${JSON.stringify({ config: values })}\n`;
      resources.putEncoded(type, id, { protoSpec: new Uint8Array(), yamlSpec });
      return resources.versionOf(type, id);
    },
  );
  const unknown = unknownAuditField(documents);
  setControllerError(
    boot,
    "k8s.RenderConfigsStaticPodController",
    unknown &&
      `error unmarshaling audit policy configuration: strict decoding error: unknown field "${unknown}"`,
  );
  if (unknown !== undefined) return;
  const scheduler = !versionsSchedulerFile(boot.version) ? "" : resources.versionOf(
    "SchedulerConfigs.kubernetes.talos.dev",
    isRecentTalos(boot.version) ? "final-kube-scheduler" : "kube-scheduler",
  );
  const version = [admission, audit, authorization, scheduler, authentication].join("");
  const status = create(ConfigStatusSpecSchema, { ready: true, version });
  resources.put(
    "ConfigStatuses.kubernetes.talos.dev",
    "static-pods",
    ConfigStatusSpecSchema,
    status,
  );
  kubernetes.podFilesVersion = version;
}
