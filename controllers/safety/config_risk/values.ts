// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds values that Talos accepts, and then ignores or fails on. @module */

import { posix } from "node:path";
import { KMS_PORT, SERVER_TUNNEL_ADDRESS } from "../../../lib/base/tunnel.ts";
import { canonicalAddress, subnetContains } from "../../../lib/lang/ip.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { RAISE_CONTRACT } from "../../../talos/config/convert/advice.ts";
import { MOVES } from "../../../talos/config/convert/moves.ts";
import { encryptedVolumes, fieldsOf, isServerKey } from "../../../talos/config/encryption.ts";
import { pick, pickList, pickText } from "../../../talos/config/validate/checks.ts";
import type { Risk } from "../risk_decision.ts";
import {
  apiServerFlagOf,
  type Documents,
  isControlPlane,
  isHidden,
  mainValueOf,
  textsOf,
  valueOf,
  writtenPathOf,
} from "./fields.ts";
import {
  AUDIT_POLICY,
  check,
  KUBELET,
  type Mismatch,
  POD_SECURITY,
  RESOURCES,
  type Shape,
} from "./kubernetes_shapes.ts";

/** A value that Talos cannot use. */
export interface UnusableValue extends Mismatch {
  /** What happens to the machine. */
  readonly loss: string;
  readonly isCertain: boolean;
  /** By default, to correct the value. */
  readonly advice?: string;
}

function failing(mismatches: readonly Mismatch[], loss: string): UnusableValue[] {
  return mismatches.map((each) => ({ ...each, loss, isCertain: each.mayBeNewer !== true }));
}

function checkField(documents: Documents, shape: Shape, kind: string, field: string): Mismatch[] {
  return check(shape, valueOf(documents, kind, field), writtenPathOf(documents, kind, field));
}

function findIgnoredAddresses(documents: Documents): UnusableValue[] {
  const servers = [valueOf(documents, "ResolverConfig", "nameservers") ?? []].flat()
    .map((server) => pick(server, "address") ?? "");
  const clusterDns = valueOf(documents, "KubeletConfig", "clusterDNS");
  const hosts = [mainValueOf(documents, "machine.network.extraHostEntries") ?? []].flat();
  return Object.entries({
    [writtenPathOf(documents, "ResolverConfig", "nameservers")]: servers,
    "machine.network.extraHostEntries": hosts.map((entry) => pickText(entry, "ip")),
    [writtenPathOf(documents, "KubeletConfig", "clusterDNS")]: clusterDns,
  }).flatMap(([path, addresses]) =>
    textsOf(addresses).filter((text) => !isHidden(text) && canonicalAddress(text) === undefined)
      .map((text) => ({
        path,
        problem: `has ${JSON.stringify(text.slice(0, 80))}, which is not an IP address`,
        loss: "the entry is ignored, so names may not resolve",
        isCertain: false,
      }))
  );
}

function mayCreate(path: string): boolean {
  return /^\/*var(?:\/|$)/.test(path) || posix.dirname(path) === "/etc/kubernetes/manifests" ||
    path === "/etc/cri/conf.d/20-customization.part";
}

function findBadFiles(documents: Documents): Mismatch[] {
  return pickList(mainValueOf(documents, "machine"), "files").flatMap((file) => {
    const [path, op] = [pickText(file, "path"), pickText(file, "op")];
    if (isHidden(path) || isHidden(op)) return [];
    const problem = !["create", "append", "overwrite"].includes(op)
      ? `needs the op create, append or overwrite for ${JSON.stringify(path)}`
      : op === "create" && !mayCreate(path)
      ? `creates ${JSON.stringify(path)}, but Talos creates files only under /var`
      : undefined;
    return problem === undefined ? [] : { path: "machine.files", problem };
  });
}

function findBadAdmission(documents: Documents): Mismatch[] {
  const disabled = apiServerFlagOf(documents, "disable-admission-plugins");
  if (disabled.some((names) => names.includes("PodSecurity"))) return [];
  return documents
    .filter(({ kind, name }) => kind === "KubeAdmissionControlConfig" && name === "PodSecurity")
    .flatMap(({ value }) => check(POD_SECURITY, value.configuration, "PodSecurity"));
}

/** Talos accepts the document, but uses it only together with KubeAPIServerConfig. */
function findIgnoredAuthentication(documents: Documents): UnusableValue[] {
  const path = "KubeAuthenticationConfig";
  const isOldForm = writtenPathOf(documents, "KubeAPIServerConfig", "image").startsWith("cluster.");
  if (!isOldForm || !documents.some(({ kind }) => kind === path)) return [];
  const problem = "is ignored while the API server has the v1alpha1 form";
  return [{ path, problem, loss: `to use it, ${RAISE_CONTRACT}`, isCertain: false }];
}

function findControlPlaneValues(documents: Documents): UnusableValue[] {
  const audit = checkField(documents, AUDIT_POLICY, "KubeAuditPolicyConfig", "configuration");
  const resources = ["KubeAPIServerConfig", "KubeControllerManagerConfig", "KubeSchedulerConfig"]
    .flatMap((kind) => checkField(documents, RESOURCES, kind, "resources"));
  return [
    ...failing([...audit, ...resources], "the control plane does not start after its next reboot"),
    ...failing(findBadAdmission(documents), "kube-apiserver does not start"),
    ...findIgnoredAuthentication(documents),
  ];
}

/** Talos sends KMS calls to its HTTPS proxy, which cannot reach the tunnel. */
function findProxiedKms(documents: Documents): Mismatch[] {
  if (![...encryptedVolumes(documents).values()].flat().some(isServerKey)) return [];
  const variables = {
    ...fieldsOf(mainValueOf(documents, "machine.env")),
    ...fieldsOf(valueOf(documents, "EnvironmentConfig", "variables")),
  };
  if (!variables.HTTPS_PROXY && !variables.https_proxy) return [];
  const isExempt = String(variables.NO_PROXY || variables.no_proxy || "").split(",")
    .map((entry) => entry.trim()).some((entry) =>
      isHidden(entry) || ["*", `[${SERVER_TUNNEL_ADDRESS}]:${KMS_PORT}`].includes(entry) ||
      subnetContains(entry.includes("/") ? entry : `${entry}/128`, SERVER_TUNNEL_ADDRESS)
    );
  const path = variables.NO_PROXY ? "NO_PROXY" : "no_proxy";
  return isExempt ? [] : [{ path, problem: `must contain ${SERVER_TUNNEL_ADDRESS}` }];
}

/** Lists the unusable values of a configuration. It skips those that redaction has hidden. */
export function findUnusableValues(documents: Documents): UnusableValue[] {
  const kubelet = checkField(documents, KUBELET, "KubeletConfig", "config");
  return [
    ...findIgnoredAddresses(documents),
    ...failing(findBadFiles(documents), "the machine does not finish its next boot"),
    ...failing(kubelet, "the kubelet does not start after the next reboot"),
    ...failing(
      findProxiedKms(documents),
      "the machine calls the KMS through its HTTPS proxy, and cannot unlock its volumes",
    ),
    ...isControlPlane(documents) ? findControlPlaneValues(documents) : [],
  ];
}

/** Identifies a value in either form, and without its position in a list, which other changes shift. */
export function keyOfValue({ path: written, problem }: Mismatch): string {
  const move = MOVES.find(({ kind, to }) => written.startsWith(`${kind}.${to}`));
  const path = move ? written.replace(`${move.kind}.${move.to}`, move.from) : written;
  return `${path.replace(/\[\d+\]/g, "[]")} ${problem}`;
}

/** The risk of an unusable value. */
export function riskOfValue(value: UnusableValue): Risk {
  const { path, problem, loss, isCertain, advice = "correct the value" } = value;
  return {
    reason: RiskReason.UnusableConfigValue(`${path} ${problem}: ${loss}`),
    advice,
    isCertain,
    isUnchecked: value.mayBeNewer === true,
    change: keyOfValue(value),
  };
}
