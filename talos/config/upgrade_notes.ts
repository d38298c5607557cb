// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What a minor version of Talos changes without refusing the configuration. The table has only
 * changes that follow from something that a configuration sets.
 *
 * @module
 */

import { byteLength } from "../../lib/lang/yaml/expansion.ts";
import { isLowerVersion, talosMinor, versionOfImage } from "../../lib/lang/version.ts";
import type { ConfigModel } from "./config_load.ts";
import { MAIN_KIND } from "./schema/schema.ts";
import {
  isPresent,
  isTrue,
  pick,
  pickEntries,
  pickList,
  pickText,
  pickTexts,
} from "./validate/checks.ts";
import { dependenciesOf } from "./validate/container_lifecycle.ts";
import { readKubelet } from "./validate/kubelet_reservations.ts";
import type { Fields } from "./schema/decode.ts";

/** A change in Talos that concerns a machine. */
export interface UpgradeNote {
  /** The first minor version with the change. */
  readonly minor: number;
  /** What the version does; continues "Talos 1.15 …". */
  readonly change: string;
  /** What to do about it, as a sentence. */
  readonly advice: string;
}

interface Entry extends UpgradeNote {
  /** @param controlPlanes Their configurations, which have the settings of the whole cluster. */
  readonly affects: (config: ConfigModel, controlPlanes: readonly ConfigModel[]) => boolean;
}

const MULTIPATH: Omit<Entry, "minor"> = {
  change: "comes with a multipath-tools extension that ignores its ExtensionServiceConfig, and " +
    "waits for /etc/multipath.conf",
  advice: "Move the file to an EtcFileConfig named multipath.conf, which needs Talos 1.14.",
  affects: (config) =>
    hasNamed(config, "ExtensionServiceConfig", "multipathd") &&
    !hasNamed(config, "EtcFileConfig", "multipath.conf"),
};

const NOTES: readonly Entry[] = [
  {
    minor: 13,
    change:
      "uses only the configured nameservers, and no longer adds those of the other IP family " +
      "from DHCP or the platform",
    advice: "List every nameserver that the machine needs.",
    affects: (config) => {
      const servers = [
        ...pickTexts(mainOf(config), "machine.network.nameservers"),
        ...pickList(firstOf(config, "ResolverConfig"), "nameservers")
          .map((server) => pickText(server, "address")),
      ];
      return new Set(servers.map((address) => address.includes(":"))).size === 1;
    },
  },
  {
    minor: 13,
    change: "gives NVIDIA GPUs to containers through CDI",
    advice: "Follow the steps for NVIDIA in Talos's upgrade notes.",
    affects: (config) => loadsModule(config, "nvidia"),
  },
  {
    minor: 14,
    change: "moves etcd's /metrics and /health from port 2379 to 2383, which the firewall rule " +
      "for port 2379 does not cover",
    advice: "Add port 2383 to the NetworkRuleConfig, and scrape that port.",
    affects: (config) =>
      isPresent(mainOf(config), "cluster.etcd") && hasRuleFor(config, 2379) &&
      !hasRuleFor(config, 2383),
  },
  {
    minor: 14,
    change: "needs etcd 3.6 or later, and cluster.etcd.image is older",
    advice: "Upgrade etcd to 3.6 first, or remove the setting.",
    affects: (config) =>
      isLowerVersion(versionOfImage(pickText(mainOf(config), "cluster.etcd.image")) ?? "", "3.6.0"),
  },
  {
    minor: 14,
    change: "runs kube-apiserver with TLS 1.3 only, so tls-cipher-suites has no effect",
    advice: "Check that all clients support TLS 1.3.",
    affects: (config) =>
      pickText(mainOf(config), "machine.type") !== "worker" &&
      isPresent(mainOf(config), "cluster.apiServer.extraArgs.tls-cipher-suites"),
  },
  {
    minor: 14,
    change: "no longer provides /usr/libexec/kubernetes for FlexVolume drivers",
    advice: "Remove that mount of the kubelet, and use a CSI driver.",
    affects: (config) =>
      pickList(mainOf(config), "machine.kubelet.extraMounts")
        .some((mount) => pickText(mount, "source").startsWith("/usr/libexec/kubernetes")),
  },
  { ...MULTIPATH, minor: 14 },
  { ...MULTIPATH, minor: 15 },
  {
    minor: 15,
    change: "ignores the [metrics], [grpc] and [ttrpc] sections and the [debug] socket in a " +
      "customization of containerd",
    advice: 'Move them to plugin sections, such as [plugins."io.containerd.server.v1.metrics"].',
    affects: (config) => containerdFragmentsOf(config).some(hasServerSettings),
  },
  {
    minor: 15,
    change: "no longer loads IPVS, which kube-proxy or a sysctl uses",
    advice:
      "Load the kernel modules ip_vs, ip_vs_rr and xt_ipvs, or switch kube-proxy to nftables.",
    affects: (config, controlPlanes) =>
      !loadsModule(config, "ip_vs") &&
      ([config, ...controlPlanes].some(usesIpvs) || setsIpvsSysctl(config)),
  },
  {
    minor: 15,
    change: "starts no pods until every volume with a TPM key is ready",
    advice: "Check that the selector of each such volume matches a disk.",
    affects: (config) =>
      allOf(config, "UserVolumeConfig", "RawVolumeConfig", "SwapVolumeConfig").some((volume) =>
        pickList(volume, "encryption.keys").some((key) => isPresent(key, "tpm"))
      ),
  },
  {
    minor: 15,
    change: "adds a memory reservation to a systemReserved without one, which leaves less for pods",
    advice: "Set systemReserved.memory in the kubelet's configuration.",
    affects: (config) => {
      const kubelet = readKubelet(firstOf(config, "KubeletConfig"), mainOf(config));
      return pickEntries(kubelet.config, "systemReserved").length > 0 &&
        !isPresent(kubelet.config, "systemReserved.memory") &&
        !kubelet.flags.has("system-reserved");
    },
  },
  {
    minor: 15,
    change:
      "installs routes from BGP with metric 20, so other routes to a destination may win or lose",
    advice: "Compare the metrics of static and DHCP routes.",
    affects: (config) =>
      allOf(config, "BGPInstanceConfig").some((bgp) => pick(bgp, "installRoutes") !== false),
  },
  {
    minor: 15,
    change: "holds a container back until those in its dependsOn.containers are running",
    advice: "Remove dependencies on containers that end.",
    affects: (config) =>
      allOf(config, "ContainerConfig").some((each) => dependenciesOf(each).length > 0),
  },
  {
    minor: 15,
    change: "does not start a container whose image names its user instead of a number",
    advice: "Set runAs in the ContainerConfig of such an image.",
    affects: (config) =>
      allOf(config, "ContainerConfig").some((each) => !isPresent(each, "runAs.uid")),
  },
  {
    minor: 15,
    change: "has only 1 MiB for the files of all ExtensionServiceConfig documents, which need more",
    advice: "Make the files smaller.",
    affects: (config) =>
      allOf(config, "ExtensionServiceConfig").flatMap((each) => pickList(each, "configFiles"))
        .reduce<number>((sum, file) => sum + byteLength(pickText(file, "content")), 0) > 1 << 20,
  },
  {
    minor: 15,
    change: "keeps pods from reading /etc/kubernetes while SELinux is enforcing",
    advice: "Check the workloads that mount that folder.",
    affects: (config) =>
      pickTexts(mainOf(config), "machine.install.extraKernelArgs").includes("enforcing=1"),
  },
  {
    minor: 15,
    change: "shows more resources, such as static pods and manifests, only to os:admin or to " +
      "clients of 1.15",
    advice: "Update the pods that use the Talos API with another role.",
    affects: (config) => {
      const legacy = pick(mainOf(config), "machine.features.kubernetesTalosAPIAccess");
      const access = isTrue(legacy, "enabled")
        ? legacy
        : firstOf(config, "KubeTalosAPIAccessConfig");
      return pickTexts(access, "allowedRoles").some((role) =>
        /^os:(?:reader|operator)$/.test(role)
      );
    },
  },
];

/**
 * The notes for a machine that is upgraded, each once.
 *
 * @param controlPlanes The configurations of the cluster's control planes.
 */
export function listUpgradeNotes(
  config: ConfigModel,
  controlPlanes: readonly ConfigModel[],
  { from, to }: { readonly from: string; readonly to: string },
): UpgradeNote[] {
  const notes = NOTES.filter(({ minor, affects }) =>
    talosMinor(from) < minor && minor <= talosMinor(to) && affects(config, controlPlanes)
  );
  return notes.filter(({ change }, at) => notes.findIndex((each) => each.change === change) === at);
}

function allOf(config: ConfigModel, ...kinds: readonly string[]): Fields[] {
  return config.filter(({ kind }) => kinds.includes(kind)).map(({ value }) => value);
}

function firstOf(config: ConfigModel, kind: string): Fields | undefined {
  return allOf(config, kind)[0];
}

function mainOf(config: ConfigModel): Fields | undefined {
  return firstOf(config, MAIN_KIND);
}

function hasNamed(config: ConfigModel, kind: string, name: string): boolean {
  return allOf(config, kind).some((value) => value.name === name);
}

function loadsModule(config: ConfigModel, module: string): boolean {
  return [
    ...pickList(mainOf(config), "machine.kernel.modules"),
    ...allOf(config, "KernelModuleConfig"),
  ]
    .some((each) => pickText(each, "name").replaceAll("-", "_").startsWith(module));
}

function hasRuleFor(config: ConfigModel, port: number): boolean {
  return allOf(config, "NetworkRuleConfig").flatMap((rule) => pickList(rule, "portSelector.ports"))
    .some((range) => {
      const [low = 0, high = low] = String(range).split("-").map(Number);
      return low <= port && port <= high;
    });
}

function usesIpvs(config: ConfigModel): boolean {
  const proxy = firstOf(config, "KubeProxyConfig") ?? pick(mainOf(config), "cluster.proxy");
  const mode = [pick(proxy, "extraArgs.proxy-mode")].flat().at(-1) ?? pick(proxy, "mode") ??
    pick(proxy, "config.mode");
  return mode === "ipvs" && !isTrue(proxy, "disabled") && pick(proxy, "enabled") !== false;
}

function setsIpvsSysctl(config: ConfigModel): boolean {
  return [
    ...pickEntries(mainOf(config), "machine.sysctls"),
    ...pickEntries(firstOf(config, "SysctlConfig"), "params"),
  ].some(([key]) => key.startsWith("net.ipv4.vs."));
}

function containerdFragmentsOf(config: ConfigModel): string[] {
  const files = pickList(mainOf(config), "machine.files")
    .filter((file) => pickText(file, "path").startsWith("/etc/cri/conf.d/"));
  return [...files, ...allOf(config, "CRICustomizationConfig")].map((each) =>
    pickText(each, "content")
  );
}

/** Whether a TOML text has a key that version 4 of containerd's configuration has moved. */
function hasServerSettings(toml: string): boolean {
  let table = "";
  for (const line of toml.split("\n").map((each) => each.replace(/[\s"']/g, ""))) {
    const header = /^\[+([^\]]*)\]+(?:#|$)/.exec(line)?.[1];
    if (header !== undefined) table = `${header}.`;
    const isMoved =
      /^(?:(?:metrics|grpc|ttrpc)(?:\.\w+)?=|debug(?:\.|=\{(?:.*,)?)(?:address|uid|gid)=)/;
    if (isMoved.test(table + line)) return true;
  }
  return false;
}
