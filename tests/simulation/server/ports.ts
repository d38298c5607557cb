// SPDX-License-Identifier: AGPL-3.0-or-later

/** The ports of one server process, and the Talos API of the simulated machines. @module */

import { NO_TIME } from "../world/config_effects.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { ConfigPort } from "../../../controllers/lifecycle/apply/cluster_machine_config_status.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import type { LogCalls } from "../../../talos/logs.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import type { UpgradeCallResult, UpgradeCalls } from "../../../talos/upgrade.ts";

import { hasFault } from "../world/versions.ts";
import type { ReadBackPorts } from "../../../server/restore/read_back.ts";
import {
  type InstallImageSource,
  PLAIN_SCHEMATIC,
} from "../../../controllers/config/install/install_image.ts";
import type { ProcedurePorts } from "../../../controllers/rollout/disruption/machine_disruption.ts";
import type { ProbeCalls } from "../../../talos/probes.ts";
import { digestOf, PAUSE_IMAGE } from "../../../lab/images/workload_images.ts";
import type { BackupPorts } from "../../../controllers/clusters/backup/backup_target.ts";
import type { Machine } from "../world/machine.ts";
import { type Config, needsReboot, parseConfig } from "../world/configs.ts";
import { type EtcdPort, etcdPort, restorePorts } from "./etcd_port.ts";
import { kubernetesPort } from "./kubernetes_port.ts";
import { machineCalls, type Network, NO_ANSWER, unexpected } from "./network.ts";
import { unknownAuditField } from "../../../lab/kubernetes/pod_files.ts";
import { lookupError } from "../../../lab/network/resolver.ts";
import type { MachineComponents } from "../../../talos/components.ts";

const NEEDS_REBOOT = new CodedError("invalidArgument", "The change cannot be applied at once");

/** Installer images are named as by an image factory. */
export const INSTALL_IMAGES: InstallImageSource = {
  factoryHost: "factory.example",
  template: undefined,
};

/** What the controllers and the API of one process share. */
export interface Ports extends BackupPorts {
  readonly talos: ReturnType<typeof talosPort>;
  readonly kubernetes: ReturnType<typeof kubernetesPort>;

  readonly installImages: InstallImageSource;
}

/** Connects one process. */
export function createPorts(network: Network): Ports {
  return {
    talos: talosPort(network),
    kubernetes: kubernetesPort(network),
    ...restorePorts(network),
    installImages: INSTALL_IMAGES,
    clock: network.world.serverClock.startProcess(),
  };
}

/** Talos keeps the old files of the static pods if it cannot render new ones. */
function podFilesOf({ config }: Machine): MachineComponents["podFiles"] {
  if (!config?.isControlPlane) return undefined;
  return { rendered: "1", wanted: unknownAuditField(config.documents) === undefined ? "1" : "2" };
}

/** The Talos API of all machines. */
function talosPort(
  network: Network,
):
  & ConfigPort
  & UpgradeCalls
  & LogCalls
  & EtcdPort
  & ProbeCalls
  & ReadBackPorts["talos"]
  & Pick<ProcedurePorts, "shutDown"> {
  const { world, oracle } = network;
  const { read, write } = machineCalls(network);
  const componentsOf = ({ components }: Machine) => {
    if (components === undefined) throw NO_ANSWER;
    return components;
  };
  const reboot = (cause: string) => (target: TalosTarget) =>
    write(target, (machine, sentMs) => {
      oracle.judge("reboot", machine, sentMs, cause);
      machine.reboot();
    });
  const parsed = new WeakMap<Uint8Array, Config>();
  const configOf = (data: Uint8Array): Config => parsed.getOrInsertComputed(data, parseConfig);

  return {
    ...etcdPort(network),
    readComponents: (target, _isControlPlane, options) =>
      read(target, (machine) => ({
        ...componentsOf(machine).readComponents(),
        podFiles: podFilesOf(machine),
        ...options?.withPendingServices && machine.bootError === NO_TIME &&
          { pendingServices: [{ id: "kubelet", message: "Waiting for time sync" }] },
      })),
    readServiceExits: (target) => read(target, (each) => componentsOf(each).readServiceExits()),
    readLog: (target) =>
      read(target, ({ components }) => [
        components?.hasCorruptEtcdData ? "walpb: crc mismatch" : "it has exited",
      ]),
    readConfiguration: (target) => read(target, ({ config }) => config?.text),

    readDisks: (target) => read(target, ({ disks }) => disks.read()),
    readMembership: (target) =>
      read(
        target,
        ({ config, isControlPlane, isMember, member }) =>
          config === undefined
            ? undefined
            : { isControlPlane, etcdMemberId: isMember && member ? member.id : 0n },
      ),
    readSchematicId: (target) => read(target, ({ schematic }) => schematic),
    version: (target) =>
      read(target, ({ version }) => ({ tag: `v${version}`, arch: "", platform: "" })),
    probeDns: (target, host) =>
      read(
        target,
        ({ config }) => lookupError(config?.documents ?? [], host || "any.example") ?? "",
      ),
    probeTime: (target) => read(target, ({ config }) => config?.effects.timeError ?? ""),
    probeRegistry: (target, name) =>
      read(target, ({ config }) => config?.effects.pullError(name) ?? ""),
    listPodImages: (target) => read(target, () => [`${PAUSE_IMAGE}@${digestOf(PAUSE_IMAGE)}`]),
    tryConfiguration: (target, data) =>
      write(target, ({ config }) => needsReboot(config, configOf(data)) ? "reboots" : "atOnce"),
    applyConfiguration: (target, data, options) =>
      write(target, (machine, sentMs) => {
        const [before, after] = [machine.config, configOf(data)];
        if (before === undefined || !needsReboot(before, after)) {
          oracle.judge("configure", machine, sentMs);
          if (machine.components?.restartsEtcdFor(after.settings.flags.etcd)) {
            oracle.judge("restart etcd", machine, sentMs);
          }
        } else if (options?.mayReboot === undefined) throw NEEDS_REBOOT;
        else oracle.judge("reboot", machine, sentMs, " for a patch");
        oracle.judgeConfiguration(machine, after);
        const disk = machine.disks.findInstallDisk(after.installDisk);
        if (disk !== undefined) {
          oracle.judgeInstallation(machine, disk);
          disk.content = "Talos";
        }
        return machine.apply(after, options?.trialMs) ? "reboots" : "atOnce";
      }),
    reboot: reboot(""),
    shutDown: (target) =>
      write(target, (machine, sentMs) => {
        oracle.judge("shut down", machine, sentMs);
        machine.shutDown();
      }),
    reset: (target, _graceful, options) =>
      write(target, (machine, sentMs) => {
        oracle.judge("wipe", machine, sentMs);
        for (const disk of machine.disks.all) {
          if (!options?.userDisks?.includes(machine.disks.pathOf(disk))) continue;
          oracle.judgeDataWipe(machine, disk);
          disk.content = "nothing";
        }
        if (world.chance.happens(0.1)) world.fault("ignored reset", machine.id);
        else machine.reset();
      }),

    pullInstaller: (target) => write(target, () => {}),
    dropFallback: (target) => write(target, () => {}),
    replaceSystem: (target, { image }) =>
      write(target, (machine, sentMs): UpgradeCallResult => {
        oracle.judge("install", machine, sentMs);
        const [schematic = "", version = ""] = image.replace(/.*\//, "").split(":v");
        if (hasFault(version, "refused")) return { kind: "refused", words: "no space left" };
        machine.installed = version;
        machine.installedSchematic = schematic === PLAIN_SCHEMATIC ? "" : schematic;
        if (talosMinor(machine.version) >= 13) return { kind: "installed" };
        oracle.judge("reboot", machine, sentMs, " for an upgrade");
        machine.reboot();
        return { kind: "reboots" };
      }),
    bootNewSystem: reboot(" for an upgrade"),
    etcdStorageVersion: unexpected,
    enableEtcdDowngrade: unexpected,
    cancelEtcdDowngrade: unexpected,
  };
}
