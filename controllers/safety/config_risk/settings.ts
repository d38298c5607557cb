// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds changes to settings on which the objects and pods of a running cluster depend. @module */

import { createHash } from "node:crypto";
import { subnetContains } from "../../../lib/lang/ip.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { pick, pickList, pickText } from "../../../talos/config/validate/checks.ts";
import { KUBE_PROXY, type Network } from "../network/description.ts";
import type { Risk } from "../risk_decision.ts";
import {
  apiServerFlagOf,
  type Documents,
  flannelPortOf,
  isControlPlane,
  kubePrismPortOf,
  mainValueOf,
  networkOf,
  textsOf,
  valueOf,
} from "./fields.ts";

interface Setting {
  readonly name: string;
  /** What breaks when it changes. A function returns `undefined` if nothing does. */
  readonly loss: string | ((before: string, network: Network | undefined) => string | undefined);
  /** What to do, if a running cluster can make the change. */
  readonly advice?: string;
  /** Only control planes have the setting. */
  readonly isOfControlPlane?: true;
  read(documents: Documents): readonly string[];
  /** Whether a cluster survives the change; by default, it survives none. */
  allows?(before: readonly string[], after: readonly string[]): boolean;
  /** Whether the change is refused; by default, it can be acknowledged. */
  isCertain?(before: readonly string[], after: readonly string[]): boolean;
  /** Whether only an unusual past of the cluster makes the change harmful. */
  isUnlikely?(before: readonly string[], after: readonly string[]): boolean;
}

/** The values of the settings that a configuration has, by name. */
export type Settings = ReadonlyMap<string, readonly string[]>;

function keepsSubnets(before: readonly string[], after: readonly string[]): boolean {
  return before.every((subnet) =>
    after.some((other) => other === subnet || subnetContains(other, subnet))
  );
}

function flagSetting(flag: string, loss: string): Setting {
  return {
    name: `kube-apiserver's --${flag}`,
    loss,
    isOfControlPlane: true,
    read: (documents) => apiServerFlagOf(documents, flag),
  };
}

function issuersOf(documents: Documents): string[] {
  const flag = apiServerFlagOf(documents, "service-account-issuer");
  return flag.length > 0 ? flag : [
    ...textsOf(
      valueOf(documents, "KubeServiceAccountConfig", "issuer.issuerURL") ??
        valueOf(documents, "KubeClusterConfig", "endpoint") ??
        mainValueOf(documents, "cluster.controlPlane.endpoint"),
    ),
    ...textsOf(valueOf(documents, "KubeServiceAccountConfig", "accepted.issuers")),
  ];
}

/** The providers and key names with which kube-apiserver can read Secrets. */
function encryptionKeysOf(documents: Documents): string[] {
  const resources = valueOf(documents, "KubeEtcdEncryptionConfig", "config.resources");
  if (!Array.isArray(resources)) {
    const has = (name: string) => mainValueOf(documents, `cluster.${name}EncryptionSecret`);
    return [
      ...has("secretbox") ? ["secretbox key2"] : [],
      ...has("aescbc") ? ["aescbc key1"] : [],
      "identity",
    ];
  }
  return pickList(resources[0], "providers").flatMap((each) => Object.entries(Object(each)))
    .flatMap(([provider, value]) =>
      provider === "identity"
        ? provider
        : pickList(value, "keys").map((key) => `${provider} ${pickText(key, "name")}`)
    );
}

/** The fingerprints of etcd's issuing CA, and then of those that it also accepts. */
function etcdAuthoritiesOf(documents: Documents): string[] {
  return [
    ...textsOf(mainValueOf(documents, "cluster.etcd.ca.crt")).map((crt) => atob(crt)),
    ...textsOf(valueOf(documents, "EtcdCAConfig", "issuingCA.cert")),
    ...textsOf(valueOf(documents, "EtcdCAConfig", "acceptedCAs")),
  ].map((pem) => createHash("sha256").update(pem.trim()).digest("hex").slice(0, 12));
}

/** Only a cluster that once ran without encryption has Secrets that need `identity`. */
function losesOnlyFallback(before: readonly string[], after: readonly string[]): boolean {
  return before[0] !== "identity" &&
    before.every((key) => key === "identity" || after.includes(key));
}

function cniOf(documents: Documents): string[] {
  return [flannelPortOf(documents) === undefined ? "your own" : "Flannel"];
}

function lossOfKubePrism(before: string, network: Network | undefined): string | undefined {
  const callers = !network?.cni ? [KUBE_PROXY, "the CNI"] : [
    ...network.hasKubeProxy ? [KUBE_PROXY] : [],
    ...before === `port ${network.localApiPort}` ? [network.cni] : [],
  ];
  return callers.length === 0
    ? undefined
    : `${callers.join(" and ")} would keep calling the old port, and lose the Kubernetes API`;
}

const SETTINGS: readonly Setting[] = [{
  name: "the service subnet",
  loss: "existing Services keep their addresses, so new pods lose DNS and the Kubernetes API",
  read(documents) {
    const flag = apiServerFlagOf(documents, "service-cluster-ip-range");
    return flag.length > 0
      ? flag.flatMap((text) => text.split(","))
      : networkOf(documents, "serviceSubnets");
  },
  // The addresses of the API and of DNS are counted from the start of the first subnet.
  allows: (before, after) =>
    keepsSubnets(before, after) && before[0]?.split("/")[0] === after[0]?.split("/")[0],
}, {
  name: "the pod subnet",
  loss:
    "existing nodes keep their pod ranges, which the controller manager and the CNI then reject",
  read: (documents) => networkOf(documents, "podSubnets"),
  allows: keepsSubnets,
}, {
  name: "the DNS domain",
  loss: "CoreDNS and running pods keep the old domain, so new pods cannot resolve Services",
  read: (documents) => networkOf(documents, "dnsDomain"),
}, {
  name: "the CNI",
  loss: "Talos deploys Flannel next to the running CNI, and new pods may get no network",
  isOfControlPlane: true,
  read: cniOf,
  allows: (_before, [after]) => after !== "Flannel",
}, {
  name: "the CNI",
  loss: "Flannel keeps running until you delete it, but a new CNI takes over all nodes at once, " +
    "without a canary or a rollback. Running pods can lose DNS and their connections to new pods " +
    "until they restart",
  advice: "keep Flannel, create a new cluster, or follow the migration guide of the new CNI",
  isOfControlPlane: true,
  read: cniOf,
  allows: (_before, [after]) => after === "Flannel",
}, {
  name: "KubePrism",
  loss: lossOfKubePrism,
  advice: "keep the port, or point kube-proxy and the CNI at another endpoint first",
  read(documents) {
    const port = kubePrismPortOf(documents);
    return [port === undefined ? "off" : `port ${port}`];
  },
  allows: ([before]) => before === "off",
}, {
  name: "forwardKubeDNSToHost",
  loss: "running CoreDNS pods keep asking the host, so pods resolve no outside name",
  advice: "keep the setting, or restart CoreDNS as soon as its nodes have the change",
  read(documents) {
    const dns = valueOf(documents, "ResolverConfig", "hostDNS");
    return [pick(dns, "enabled") && pick(dns, "forwardKubeDNSToHost") ? "on" : "off"];
  },
  allows: ([before]) => before === "off",
}, {
  name: "the service account issuer",
  loss: "the API rejects the tokens of running pods until they are renewed",
  advice: "keep the previous issuer, or list it after the new one",
  isOfControlPlane: true,
  read: issuersOf,
  allows: ([before], after) => before === undefined || after.includes(before),
}, {
  name: "the fingerprint of etcd's CA",
  loss: "the other members reject a changed member, and etcd loses its quorum",
  isOfControlPlane: true,
  read: etcdAuthoritiesOf,
  // In a rotation, the members accept a CA before it issues, and until it has stopped.
  allows: (before, after) => before.includes(after[0] ?? "") && after.includes(before[0] ?? ""),
}, {
  name: "the encryption of Secrets in etcd",
  loss: "Secrets that a removed provider wrote become unreadable",
  advice:
    "keep the provider until all Secrets are rewritten; identity has written only those that were stored without encryption",
  isOfControlPlane: true,
  read: encryptionKeysOf,
  allows: (before, after) => before.every((key) => after.includes(key)),
  isCertain: (before, after) => before.some((key) => key !== "identity" && !after.includes(key)),
  isUnlikely: losesOnlyFallback,
}, {
  ...flagSetting(
    "encryption-provider-config",
    "Secrets that the old keys encrypted become unreadable",
  ),
  allows: (before) => before.length === 0,
}, flagSetting("etcd-prefix", "the API no longer finds any existing object")];

/** What a cluster runs for as long as the DaemonSet of a disabled Flannel exists. */
export const RUNNING_FLANNEL: Settings = new Map([["the CNI", ["Flannel"]]]);

/** The risk of leaving Flannel. The patch and the manifests of the new CNI share its ID. */
export function listFlannelReplacementRisks(): Risk[] {
  return findSettingRisks(new Map([["the CNI", ["your own"]]]), RUNNING_FLANNEL, []);
}

/** Reads the settings of a configuration. */
export function settingsOf(documents: Documents): Settings {
  return new Map(
    SETTINGS.filter(({ isOfControlPlane }) => !isOfControlPlane || isControlPlane(documents))
      .map(({ name, read }) => [name, read(documents)]),
  );
}

/**
 * @param running The settings that the cluster's control planes run. A machine may always move to
 *   those, so that a revert reaches the machines that a stopped rollout has changed.
 */
export function findSettingRisks(
  wanted: Settings,
  applied: Settings,
  running: readonly Settings[],
  network?: Network,
): Risk[] {
  return SETTINGS.flatMap(({ name, loss: lossOf, advice, allows, isCertain, isUnlikely }) => {
    const [before, after] = [applied.get(name), wanted.get(name)];
    if (before === undefined || after === undefined || allows?.(before, after)) return [];
    const [from, to] = [before, after].map((values) => values.join(", ") || "its default");
    if (from === to || running.some((each) => each.get(name)?.join() === after.join())) return [];
    const loss = typeof lossOf === "string" ? lossOf : lossOf(before.join(), network);
    return loss === undefined ? [] : {
      reason: RiskReason.ImmutableSettingChanged(`${name} changes from ${from} to ${to}: ${loss}`),
      advice: advice ??
        "keep the previous value and the patch that sets it, or create a new cluster",
      isCertain: isCertain?.(before, after) ?? false,
      isUnlikely: isUnlikely?.(before, after) ?? false,
      change: JSON.stringify([name, from, to]),
    };
  });
}
