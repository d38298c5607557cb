// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the webhooks that kube-apiserver calls, and their kubeconfigs. @module */

import {
  addErrors,
  addProblem,
  type Checks,
  firstProblem,
  isPresent,
  pick,
  pickEntries,
  pickList,
  pickSeconds,
  pickText,
  quote,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { readEmbeddedYaml } from "./embedded_yaml.ts";

const NO_HOST_FILES = "as kube-apiserver can't access host files";

/** The fields of a kubeconfig that need a file or a program, with what replaces them. */
const DENIED_FIELDS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  cluster: { "certificate-authority": "certificate-authority-data" },
  user: {
    "auth-provider": "",
    "client-certificate": "client-certificate-data",
    "client-key": "client-key-data",
    exec: "",
    tokenFile: "token",
  },
};

/** Checks a KubeAuthenticationWebhookConfig. */
export function checkAuthenticationWebhook(checks: Checks, value: Fields): void {
  const what = "authentication webhook";
  const version = pickText(value, "version");
  if (isPresent(value, "kubeconfig")) checkKubeconfig(checks, value, what);
  addErrors(
    checks,
    [!isPresent(value, "kubeconfig"), "kubeconfig", `${what} kubeconfig is required`],
    [
      !["", "v1", "v1beta1"].includes(version),
      "version",
      `${what} version ${quote(version)} is not allowed, allowed versions are [v1 v1beta1]`,
    ],
    [pickSeconds(value, "cacheTTL") < 0, "cacheTTL", `${what} cache TTL should not be negative`],
  );
}

/** Checks how a KubeAuthorizerConfig reaches its webhook. */
export function checkAuthorizerWebhook(checks: Checks, value: Fields): void {
  const hasKubeconfig = isPresent(value, "kubeconfig");
  if (pickText(value, "type") !== "Webhook") {
    const message = "authorizer kubeconfig is only allowed for Webhook authorizer type";
    addErrors(checks, [hasKubeconfig, "kubeconfig", message]);
    return;
  }
  const hasConnection = pickEntries(value, "webhook").some(([key]) => key === "connectionInfo");
  if (hasKubeconfig) checkKubeconfig(checks, value, "authorizer");
  addErrors(checks, [
    hasKubeconfig && hasConnection,
    "webhook.connectionInfo",
    "authorizer webhook connectionInfo should not be set when kubeconfig is set, Talos fills it in",
  ], [
    !hasKubeconfig && !hasConnection,
    "kubeconfig",
    "authorizer kubeconfig is required for Webhook authorizer type",
  ], [
    !hasKubeconfig && pickText(value, "webhook.connectionInfo.type") === "KubeConfigFile",
    "webhook.connectionInfo",
    `authorizer webhook connectionInfo type KubeConfigFile is not supported, ${NO_HOST_FILES}: ` +
    "use kubeconfig instead",
  ]);
}

/** A kubeconfig is a secret, so the messages quote none of its values. */
function checkKubeconfig(checks: Checks, value: Fields, what: string): void {
  const fail = (problem: string | undefined): void =>
    addProblem(checks, problem, "kubeconfig", `${what} kubeconfig: `);
  const config = readEmbeddedYaml(pickText(value, "kubeconfig"));
  if (!(config instanceof Map)) return fail("kubeconfig is not a valid YAML mapping");
  for (const [part, denied] of Object.entries(DENIED_FIELDS)) {
    const fields = pickList(config, `${part}s`).flatMap((item) => pickEntries(item, part));
    for (const [field] of fields.filter(([field]) => Object.hasOwn(denied, field))) {
      const advice = denied[field] && `, use "${denied[field]}" instead`;
      fail(`${part} field "${field}" is not supported, ${NO_HOST_FILES}${advice}`);
    }
  }
  const named = (list: string, name: unknown): unknown =>
    pickList(config, list).find((item) => String(pick(item, "name") ?? "") === String(name ?? ""));
  const current = pick(config, "current-context") ?? "";
  const context = named("contexts", current);
  const cluster = named("clusters", pick(context, "context.cluster"));
  fail(firstProblem(
    [current === "", "current-context is required"],
    [context === undefined, "current-context is not defined in contexts"],
    [cluster === undefined, "the cluster of the current context is not defined in clusters"],
    [
      pickText(cluster, "cluster.server") === "",
      "the cluster of the current context has no server",
    ],
  ));
}
