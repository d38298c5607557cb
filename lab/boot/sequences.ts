// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Talos's boot sequences: initialize, wait for a configuration, install, and start the services.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { asText, asTrees, valueAt } from "../../adapters/kubernetes/objects.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import { servePeers } from "../api/apid.ts";
import { apidCertificate } from "../api/apid_certificate.ts";
import { applyTo } from "./activate.ts";
import {
  type Boot,
  clusterIdOf,
  endBoot,
  inPhase,
  inSequence,
  isConfigured,
  isControlPlane,
} from "./boot.ts";
import { failsToBoot } from "./boot_entries.ts";
import { refusesStoredConfig, validateForInstaller } from "./config_validation.ts";
import { readEarlyConfig } from "./early_config.ts";
import { prepareState, prepareVolumes, unlockState } from "./encryption.ts";
import { serveEtcdClients } from "../etcd/client_port.ts";
import { runEtcdControllers } from "../etcd/controllers.ts";
import { runEtcd } from "../etcd/member.ts";
import { stableHostname } from "../hardware.ts";
import { failsAt, pullInstaller } from "../images/installer_image.ts";
import { extensionsOf, kernelCmdline, publishInventory } from "../resources/inventory.ts";
import { runApiServer } from "../kubernetes/api_server.ts";
import { runExposer } from "../kubernetes/exposer.ts";
import { runKubelet } from "../kubernetes/kubelet.ts";
import { monitorNodes, reportNode, watchNode } from "../kubernetes/node.ts";
import { CONTROL_PLANE_PODS } from "../kubernetes/runtime.ts";
import { restartControllers } from "../kubernetes/controllers.ts";
import { lacksServingCertificate, reportDiagnostics } from "../kubernetes/node_faults.ts";
import { renderSpecs } from "../kubernetes/specs.ts";
import { pollManifests, pollPodStatuses, runStaticPod } from "../kubernetes/static_pods.ts";
import { type MachineConfig, readMachineConfig } from "../machine_config.ts";
import { checkServerBalancer } from "../network/api_routes.ts";
import { runDiscovery } from "../network/discovery.ts";
import { publishHostname, publishNetwork } from "../network/network.ts";
import { afterTimeSync, synchronizeTime } from "../network/time.ts";
import { runRealNode } from "../node/node.ts";
import { requiredServices, setService, setStage } from "./status.ts";
import { REAL_MS, scaled } from "./timing.ts";
import { hasEtcdControllers, isRecentTalos } from "../versions.ts";
import { provisionVolumes, publishSystemDisk } from "../resources/volumes.ts";
import { untilAny } from "../signal.ts";
import { pullAgain } from "../images/workload_images.ts";
import type { PodHost } from "../kubernetes/pod_network.ts";
import { sandboxError } from "../kubernetes/containerd.ts";
import { admits } from "../network/firewall.ts";
import type { ClusterPeer, ClusterWorld } from "../world.ts";
import { eraseDisk } from "../resources/disk_contents.ts";
import { startExtensionServices } from "./extension_services.ts";
import { bootEntryOf } from "./command_line.ts";

/** Runs a background task. A failure is logged and does not stop the machine. */
export type Spawn = (name: string, run: () => Promise<void>) => void;

/** Takes a machine from power-on to running; returns when the boot is over or fully up. */
export async function runSequences(boot: Boot, spawn: Spawn): Promise<void> {
  await inSequence(boot, "initialize", () => initialize(boot));
  if (haltsOnDisk(boot)) return await untilAny([], () => false, boot.signal);
  if (failsToBoot(boot)) {
    await flushEvents(boot);
    return await restart(boot);
  }
  spawn("time", () => synchronizeTime(boot));
  if (!isConfigured(boot)) await waitForConfig(boot);
  if (!boot.hasSeenMeta && !isRecentTalos(boot.version)) {
    // From Talos 1.13 on, the API also answers during the installation.
    if (talosMinor(boot.version) >= 13) spawn("apid certificate", () => apidCertificate(boot));
    try {
      await inSequence(boot, "install", () => install(boot));
    } catch (error) {
      await flushEvents(boot);
      throw error;
    } finally {
      // Reboot from the current disk contents, whether or not the installation succeeded.
      if (!boot.signal.aborted) await restart(boot);
    }
    return;
  }
  await inSequence(boot, "boot", () => startServices(boot, spawn));
}

/** Boot media with `talos.halt_if_installed` stop at a disk with a META partition. */
function haltsOnDisk({ core, kernelArgs, kernelLog }: Boot): boolean {
  const halts = core.disk.partitioned !== undefined &&
    /\btalos\.halt_if_installed=1/.test(kernelArgs);
  if (halts) kernelLog.write("warn", "[talos] Talos is already installed to disk");
  return halts;
}

async function initialize(boot: Boot): Promise<void> {
  const { core } = boot;
  boot.kernelLog.write("info", "Linux version 6.12.0-talos", "kern");
  // Real kernels print their command line, join token included.
  boot.kernelLog.write("info", `Command line: ${kernelCmdline(boot)}`, "kern");
  publishInventory(boot);
  publishNetwork(boot);
  publishHostname(boot, stableHostname(core.hardware.uuid));
  setStage(boot, "booting");
  setService(boot, "machined", "Running", "Service started");
  setService(boot, "udevd", "Running", "Service started");
  await inPhase(boot, "systemRequirements", core.pace.bootMs);
  await unlockState(boot);
  const text = core.disk.stagedConfig ?? core.disk.config ?? await readEarlyConfig(boot);
  if (core.disk.stagedConfig !== undefined) {
    core.disk.config = core.disk.stagedConfig;
    delete core.disk.stagedConfig;
  }
  if (refusesStoredConfig(boot)) await untilAny([], () => false, boot.signal);
  if (text !== undefined) applyTo(boot, readMachineConfig(text));
  boot.kernelLog.write(
    "info",
    `[talos] this machine is reachable once ${boot.hostname} has joined`,
  );
}

async function waitForConfig(boot: Boot): Promise<void> {
  boot.apid = { kind: "maintenance" };
  setStage(boot, "maintenance");
  await boot.core.changed.until(() => isConfigured(boot), boot.signal);
  boot.apid = undefined;
}

async function install(boot: Boot): Promise<void> {
  const { core, config } = boot;
  if (config === undefined) throw new TypeError("an installation began without a configuration");
  setStage(boot, "installing");
  const disk = installDiskOf(boot, config);
  const image = config.facts.installImage ?? `ghcr.io/siderolabs/installer:${boot.version}`;
  const installer = await pullInstaller(boot, image);
  validateForInstaller(boot, installer.version);
  await inPhase(boot, "install", core.pace.installMs);
  eraseDisk(boot, disk);
  if (failsAt(core, image, "install")) {
    // The partition table comes first, and the bootloader last.
    core.disk.partitioned = disk;
    publishSystemDisk(boot);
    await core.clock.sleep(core.pace.installMs, boot.signal);
    throw new CodedError("unknown", "mkfs.xfs: pwrite failed: Input/output error");
  }
  core.disk.installation = {
    disk,
    image,
    ...installer,
    ...bootEntryOf(boot, image, installer, "sequence"),
  };
  // The installation saves the in-memory META keys to disk.
  for (const [key, value] of boot.meta) core.disk.meta.set(key, value);
  // The installer creates a new partition table.
  delete core.disk.volumes;
  await prepareState(boot);
  core.disk.config = config.text;
  publishSystemDisk(boot);
  await inPhase(boot, "saveConfig", core.pace.applyMs);
}

function installDiskOf({ core }: Boot, { facts }: MachineConfig): string {
  const paths = core.hardware.disks.filter((disk) => disk.readonly !== true)
    .map(({ name }) => `/dev/${name}`);
  // Without a path, the configuration uses a disk selector. The emulator takes the first disk.
  const wanted = facts.installDisk ?? paths[0];
  if (wanted === undefined || !paths.includes(wanted)) {
    throw new CodedError("notFound", `install disk "${wanted ?? ""}" does not exist`);
  }
  return wanted;
}

/** Talos reboots ten seconds after a failure. The emulator waits only until its events are sent. */
async function flushEvents({ core: { clock }, events, signal }: Boot): Promise<void> {
  const endMs = clock.nowMs() + 10_000;
  while (events.size() > 0 && clock.nowMs() < endMs && !signal.aborted) {
    await clock.sleep(20, signal);
  }
}

async function restart(boot: Boot): Promise<void> {
  setStage(boot, "rebooting");
  await boot.core.clock.sleep(boot.core.pace.stopMs, boot.signal);
  endBoot(boot, "reboot");
}

/** Starts all services and waits until the required ones are healthy. */
async function startServices(boot: Boot, spawn: Spawn): Promise<void> {
  const { core, signal } = boot;
  const cluster = core.world.cluster(clusterIdOf(boot) ?? "");
  provisionVolumes(boot);
  setStage(boot, "booting");
  await prepareVolumes(boot);
  writeUserFiles(boot);
  for (const id of ["containerd", "cri"]) {
    await core.clock.sleep(core.pace.serviceMs, signal);
    signal.throwIfAborted();
    setService(boot, id, "Running", "Health check successful");
  }
  spawn("peer", () => registerPeer(boot, cluster));
  spawn("discovery", () => runDiscovery(boot, cluster));
  spawn("server's load balancer", () => checkServerBalancer(boot, cluster));
  setService(boot, "apid", "Waiting", "waiting for api certificates");
  spawn("peer calls", () => servePeers(boot));
  spawn("apid certificate", () => apidCertificate(boot));
  if (isControlPlane(boot)) {
    const startTrustd = () => setService(boot, "trustd", "Running", "Health check successful");
    spawn("trustd", () => afterTimeSync(boot, "trustd", startTrustd));
    if (hasEtcdControllers(boot.version)) spawn("etcd", () => runEtcdControllers(boot, cluster));
    else spawn("etcd", () => afterTimeSync(boot, "etcd", () => runEtcd(boot, cluster)));
    spawn("etcd clients", () => serveEtcdClients(boot));
    spawn("static pod manifests", () => pollManifests(boot));
    for (const name of CONTROL_PLANE_PODS) spawn(name, () => runStaticPod(boot, name));
    spawn("static pod statuses", () => pollPodStatuses(boot));
    spawn("kubernetes api", () => runApiServer(boot, cluster));
    spawn("node lifecycle", () => monitorNodes(boot, cluster));
  }
  spawn("controllers", () => restartControllers(boot));
  spawn("diagnostics", () => reportDiagnostics(boot, cluster));
  spawn("exposer", () => runExposer(boot, cluster));
  spawn("kubernetes specs", () => renderSpecs(boot, cluster));
  const real = cluster.real?.nodes;
  if (real !== undefined) spawn("real node", () => runRealNode(boot, cluster, real));
  else {
    spawn("kubelet", () => afterTimeSync(boot, "kubelet", () => runKubelet(boot)));
    spawn("node reports", () => reportNode(boot, cluster));
  }
  spawn("node status", () => watchNode(boot, cluster));
  const isUp = (): boolean =>
    requiredServices(boot).every((id) =>
      boot.services.get(id)?.health === "healthy" ||
      id === "etcd" && (core.quirks.runsWithoutEtcd || hasEtcdControllers(boot.version))
    );
  await startExtensionServices(boot, extensionsOf(boot));
  await core.changed.until(isUp, signal);
  setStage(boot, "running");
}

function writeUserFiles({ config, files }: Boot): void {
  for (const { value } of config?.documents ?? []) {
    for (const { path, content } of asTrees(valueAt(value, "machine", "files"))) {
      files.set(asText(path), asText(content));
    }
  }
}

/** Lets the other machines of the cluster see this one until power-off. */
async function registerPeer(boot: Boot, cluster: ClusterWorld): Promise<void> {
  const { machines, pods } = cluster;
  const documents = () => boot.config?.documents ?? [];
  const peer: ClusterPeer = {
    address: boot.core.hardware.address,
    isControlPlane: isControlPlane(boot),
    hostname: () => boot.hostname,
    isHealthy: (service) => boot.services.get(service)?.health === "healthy",
    hasBooted: () => boot.stage === "running",
    admits: (source, port) => admits(documents(), source, port),
  };
  let firstKubeletMs: number | undefined;
  const host: PodHost = {
    address: peer.address,
    documents,
    nodeName: () => boot.kubernetes.kubelet?.spec.nodeName,
    sandboxError: () => sandboxError(documents()),
    // The CNI's configuration survives a boot, so the Node is Ready meanwhile.
    isCniStarting: () => {
      firstKubeletMs ??= boot.kubernetes.kubelet?.startedMs;
      const ageMs = boot.core.clock.nowMs() - (firstKubeletMs ?? Infinity);
      return !cluster.hasTalosCni && ageMs < scaled(boot, REAL_MS.cniDataPath);
    },
    lacksCertificate: () => lacksServingCertificate(boot, cluster),
    pull: (image) => pullAgain(boot, image),
    connects: (address, port) =>
      machines.values().some((other) =>
        other.address === address && other.admits(peer.address, port)
      ),
  };
  machines.add(peer);
  pods.bare.hosts.add(host);
  await untilAny([], () => false, boot.signal).finally(() => {
    machines.delete(peer);
    pods.bare.hosts.delete(host);
  });
}
