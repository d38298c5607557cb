// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks of documents about Kubernetes and its etcd.
 *
 * @module
 */

import {
  addError,
  addErrors,
  addProblem,
  addWarning,
  type Checks,
  checkSubnetList,
  type DocumentCheck,
  endpointProblem,
  firstProblem,
  isPresent,
  isRepeated,
  pick,
  pickEntries,
  pickList,
  pickNumber,
  pickText,
  pickTexts,
  quote,
  requireName,
  splitUrl,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { formatErrors } from "../error_list.ts";
import {
  annotationProblems,
  labelProblems,
  subdomainProblem,
  taintProblems,
} from "./kubernetes_names.ts";
import { checkAuthority, privateKeyProblem } from "./certificates.ts";
import { AUTHORIZER_TYPES, resourceProblem } from "./cluster.ts";
import { isTalosRole } from "./roles.ts";
import { PROTECTED_KUBELET_FIELDS } from "./v1alpha1.ts";
import { checkSubnets } from "./subnets.ts";
import { checkAuthenticationWebhook, checkAuthorizerWebhook } from "./webhooks.ts";

/** Checks by kind. */
export const KUBERNETES_CHECKS: Readonly<Record<string, DocumentCheck>> = {
  EtcdCAConfig: (checks, value) => {
    addErrors(checks, [!isPresent(value, "issuingCA"), "issuingCA", "issuing CA is required"]);
    checkAuthority(checks, value);
  },
  EtcdMemberConfig: (checks, value) => {
    checkSubnetList(checks, value, "advertisedSubnets", "etcd advertised subnet");
    checkSubnetList(checks, value, "listenSubnets", "etcd listen subnet");
  },
  KubeAPIServerCAConfig: checkAuthority,
  KubeAPIServerConfig: checkApiServer,
  KubeAdmissionControlConfig: (checks, value) => {
    if (pickText(value, "name") !== "") return;
    addError(checks, "admission control plugin name is required", "name");
  },
  KubeAggregatorCAConfig: (checks, value) => {
    if (pick(value, "issuingCA") === undefined) {
      addError(checks, "issuing CA is not set", "issuingCA");
    }
    checkAuthority(checks, value);
  },
  KubeAuthenticationWebhookConfig: checkAuthenticationWebhook,
  KubeAuthorizerConfig: checkAuthorizer,
  KubeClusterConfig: (checks, value) => {
    if (pickText(value, "clusterName") === "") {
      addError(checks, "clusterName must be specified", "clusterName");
    }
    const endpoint = pickText(value, "endpoint");
    const problem = endpointProblem(endpoint);
    if (endpoint === "") addError(checks, "endpoint must be specified", "endpoint");
    else if (problem !== undefined) {
      addError(checks, `cluster endpoint is invalid: ${problem}`, "endpoint");
    }
  },
  KubeControllerManagerConfig: (checks, value) =>
    checkPod(checks, value, "kube-controller-manager"),
  KubeCredentialProviderConfig: checkCredentialProvider,
  KubeEtcdEncryptionConfig: (checks, value) => {
    if (pickEntries(value, "config").length > 0) return;
    addError(checks, "etcd encryption config is required", "config");
  },
  KubeExternalManifestConfig: (checks, value) => {
    checkObjectName(checks, value, "manifest");
    const url = pickText(value, "url");
    const { scheme } = splitUrl(url);
    if (url === "") addError(checks, "manifest URL is required", "url");
    else if (scheme !== "http" && scheme !== "https") {
      addError(checks, `manifest URL scheme must be http or https: ${quote(scheme)}`, "url");
    }
  },
  KubeFlannelCNIConfig: (checks, value) => {
    if (pickText(value, "backendType") === "") {
      addError(checks, "flannel backend type must be specified", "backendType");
    }
    checkResources(checks, value);
    for (const argument of isPresent(value, "healthzPort") ? pickTexts(value, "extraArgs") : []) {
      if (!/^-*healthz-(?:port|ip)(?:=|$)/.test(argument)) continue;
      const problem = `${quote(argument)} can't be used together with healthzPort`;
      addError(checks, `flannel extra argument ${problem}`, "extraArgs");
    }
  },
  KubeInlineManifestConfig: (checks, value) => checkObjectName(checks, value, "manifest"),
  KubeNetworkConfig: checkSubnets,
  KubeNodeConfig: checkNode,
  KubePrismConfig: (checks, value) => {
    const port = pickNumber(value, "port");
    if (port > 0 && port <= 65_535) return;
    addError(checks, `invalid port ${port}: must be in range 1-65535`, "port");
  },
  KubeProxyConfig: checkProxy,
  KubeSchedulerConfig: (checks, value) => checkPod(checks, value, "scheduler"),
  KubeServiceAccountConfig: (checks, value) => {
    const key = pickText(value, "issuer.privateKey");
    const path = "issuer.privateKey";
    const what = "service issuer private key";
    if (key === "") addError(checks, `${what} is required`, path);
    else addProblem(checks, privateKeyProblem(key), path, `${what} is invalid: `);
    if (pickText(value, "issuer.issuerURL") === "") {
      addError(checks, "service issuer URL is required", "issuer.issuerURL");
    }
  },
  KubeStaticPodConfig: (checks, value) => {
    checkObjectName(checks, value, "static pod");
    if (pickEntries(value, "pod").length === 0) {
      addError(checks, "static pod spec is required", "pod");
    }
  },
  KubeTalosAPIAccessConfig: (checks, value) => {
    if (pickList(value, "allowedRoles").length === 0) {
      const message = "no roles are allowed in .allowedRoles, so access is blocked";
      addWarning(checks, message, "allowedRoles");
    }
    for (const role of pickTexts(value, "allowedRoles")) {
      if (isTalosRole(checks, role)) continue;
      addError(checks, `invalid role ${quote(role)} in .allowedRoles`, "allowedRoles");
    }
  },
  KubeletConfig: (checks, value) => {
    if (pickText(value, "image") === "") {
      addError(checks, "kubelet image cannot be empty", "image");
    }
    for (const field of PROTECTED_KUBELET_FIELDS) {
      if (!pickEntries(value, "config").some(([key]) => key === field)) continue;
      const message = `kubelet configuration field ${quote(field)} can't be overridden`;
      addError(checks, message, `config.${field}`);
    }
  },
};

/** kube-apiserver flags that must be set through a dedicated document instead. */
const DENIED_ARGUMENTS: readonly (readonly [prefix: string, instead: string, since?: number])[] = [
  ["anonymous-auth", "use KubeAuthenticationConfig"],
  ["authentication-config", "use KubeAuthenticationConfig"],
  ["authentication-token-webhook-", "use KubeAuthenticationWebhookConfig", 15],
  ["authorization-config", "use KubeAuthorizerConfig"],
  ["authorization-mode", "use KubeAuthorizerConfig"],
  ["authorization-webhook-", "use KubeAuthorizerConfig"],
  ["oidc-", "use KubeAuthenticationConfig"],
];

function checkApiServer(checks: Checks, value: Fields): void {
  if (pickText(value, "image") === "") {
    addError(checks, "kube-apiserver image cannot be empty", "image");
  }
  for (const [prefix, instead, since = 0] of DENIED_ARGUMENTS) {
    for (const [argument] of pickEntries(value, "extraArgs")) {
      if (checks.minor < since || !argument.startsWith(prefix)) continue;
      const message = `kube-apiserver extra argument ${quote(argument)} is not allowed: ${instead}`;
      addError(checks, message, `extraArgs.${argument}`);
    }
  }
  checkResources(checks, value);
}

function checkResources(checks: Checks, value: Fields): void {
  const problem = resourceProblem(pick(value, "resources"));
  if (problem !== undefined) addError(checks, problem, "resources");
}

function checkPod(checks: Checks, value: Fields, name: string): void {
  if (pick(value, "enabled") === false) return;
  if (pickText(value, "image") === "") addError(checks, `${name} image cannot be empty`, "image");
  checkResources(checks, value);
}

function checkAuthorizer(checks: Checks, value: Fields): void {
  const type = pickText(value, "type");
  const hasWebhook = pickEntries(value, "webhook").length > 0;
  if (checks.minor >= 15) checkObjectName(checks, value, "authorizer");
  else requireName(checks, value, "authorizer name is required");
  if (type === "") addError(checks, "authorizer type is required", "type");
  if (!AUTHORIZER_TYPES.includes(type)) {
    const allowed = AUTHORIZER_TYPES.join(" ");
    const message = `authorizer type ${type} is not allowed, allowed types are [${allowed}]`;
    addError(checks, message, "type");
  }
  if (type === "Webhook" && !hasWebhook) {
    const message = "authorizer webhook configuration is required for Webhook authorizer type";
    addError(checks, message, "webhook");
  } else if (checks.minor >= 15) checkAuthorizerWebhook(checks, value);
  if (type !== "Webhook" && hasWebhook) {
    const message = "authorizer webhook configuration is not allowed non-Webhook authorizer types";
    addWarning(checks, message, "webhook");
  }
}

function checkObjectName(checks: Checks, value: Fields, what: string): void {
  const name = pickText(value, "name");
  const problem = subdomainProblem(name);
  if (name === "") addError(checks, `${what} name is required`, "name");
  else if (problem !== undefined) addError(checks, `${what} name is invalid: ${problem}`, "name");
}

function checkNode(checks: Checks, value: Fields): void {
  checkSubnetList(checks, value, "nodeIP.validSubnets", "nodeIP subnet");
  for (
    const [field, findProblems] of [
      ["labels", labelProblems],
      ["annotations", annotationProblems],
      ["taints", taintProblems],
    ] as const
  ) {
    const problems = findProblems(pickEntries(value, field));
    if (problems.length === 0) continue;
    addError(checks, `invalid node ${field}: ${formatErrors(problems)}`, field);
  }
}

function checkProxy(checks: Checks, value: Fields): void {
  if (pick(value, "enabled") === false) return;
  const mode = pickText(value, "mode");
  if (pickText(value, "image") === "") addError(checks, "proxy image cannot be empty", "image");
  if (mode === "iptables" || mode === "ipvs") {
    const message = `proxy mode ${
      quote(mode)
    } is not recommended, please switch to nftables if possible`;
    addWarning(checks, message, "mode");
  } else if (mode !== "" && mode !== "nftables") {
    const message = `invalid proxy mode ${
      quote(mode)
    }: supported modes are iptables, ipvs and nftables`;
    addError(checks, message, "mode");
  }
  if (pickEntries(value, "extraArgs").length > 0) {
    addWarning(
      checks,
      "extra arguments for kube-proxy may not work as expected, please use configuration instead",
      "extraArgs",
    );
  }
  checkResources(checks, value);
}

function checkCredentialProvider(checks: Checks, value: Fields): void {
  const names = pickList(value, "configFiles").map((file) => pickText(file, "name"));
  if (names.length > 0 && !isPresent(value, "configuration")) {
    addError(checks, "configFiles can only be used together with configuration", "configFiles");
  }
  for (const [i, name] of names.entries()) {
    const problem = firstProblem(
      [name === "", "file name is required"],
      [/^\.|[/\\]/.test(name), `file name ${quote(name)} must be a plain file name`],
      [isRepeated(names, i), `duplicate file name ${quote(name)}`],
    );
    addProblem(checks, problem, `configFiles[${i}]`, `configFiles[${i}]: `);
  }
}
