// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the settings of a configuration for the risk checks. @module */

import type { ConfigDocument } from "../../../talos/config/documents.ts";
import { REDACTED_VALUE } from "../../../talos/config/schema/scalars.ts";
import { MAIN_KIND } from "../../../talos/config/schema/schema.ts";
import { pick } from "../../../talos/config/validate/checks.ts";

/** The documents of one configuration. */
export type Documents = readonly ConfigDocument[];

/** The value at a path in the first document of a kind. */
export function valueOf(documents: Documents, kind: string, path: string): unknown {
  return pick(documents.find((document) => document.kind === kind)?.value, path);
}

/** The value at a path in the v1alpha1 document. */
export function mainValueOf(documents: Documents, path: string): unknown {
  return valueOf(documents, MAIN_KIND, path);
}

/** A value or a list of values as texts, without the empty ones. */
export function textsOf(value: unknown): string[] {
  return [value ?? []].flat().map(String).filter((text) => text !== "");
}

/** Whether a redacted configuration shows this text in place of a secret. */
export function isHidden(value: unknown): boolean {
  return typeof value === "string" &&
    (value === REDACTED_VALUE || /\$\(secret:\S+@\d+\)/.test(value));
}

/** Whether a configuration is that of a control plane. */
export function isControlPlane(documents: Documents): boolean {
  return ["controlplane", "init"].includes(String(mainValueOf(documents, "machine.type")));
}

/** The values of a kube-apiserver flag from `extraArgs`. */
export function apiServerFlagOf(documents: Documents, flag: string): string[] {
  return textsOf(
    valueOf(documents, "KubeAPIServerConfig", `extraArgs.${flag}`) ??
      mainValueOf(documents, `cluster.apiServer.extraArgs.${flag}`),
  );
}

/** The UDP port of the Flannel that a control plane deploys: 0 if it has none, absent without Flannel. */
export function flannelPortOf(documents: Documents): number | undefined {
  const backend = valueOf(documents, "KubeFlannelCNIConfig", "backendType");
  if (backend !== undefined) {
    const port = Number(valueOf(documents, "KubeFlannelCNIConfig", "backendPort") ?? 0);
    // Without a port, the kernel's default for VXLAN applies.
    return port || (backend === "vxlan" ? 8472 : 0);
  }
  const network = mainValueOf(documents, "cluster.network");
  return network !== undefined && (pick(network, "cni.name") ?? "flannel") === "flannel"
    ? 4789
    : undefined;
}

const NETWORK_DEFAULTS = {
  podSubnets: "10.244.0.0/16",
  serviceSubnets: "10.96.0.0/12",
  dnsDomain: "cluster.local",
};

/** A setting of the cluster's network, or its default. */
export function networkOf(documents: Documents, field: keyof typeof NETWORK_DEFAULTS): string[] {
  const values = textsOf(
    valueOf(documents, "KubeNetworkConfig", field) ??
      mainValueOf(documents, `cluster.network.${field}`),
  );
  return values.length > 0 ? values : [NETWORK_DEFAULTS[field]];
}

/** The name of Talos's DaemonSet of Flannel. */
export const FLANNEL = "kube-flannel";

/** The DaemonSets that a control plane deploys. */
export function addonsOf(documents: Documents): string[] {
  if (!isControlPlane(documents)) return [];
  const hasProxy = valueOf(documents, "KubeProxyConfig", "enabled") !== false &&
    mainValueOf(documents, "cluster.proxy.disabled") !== true;
  return [
    ...flannelPortOf(documents) === undefined ? [] : [FLANNEL],
    ...hasProxy ? ["kube-proxy"] : [],
  ];
}
