// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's two config patches, and the settings that a machine reads from its configuration. @module */

import { settingsOf } from "../../../talos/config/kubernetes_components.ts";
import { asText, asTree, asTrees, valueAt } from "../../../adapters/kubernetes/objects.ts";
import {
  caCertificatesOf,
  type ConfigDocument,
  etcdSettingsOf,
  parseDocuments,
  trustedKubernetesCas,
} from "../../../talos/config/documents.ts";
import type { Flags, Setup } from "../components.ts";
import { INITIAL_SETTINGS, renderConfig, type Settings } from "../config.ts";
import { CONTROL_PLANE_PODS } from "../../../lab/kubernetes/runtime.ts";
import { ConfigEffects } from "./config_effects.ts";
import type { Trust } from "./trust.ts";

/** With this flag, a kubelet works until it has filled its disk with logs. */
export const VERBOSE_FLAG = "v: 99";

/** A configuration that a machine has accepted. */
export interface Config extends Setup {
  readonly documents: readonly ConfigDocument[];
  readonly effects: ConfigEffects;
  readonly text: string;
  readonly cluster: string;
  readonly isControlPlane: boolean;
  readonly installDisk: string;
  /** The certificate of the Kubernetes CA. */
  readonly issuingCa: string;
  readonly talosTrust: Trust;
  readonly settings: Settings;
  /** The texts of the user's patches that it contains. */
  readonly patches: readonly string[];
  /** The addresses of machines in its host entries. */
  readonly hostEntries: readonly string[];
}

/** The patch for all machines, and the one for the control planes. */
export function renderPatches(settings: Settings): string[] {
  const text = renderConfig(settings).replace(/(extraArgs: \{[\w-]+: )([\w-]+)/g, '$1"$2"');
  return text.split(/^(?=machine:|cluster:)/m).slice(1);
}

/** Parses a generated configuration. */
export function parseConfig(data: Uint8Array): Config {
  const text = new TextDecoder().decode(data);
  const documents = parseDocuments(text);
  const main = asTree(documents.find(({ kind }) => kind === "v1alpha1")?.value);
  const ofCluster = documents.find(({ kind }) => kind === "KubeClusterConfig");
  const at = (path: string): unknown => valueAt(main, ...path.split("."));
  const flagOf = (path: string, fallback = "v: 0"): string => {
    const args = path === "cluster.etcd"
      ? etcdSettingsOf(documents).extraArgs
      : asTree(at(`${path}.extraArgs`));
    const flags = Object.entries(args).map((entry) => entry.join(": "));
    return flags.find((flag) => /^(?:log-flush-frequency|heartbeat-interval)/.test(flag)) ??
      flags.at(-1) ?? fallback;
  };
  const isControlPlane = at("machine.type") === "controlplane";
  const flags: Flags = {
    ...INITIAL_SETTINGS.flags,
    kubelet: flagOf("machine.kubelet"),
    ...isControlPlane && {
      "kube-apiserver": flagOf("cluster.apiServer"),
      "kube-controller-manager": flagOf("cluster.controllerManager"),
      "kube-scheduler": flagOf("cluster.scheduler"),
      etcd: flagOf("cluster.etcd", INITIAL_SETTINGS.flags.etcd),
    },
  };
  const label = at("machine.nodeLabels.a");
  const settings: Settings = {
    // The server does not expect a reboot for the label.
    udev: Number([at("machine.udev.rules") ?? at("machine.nodeLabels.udev")].flat().join("")),
    sysctl: Number(at("machine.sysctls.a") ?? 0),
    ...label !== undefined && { label: Number(label) },
    flags,
  };
  const components = isControlPlane
    ? [...CONTROL_PLANE_PODS, "kubelet" as const]
    : ["kubelet" as const];
  const talosCas = [at("machine.ca"), ...asTrees(at("machine.acceptedCAs"))].map(certificateOf);
  return {
    text,
    documents,
    effects: new ConfigEffects(documents),
    images: Object.fromEntries(components.map((name) => [name, settingsOf(documents, name).image])),
    issuingCa: caCertificatesOf(documents)[1] ?? "",
    authorities: trustedKubernetesCas(documents),
    talosTrust: { issuer: talosCas[0] ?? "", trusts: talosCas.join("") },
    cluster: asText(at("cluster.clusterName") ?? valueAt(ofCluster?.value, "clusterName")),
    isControlPlane,
    installDisk: asText(at("machine.install.disk")),
    settings,
    patches: renderPatches(settings).slice(0, isControlPlane ? 2 : 1),
    // The server's own entry is an IPv6 address.
    hostEntries: asTrees(at("machine.network.extraHostEntries")).map(({ ip }) => asText(ip)).filter(
      (ip) => !ip.includes(":"),
    ),
  };
}

function certificateOf(authority: unknown): string {
  const crt = valueAt(authority, "crt");
  return crt instanceof Uint8Array ? new TextDecoder().decode(crt) : atob(asText(crt));
}

/** Whether Talos reboots to go from one configuration to another. */
export function needsReboot(before: Config | undefined, after: Config): boolean {
  return before?.settings.udev !== after.settings.udev;
}
