// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the settings of a normalized configuration for the risk checks. @module */

import type { NormalDocument } from "../../../talos/config/convert/normalize.ts";
import { REDACTED_VALUE } from "../../../talos/config/schema/scalars.ts";
import { MAIN_KIND } from "../../../talos/config/schema/schema.ts";
import { pick } from "../../../talos/config/validate/checks.ts";
import { FLANNEL, KUBE_PROXY } from "../network/description.ts";

/** The documents of one normalized configuration. */
export type Documents = readonly NormalDocument[];

/** The value at a path in the first document of a kind. */
export function valueOf(documents: Documents, kind: string, path: string): unknown {
  return pick(documents.find((document) => document.kind === kind)?.value, path);
}

/** The path of a document's field as the configuration has it. */
export function writtenPathOf(documents: Documents, kind: string, field: string): string {
  return documents.find((each) => each.kind === kind)?.origins?.[field] ?? `${kind}.${field}`;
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
    valueOf(documents, "KubeAPIServerConfig", `extraArgs.${flag}`),
  );
}

/** The UDP port of the Flannel that a control plane deploys: 0 if it has none, absent without Flannel. */
export function flannelPortOf(documents: Documents): number | undefined {
  const backend = valueOf(documents, "KubeFlannelCNIConfig", "backendType");
  if (backend === undefined) return undefined;
  const port = Number(valueOf(documents, "KubeFlannelCNIConfig", "backendPort") ?? 0);
  // Without a port, the kernel's default for VXLAN applies.
  return port || (backend === "vxlan" ? 8472 : 0);
}

const NETWORK_DEFAULTS = {
  podSubnets: "10.244.0.0/16",
  serviceSubnets: "10.96.0.0/12",
  dnsDomain: "cluster.local",
};

/** A setting of the cluster's network, or its default. */
export function networkOf(documents: Documents, field: keyof typeof NETWORK_DEFAULTS): string[] {
  const values = textsOf(
    valueOf(documents, "KubeNetworkConfig", field),
  );
  return values.length > 0 ? values : [NETWORK_DEFAULTS[field]];
}

/** The port of KubePrism; absent if it is off. */
export function kubePrismPortOf(documents: Documents): number | undefined {
  const port = valueOf(documents, "KubePrismConfig", "port");
  return port === undefined ? undefined : Number(port);
}

/** The DaemonSets that a control plane deploys. */
export function addonsOf(documents: Documents): string[] {
  if (!isControlPlane(documents)) return [];
  const hasProxy = valueOf(documents, "KubeProxyConfig", "enabled") !== false;
  return [
    ...flannelPortOf(documents) === undefined ? [] : [FLANNEL],
    ...hasProxy ? [KUBE_PROXY] : [],
  ];
}
