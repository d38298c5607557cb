// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the rules that span documents. @module */

import {
  addError,
  addWarning,
  type Checks,
  isFrom,
  isPresent,
  isTrue,
  maskPrefix,
  pick,
  pickEntries,
  pickList,
  pickNumber,
  pickText,
  quote,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import type { ConfigModel } from "../config_load.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { CONTROL_PLANE_KINDS } from "./conflicts.ts";
import { checkKubeletCpus, checkKubeletMemory, readKubelet } from "./kubelet_reservations.ts";
import { checkReferences } from "./references.ts";

const CONTROL_PLANE_LABEL = "node-role.kubernetes.io/control-plane";

function findValue(model: ConfigModel, wanted: string): Fields | undefined {
  return model.find(({ kind }) => kind === wanted)?.value;
}

/** Checks rules about the configuration as a whole. */
export function checkAcrossDocuments(
  checks: Checks,
  model: ConfigModel,
  isContainer: boolean,
): void {
  const main = findValue(model, MAIN_KIND);
  const of = (kind: string) => findValue(model, kind);
  const hostDns = pickEntries(of("ResolverConfig"), "hostDNS").length > 0
    ? pick(of("ResolverConfig"), "hostDNS")
    : pick(main, "machine.features.hostDNS");
  if (isContainer) checkContainer(checks, hostDns);
  const usesEncryptedDns = pickList(of("ResolverConfig"), "nameservers")
    .some((server) => !["", "Do53"].includes(pickText(server, "protocol")));
  if (usesEncryptedDns && !isTrue(hostDns, "enabled")) {
    addError(checks, "hostDNS must be enabled when using non-default DNS protocols");
  }
  const hasService = checkDiscovery(checks, model, main);
  checkReferences(checks, model, isContainer);
  if (checks.minor >= 15) checkHostResources(checks, model, isContainer);
  if (checks.minor >= 15) warnOfEqualRoutes(checks, model);
  // Before 1.14 any registry will do, and only the v1alpha1 form of KubeSpan is checked.
  const legacy = pick(main, "machine.network.kubespan");
  const isKubeSpanOn = isTrue(
    checks.minor < 14 ? legacy : of("KubeSpanConfig") ?? legacy,
    "enabled",
  );
  const isDiscovering = checks.minor < 14
    ? isTrue(main, "cluster.discovery.enabled") && isPresent(main, "cluster.id") &&
      isPresent(main, "cluster.secret")
    : hasService;
  if (isKubeSpanOn && !isDiscovering) {
    const registry = isTrue(main, "cluster.discovery.registries.service.disabled")
      ? ": remove .cluster.discovery.registries.service.disabled"
      : "";
    addError(checks, `KubeSpan requires cluster discovery to be enabled${registry}`);
  }
  if (checks.minor >= 14) checkRole(checks, model);
}

/** Checks the documents that a control plane needs, and that a worker must not have. */
function checkRole(checks: Checks, model: ConfigModel): void {
  const main = findValue(model, MAIN_KIND);
  const has = (kind: string): boolean => findValue(model, kind) !== undefined;
  const isControlPlane = ["controlplane", "init"].includes(pickText(main, "machine.type"));
  const hasKubernetes = has("KubeAPIServerCAConfig") || isPresent(main, "cluster.ca") ||
    isPresent(main, "cluster.acceptedCAs");
  const encrypts = has("KubeEtcdEncryptionConfig") ||
    pickText(main, "cluster.secretboxEncryptionSecret") !== "" ||
    pickText(main, "cluster.aescbcEncryptionSecret") !== "";
  if (isControlPlane && hasKubernetes && !encrypts) {
    addError(
      checks,
      "etcd encryption config is required for control plane machines running kube-apiserver",
    );
  }
  if (isFrom(checks, "1.14.1")) {
    if (isControlPlane) warnOfMissingLabel(checks, findValue(model, "KubeNodeConfig"));
    if (
      hasKubernetes && !has("KubeClusterConfig") &&
      !isPresent(main, "cluster.controlPlane.endpoint")
    ) {
      const message =
        "cluster name and endpoint are required when Kubernetes is configured: either " +
        ".cluster.clusterName/.cluster.controlPlane.endpoint or the KubeClusterConfig document";
      addError(checks, message);
    }
  }
  if (has("EtcdMemberConfig") && !has("EtcdCAConfig") && !isPresent(main, "cluster.etcd")) {
    addError(checks, "EtcdMemberConfig requires the EtcdCAConfig document to be present");
  }
  const kinds = [...CONTROL_PLANE_KINDS].filter(has).sort().join(" ");
  if (kinds !== "" && !isControlPlane) {
    const message = "the following document kinds are only allowed on control plane machines";
    addError(checks, `${message}: [${kinds}]`);
  }
}

function warnOfMissingLabel(checks: Checks, node: Fields | undefined): void {
  if (node === undefined || isTrue(node, "skipNodeRegistration")) return;
  if (pickEntries(node, "labels").some(([key]) => key === CONTROL_PLANE_LABEL)) return;
  addWarning(
    checks,
    `KubeNodeConfig document should set the "${CONTROL_PLANE_LABEL}" node label on control plane ` +
      "machines (and, unless scheduling on control planes is allowed, the " +
      `"${CONTROL_PLANE_LABEL}: NoSchedule" taint): unlike .machine.nodeLabels/.machine.nodeTaints, ` +
      "the document contents are used as-is",
  );
}

/** Checks that the kubelet and sysfs leave alone what the documents about CPUs and memory set. */
function checkHostResources(checks: Checks, model: ConfigModel, isContainer: boolean): void {
  const main = findValue(model, MAIN_KIND);
  const sysfs = [
    ...pickEntries(main, "machine.sysfs"),
    ...pickEntries(findValue(model, "SysfsConfig"), "params"),
  ];
  for (const [key] of findValue(model, "CPUScalingConfig") ? sysfs : []) {
    if (!key.startsWith("devices.system.cpu.") || !key.includes(".cpufreq.")) continue;
    const message = `sysfs key ${quote(key)} conflicts with CPUScalingConfig: configure CPU ` +
      "frequency scaling through one of them, not both";
    addError(checks, message);
  }
  const runsKubelet = isPresent(main, "cluster") &&
    (findValue(model, "KubeNetworkConfig") !== undefined || isPresent(main, "cluster.network"));
  if (isContainer || !runsKubelet) return;
  const kubelet = readKubelet(findValue(model, "KubeletConfig"), main);
  checkKubeletMemory(checks, kubelet, findValue(model, "WorkloadResourceConfig"));
  if (isPresent(findValue(model, "CPUPartitionConfig"), "kubepods")) {
    checkKubeletCpus(checks, kubelet);
  }
}

const DEFAULT_ROUTE_METRIC = 1024;

/** The kernel keeps one route for each table, family, destination and metric. */
function warnOfEqualRoutes(checks: Checks, model: ConfigModel): void {
  const routes = model.flatMap(({ kind, name, value }) =>
    kind === "BlackholeRouteConfig"
      ? [{ owner: `blackhole route ${quote(name)}`, route: { ...value, destination: name } }]
      : [value, pick(value, "peer")].flatMap((link) =>
        pickList(link, "routes").map((route, i) => (
          { owner: `link ${quote(pickText(link, "name"))} route ${i}`, route }
        ))
      )
  );
  const owners = new Map<string, string>();
  for (const { owner, route } of routes) {
    const prefix = pickText(route, "destination");
    const family = `${prefix}${pickText(route, "gateway")}`.includes(":") ? "inet6" : "inet4";
    const destination = prefix === "" || prefix.endsWith("/0") ? "default" : maskPrefix(prefix);
    const metric = pickNumber(route, "metric") || DEFAULT_ROUTE_METRIC;
    const key = `the ${family} route to ${destination} with metric ${metric} in table ` +
      (pickText(route, "table") || "main");
    const first = owners.get(key);
    if (first === undefined) owners.set(key, owner);
    else {
      const message = `${first} and ${owner} both configure ${key}, only one of them is going to ` +
        "be installed";
      addWarning(checks, message);
    }
  }
}

function checkContainer(checks: Checks, hostDns: unknown): void {
  if (hostDns === undefined) {
    addError(checks, "hostDNS config is required in container mode");
    return;
  }
  if (!isTrue(hostDns, "enabled")) addError(checks, "hostDNS must be enabled in container mode");
  if (!isTrue(hostDns, "forwardKubeDNSToHost")) {
    addError(checks, "forwardKubeDNSToHost must be enabled in container mode");
  }
}

/** Checks that the cluster ID and secret are set if discovery is enabled; returns whether it is. */
function checkDiscovery(checks: Checks, model: ConfigModel, main: Fields | undefined): boolean {
  const identity = findValue(model, "DiscoveryIdentityConfig");
  const isLegacy = isTrue(main, "cluster.discovery.enabled") &&
    !isTrue(main, "cluster.discovery.registries.service.disabled");
  const isOn = isLegacy || model.some(({ kind }) => kind === "DiscoveryServiceConfig");
  if (!isOn || checks.minor < 14) return isOn;
  for (
    const [what, field, legacy] of [["ID", "clusterID", "id"], [
      "secret",
      "clusterSecret",
      "secret",
    ]] as const
  ) {
    if ((pickText(identity, field) || pickText(main, `cluster.${legacy}`)) !== "") continue;
    addError(
      checks,
      `cluster ${what} (.cluster.${legacy} or DiscoveryIdentityConfig) should be set when cluster ` +
        "discovery (DiscoveryServiceConfig) is enabled",
    );
  }
  return true;
}
