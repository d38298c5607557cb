// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the real kubelet as a Talos service, with the settings of the configuration. @module */

import { asText, asTree, asTrees, type Tree } from "../../adapters/kubernetes/objects.ts";
import { versionOfImage } from "../../lib/lang/version.ts";
import { writeKubeconfig } from "../../talos/config/secrets/kubeconfig.ts";
import type { Boot } from "../boot/boot.ts";
import { startedMessage } from "../boot/crash_loop.ts";
import { setService } from "../boot/status.ts";
import { REAL_MS, waitUpTo } from "../boot/timing.ts";
import { sectionOf } from "../kubernetes/components.ts";
import type { KubeletSpec } from "../kubernetes/runtime.ts";
import { MANIFESTS } from "./containers.ts";
import { type Host, WRITE_FILE } from "./host.ts";
import { runScript, startLogged } from "./namespaces.ts";
import { POD_RESOLV_CONF } from "./network.ts";
import { taintsOf } from "./node_object.ts";
import { CLUSTER_DNS, clusterDomain, flagsOf, localEndpoint, setting } from "./settings.ts";

const ID = "kubelet";
const ETC = "/etc/kubernetes";
const HEALTH_CHECK = "busybox timeout 10 busybox wget -qO- http://127.0.0.1:10248/healthz";
const HEALTH_PERIOD_MS = { starting: 500, running: 5_000 };

/** Like Talos, drops certificates and state with which the kubelet would not work. */
const PREPARE = `
mkdir -p /var/lib/kubelet; cd /var/lib/kubelet
[ "$2" = trusted ] && [ "$(cat nodename)" = "$1" ] || rm -rf pki
printf %s "$1" >nodename
rm -f ${ETC}/kubeconfig pki/kubelet.crt pki/kubelet.key cpu_manager_state
timeout 120 sh -c 'until [ -S /run/containerd/containerd.sock ]; do sleep 0.2; done'
`;

/** Restarts the kubelet whenever it exits, until `mustStop`. */
export async function runRealKubelet(
  boot: Boot,
  host: Host,
  { spec, nodeIp }: { readonly spec: KubeletSpec; readonly nodeIp: string },
  mustStop: () => boolean,
): Promise<void> {
  const { core, kubernetes } = boot;
  const command = await prepare(boot, host, spec, nodeIp);
  const log = `${host.directory}/kubelet.log`;
  while (!mustStop()) {
    const child = startLogged(host.namespaces, log, command, "TERM");
    let hasExited = false;
    void child.ended.then(() => {
      hasExited = true;
      core.changed.fire();
    });
    try {
      await checkHealth(boot, host, spec, () => hasExited || mustStop());
    } finally {
      await child.close();
    }
    if (mustStop()) return;
    kubernetes.kubelet = undefined;
    const output = await runScript([], 'grep -E "^[EF][0-9]|^Error" "$1" | tail -n 3', log);
    const exit = `Error running Containerd(${ID}), going to restart forever: ` +
      `task "${ID}" failed: exit code 1`;
    setService(boot, ID, "Waiting", exit, { output: output.trim() });
    await waitUpTo(boot, REAL_MS.serviceRestart, mustStop);
  }
}

async function checkHealth(
  boot: Boot,
  host: Host,
  spec: KubeletSpec,
  isOver: () => boolean,
): Promise<void> {
  const { core, kubernetes, services } = boot;
  const health = services.get(ID)?.state === "Waiting" ? "unhealthy" : "unknown";
  setService(boot, ID, "Running", startedMessage(ID), { health });
  let wasHealthy = false;
  while (!await waitUpTo(boot, HEALTH_PERIOD_MS[wasHealthy ? "running" : "starting"], isOver)) {
    const isHealthy = await runScript(host.namespaces, HEALTH_CHECK).then(() => true, () => false);
    if (isHealthy === wasHealthy || isOver()) continue;
    wasHealthy = isHealthy;
    kubernetes.kubelet ??= { spec, startedMs: core.clock.nowMs() };
    if (isHealthy) setService(boot, ID, "Running", "Health check successful");
    else setService(boot, ID, "Running", "Health check failed", { health: "unhealthy" });
  }
}

/** Writes the kubelet's files, and returns its command line. */
async function prepare(
  boot: Boot,
  { namespaces, site }: Host,
  { image, nodeName, acceptedCas }: KubeletSpec,
  nodeIp: string,
): Promise<string[]> {
  const { config, core: { disk } } = boot;
  const section = sectionOf(boot, ID);
  const files = {
    "ca.crt": acceptedCas,
    "kubelet.json": JSON.stringify(configurationOf(boot, section)),
    bootstrap: writeKubeconfig({
      clusterName: "local",
      server: localEndpoint(config?.documents ?? []),
      ca: acceptedCas,
      user: { kind: "token", token: config?.facts.bootstrapToken ?? "" },
    }),
  };
  for (const [name, text] of Object.entries(files)) {
    await runScript(namespaces, WRITE_FILE, `${ETC}/${name}`, text);
  }
  await runScript(namespaces, PREPARE, nodeName, disk.kubeletCa ? "trusted" : "untrusted");
  disk.kubeletCa ??= config?.facts.kubernetesCa?.crt ?? "";
  const version = site.versions.find((each) => each === versionOfImage(image)) ?? site.versions[0];
  return [
    `${site.directory}/kubelet-${version}`,
    ...flagsOf({
      "hostname-override": nodeName,
      "node-ip": nodeIp,
      ...hasCloudProvider(boot) && { "cloud-provider": "external" },
      ...asTree(section.extraArgs),
      config: `${ETC}/kubelet.json`,
      kubeconfig: `${ETC}/kubeconfig`,
      "bootstrap-kubeconfig": `${ETC}/bootstrap`,
    }),
  ];
}

function hasCloudProvider({ config }: Boot): boolean {
  return setting(config?.documents ?? [], "cluster.externalCloudProvider.enabled") === true;
}

/** Talos's defaults, the user's settings, Talos's fixed values, and those for a user namespace. */
function configurationOf(boot: Boot, section: Tree): Tree {
  const documents = boot.config?.documents ?? [];
  const own = asTree(section.extraConfig ?? section.config);
  const taints = [...taintsOf(boot), ...asTrees(own.registerWithTaints)];
  return {
    clusterDNS: section.clusterDNS ?? [CLUSTER_DNS],
    clusterDomain: clusterDomain(documents),
    serializeImagePulls: false,
    failSwapOn: false,
    systemReserved: { cpu: "50m", memory: "384Mi", "ephemeral-storage": "256Mi" },
    seccompDefault: section.defaultRuntimeSeccompProfileEnabled === true,
    ...own,
    apiVersion: "kubelet.config.k8s.io/v1beta1",
    kind: "KubeletConfiguration",
    staticPodPath: MANIFESTS,
    resolvConf: POD_RESOLV_CONF,
    rotateCertificates: true,
    authentication: { x509: { clientCAFile: `${ETC}/ca.crt` } },
    registerWithTaints: [...new Map(taints.map((taint) => [asText(taint.key), taint])).values()],
    featureGates: {
      ...asTree(own.featureGates),
      KubeletInUserNamespace: true,
      // Without pod cgroups, which Talos has, the kubelet panics when it resizes a pod. It tries that
      // for a pod with limits that is deleted without a grace period (kubernetes/kubernetes#137999).
      InPlacePodVerticalScaling: false,
    },
    cgroupsPerQOS: false,
    enforceNodeAllocatable: ["none"],
    makeIPTablesUtilChains: false,
    volumePluginDir: "/var/lib/kubelet/volume-plugins",
  };
}
