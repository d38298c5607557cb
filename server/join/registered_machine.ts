// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the facts about a registered machine that the admission of a join request depends on.
 *
 * @module
 */

import { KMS_ENDPOINT } from "../../lib/base/tunnel.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import { isFingerprintOf, physicalMacAddresses } from "../../controllers/machines/link/hardware.ts";
import { credentialsOf } from "../../controllers/shared/talos_target.ts";
import { parsePeerIp } from "../../lib/lang/ip.ts";
import { MaintenanceTaskStatusSpec_Step as Step } from "../../proto/gen/batuta/installation_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ClusterMachineConfig } from "../../resources/config/machine_config.ts";
import { ClusterDiskKey } from "../../resources/encryption/kms.ts";
import {
  ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN,
  ANNOTATION_NODE_TOKEN_RESET,
  ANNOTATION_READMIT_FROM,
  ANNOTATION_REVOKED_KEY,
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_HARDWARE_UUID,
} from "../../resources/labels.ts";
import { MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import { MachineStatusEvent_MachineStage as Stage } from "../../proto/gen/talos/machine_pb.ts";
import { Link, NodeUniqueToken } from "../../resources/link/link.ts";
import { MachineReadmission, SharedUUID } from "../../resources/link/admission.ts";
import { readmissionEndMs } from "../../resources/link/machine_readmission_rules.ts";
import { MachineInstallation } from "../../resources/machine/installation.ts";
import {
  MaintenanceTask,
  MaintenanceTaskStatus,
} from "../../resources/machine/maintenance_task.ts";
import { TalosLinkStatus } from "../../resources/talos_cache/network.ts";
import { TalosSystemDisk } from "../../resources/talos_cache/hardware.ts";
import { TalosConfig, TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import type { TalosCredentials } from "../../talos/target.ts";
import type { HardwareMatch, RegisteredMachine } from "./admission.ts";
import type { InspectionResult } from "./quarantine.ts";
import { readNodeToken } from "./node_token_value.ts";

/** Reads each fact lazily, because most requests are decided by their key alone. */
export function readRegisteredMachine(
  state: StateCore,
  { metadata, spec }: Resource<typeof Link>,
  nowMs: number,
): RegisteredMachine {
  const { id, phase, annotations } = metadata;
  return {
    publicKey: spec.nodePublicKey,
    tearingDown: phase === "tearingDown",
    revokedKey: annotations[ANNOTATION_REVOKED_KEY],
    isTokenReset: ANNOTATION_NODE_TOKEN_RESET in annotations,
    hardwareUuid: metadata.labels[LABEL_HARDWARE_UUID],
    get copyKeys() {
      return spec.claimants.filter(({ isCopy }) => isCopy).map(({ publicKey }) => publicKey);
    },
    get mayBeRunning() {
      return spec.connected && !hasBootEnded(state, id, spec.nodePublicKey);
    },
    get isShared() {
      return peekResource(state, SharedUUID, id)?.metadata.phase === "running";
    },
    get isSeen() {
      return fingerprintOfToken(state, id) !== "" || storedCards(state, id).length > 0;
    },
    get isInstalled() {
      const isProved = ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN in annotations;
      return isInstalled(state, id, annotations) && (isProved || !hasFailedToInstall(state, id));
    },
    get isMember() {
      return isMember(state, id);
    },
    get hasReadmission() {
      return hasReadmission(state, id, nowMs);
    },
  };
}

const ENDS_BOOT: ReadonlySet<Stage | undefined> = new Set([
  Stage.INSTALLING,
  Stage.UPGRADING,
  Stage.REBOOTING,
  Stage.RESETTING,
  Stage.SHUTTING_DOWN,
]);

/** Whether the machine has announced a reboot or closed its API, so that no probe delays its return. */
function hasBootEnded(state: StateCore, id: string, boot: string): boolean {
  const session = peekResource(state, TalosSessionStatus, id)?.spec;
  return session?.boot === boot && !session.connected && !session.reconnecting ||
    ENDS_BOOT.has(peekResource(state, MachineStatusSnapshot, id)?.spec.machineStatus?.stage);
}

/**
 * Whether the node token survives a power-off: the machine has proved it, or last reported a system
 * disk.
 */
export function isInstalled(
  state: StateCore,
  machineId: string,
  annotations: Readonly<Record<string, string>>,
): boolean {
  if (isBeingInstalled(state, machineId)) return false;
  if (ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN in annotations) return true;
  return listResources(state, TalosSystemDisk, { [LABEL_CACHED_MACHINE]: machineId })
    .some(({ spec }) => spec.devPath !== "" || spec.diskId !== "");
}

/** Whether the server has started an installer that has not succeeded. The disk may not boot. */
export function isBeingInstalled(state: StateCore, machineId: string): boolean {
  const installation = peekResource(state, MachineInstallation, machineId)?.spec;
  if (installation?.installingInBoot) return !installation.installed;
  const status = peekResource(state, MaintenanceTaskStatus, machineId)?.spec;
  return status?.step === Step.INSTALL &&
    Boolean(peekResource(state, MaintenanceTask, machineId)?.spec.disk);
}

/**
 * Whether the installation has failed, so that a reported system disk has no node token. Network
 * boot must not use this: Talos would take the incomplete system for installed, and run on it.
 */
function hasFailedToInstall(state: StateCore, machineId: string): boolean {
  const installation = peekResource(state, MachineInstallation, machineId)?.spec;
  return installation?.systemDisk === "" && installation.error !== "";
}

/** Whether the machine is a member of a cluster or is assigned to a machine set. */
export function isMember(state: StateCore, machineId: string): boolean {
  return peekResource(state, ClusterMachine, machineId) !== undefined ||
    peekResource(state, MachineSetNode, machineId) !== undefined;
}

/** Whether the machine belongs to a cluster whose disks the KMS unlocks. */
export function hasEncryptedDisks(state: StateCore, machineId: string): boolean {
  const cluster = peekResource(state, ClusterMachine, machineId)?.metadata.labels[LABEL_CLUSTER];
  if (cluster === undefined) return false;
  return peekResource(state, ClusterDiskKey, cluster) !== undefined ||
    namesKms(peekResource(state, ClusterMachineConfig, machineId));
}

/** Whether a machine's configuration names the server's KMS. */
export function namesKms(config: Resource<typeof ClusterMachineConfig> | undefined): boolean {
  return new TextDecoder().decode(config?.spec.data).includes(KMS_ENDPOINT);
}

/** Whether an operator has readmitted this UUID. */
export function hasReadmission(state: StateCore, machineId: string, nowMs: number): boolean {
  const readmission = peekResource(state, MachineReadmission, machineId);
  return readmission?.metadata.phase === "running" && nowMs < readmissionEndMs(readmission);
}

/** Whether the readmission of this UUID allows a request from this address. */
export function isReadmittedFrom(state: StateCore, machineId: string, address: string): boolean {
  const allowed = peekResource(state, MachineReadmission, machineId)?.metadata
    .annotations[ANNOTATION_READMIT_FROM];
  if (allowed === undefined) return true;
  const ip = parsePeerIp(address)?.toString();
  return ip !== undefined && ip === parsePeerIp(allowed)?.toString();
}

/** Returns the Talos credentials of the machine's cluster. */
export function clusterCredentials(
  state: StateCore,
  machineId: string,
): TalosCredentials | undefined {
  const cluster = peekResource(state, ClusterMachine, machineId)?.metadata.labels[LABEL_CLUSTER];
  const config = cluster === undefined ? undefined : peekResource(state, TalosConfig, cluster);
  return config && credentialsOf(config);
}

/** Compares the hardware of an unverified machine with that of the registered machine. */
export function compareHardware(
  state: StateCore,
  machineId: string,
  { isMember, cards }: InspectionResult,
): HardwareMatch {
  if (cards.length === 0) return "hidden";
  // One MAC address is enough: interfaces may have been added or removed while the machine was off.
  const known = new Set(storedCards(state, machineId));
  // The token's fingerprint is that of the machine's first hardware.
  const isMoved = LABEL_HARDWARE_UUID in
    (peekResource(state, Link, machineId)?.metadata.labels ?? {});
  const isSame = cards.some((card) => known.has(card)) ||
    !isMoved && isFingerprintOf(fingerprintOfToken(state, machineId), cards);
  if (!isSame) return "other";
  // A certificate alone could be that of another member.
  return isMember ? "member" : "same";
}

function fingerprintOfToken(state: StateCore, machineId: string): string {
  return readNodeToken(peekResource(state, NodeUniqueToken, machineId)?.spec.token ?? "")
    .fingerprint;
}

function storedCards(state: StateCore, machineId: string): readonly string[] {
  const links = listResources(state, TalosLinkStatus, { [LABEL_CACHED_MACHINE]: machineId });
  return physicalMacAddresses(links.map(({ spec }) => spec));
}
