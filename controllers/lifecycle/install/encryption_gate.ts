// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Withholds the first configuration from a machine that could not boot with encrypted disks.
 *
 * Talos reads no configuration before it unlocks STATE, not even one in its image or on its kernel
 * command line. So the tunnel to the KMS must come up from the installed image's kernel arguments
 * and the node token in META alone.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { KMS_ENDPOINT } from "../../../lib/base/tunnel.ts";
import {
  every,
  type FactsOf,
  first,
  group,
  one,
  parent,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineConfigGenOption } from "../../../resources/config/machine_config.ts";
import { KMSStatus, UNTRUSTED_WHILE_LOCKED } from "../../../resources/encryption/kms.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { EncryptionReason } from "../../../resources/reasons/encryption.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { encryptedVolumes, isServerKey } from "../../../talos/config/encryption.ts";
import { WRITTEN_NODE_TOKEN } from "../../machines/inventory/written_node_token.ts";
import type { LiveStatus } from "../../shared/live_status.ts";
import type { ConfigStatusFacts } from "../config_facts.ts";
import { systemDiskOf } from "../../config/install/installation_plan.ts";
import { takesImageArguments } from "../../config/image/running_image.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { joinsInPlaintext } from "../../../resources/link/join_transport.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { needsPlaintextImage } from "../upgrade/plaintext_image.ts";

const INPUTS = {
  kms: first(every(KMSStatus)),
  nodeToken: WRITTEN_NODE_TOKEN,
  genOptions: one(MachineConfigGenOption),
  cluster: parent(Cluster, LABEL_CLUSTER),
  contract: parent(ClusterConfigVersion, LABEL_CLUSTER),
};

/** Lets a `gather` call {@linkcode findEncryptionRisk}. */
export const ENCRYPTION_SOURCES = unread(quiet(group(INPUTS)));

/** What decides whether a machine reaches the KMS without a configuration. */
export interface BootFacts {
  readonly isInstalled: boolean;
  /** The kernel command line of this boot; empty if Talos does not report it. */
  readonly cmdline: string;
  /** The text of the running schematic. */
  readonly runningSchematic: string;
  /** The installer image has the schematic into which the server wrote its address. */
  readonly hasOwnInstaller: boolean;
  readonly assumeInstallerJoins: boolean;
  /** A machine with locked disks does not trust the certificate of the join URL. */
  readonly needsPlaintextJoin: boolean;
  /** The cluster has selected the join URL without TLS. */
  readonly isPlaintext: boolean;
  /** The installed system gets the command line of its image, not the running join URL. */
  readonly takesImageArguments: boolean;
}

interface MachineFacts
  extends Pick<ConfigStatusFacts, "config" | "status" | "target" | "current" | "boot"> {
  readonly live: LiveStatus | undefined;
}

const unsafe = EncryptionReason.DiskEncryptionUnsafe;

/** Why a machine in maintenance mode must not get a configuration that uses the server's KMS. */
export async function findEncryptionRisk(
  machine: Resource<typeof ClusterMachine>,
  { config, status, target, live, current, boot }: MachineFacts,
  { reader, talos, signal }: {
    readonly reader: ReaderOf<typeof INPUTS>;
    readonly talos: Pick<TalosApi, "readDisks">;
    readonly signal: AbortSignal;
  },
): Promise<Reason | undefined> {
  const isApplied = current?.spec.appliedInBoot === boot;
  if (machine.metadata.phase !== "running" || isApplied) return undefined;
  if (live?.stage !== Stage.MACHINE_STAGE_MAINTENANCE || target === undefined) return undefined;
  const text = new TextDecoder().decode(config?.spec.data);
  if (!text.includes(KMS_ENDPOINT)) return undefined;
  const documents = parseDocuments(text);
  const volumes = [...encryptedVolumes(documents)].filter(([, keys]) => keys.some(isServerKey));
  if (volumes.length === 0) return undefined;
  const inputs = await readInputs(INPUTS, machine, reader);
  if (inputs.kms === undefined) return unsafe("the server has no kms.enabled: true");
  const disks = await talos.readDisks(target, { signal, withPartitions: true });
  const filled = disks.flatMap(({ filledPartitions = [] }) => filledPartitions);
  const [name] = volumes.find(([name]) => filled.includes(name)) ?? [];
  if (name !== undefined) {
    return unsafe(
      `its ${name} partition contains data, which Talos cannot encrypt; use a machine with an empty disk`,
    );
  }
  const schematic = inputs.genOptions?.spec.installImage?.schematicId ?? "";
  if (needsPlaintextImage(status, inputs.cluster, schematic)) {
    return UpgradeReason.InstallingTalos(
      "upgrading the machine first: its image needs the join URL without TLS",
    );
  }
  if (!volumes.some(([name, keys]) => name === "STATE" && keys.every(isServerKey))) return;
  const problem = inputs.kms.spec.problem ||
    findBootProblem(bootFactsOf(status, inputs, text, configFacts(documents).installImage ?? ""));
  if (problem) return unsafe(problem);
  return inputs.nodeToken === undefined
    ? ClusterReason.WaitingForDependency("the machine's node token")
    : undefined;
}

function bootFactsOf(
  status: MachineFacts["status"],
  { kms, genOptions, cluster, contract }: FactsOf<typeof INPUTS>,
  config: string,
  installImage: string,
): BootFacts {
  const schematicId = genOptions?.spec.installImage?.schematicId ?? "";
  const bootsUki = status?.spec.securityState?.bootedWithUki === true;
  return {
    isInstalled: Boolean(systemDiskOf(status)),
    cmdline: status?.spec.kernelCmdline ?? "",
    runningSchematic: status?.spec.schematic?.raw ?? "",
    hasOwnInstaller: schematicId !== "" && installImage.includes(schematicId),
    assumeInstallerJoins: kms?.spec.assumeInstallerJoins ?? false,
    needsPlaintextJoin: kms?.spec.needsPlaintextJoin ?? false,
    isPlaintext: joinsInPlaintext(cluster),
    takesImageArguments: takesImageArguments(bootsUki, config, contract),
  };
}

const JOIN_ARGUMENT = "siderolink.api=";

/** Why the installed system would not bring up the tunnel by itself; `undefined` if it would. */
export function findBootProblem(facts: BootFacts): string | undefined {
  const { isInstalled, cmdline, runningSchematic, hasOwnInstaller, assumeInstallerJoins } = facts;
  const untrusted = facts.needsPlaintextJoin ? findTlsProblem(facts) : undefined;
  if (untrusted !== undefined) return untrusted;
  if (isInstalled) {
    // An argument that only the boot loader or the boot media adds is lost at the next upgrade.
    const isInImage = runningSchematic.includes(JOIN_ARGUMENT) || assumeInstallerJoins;
    if (isInImage && (cmdline === "" || cmdline.includes(JOIN_ARGUMENT))) return undefined;
    return "the schematic of its installed image lacks the kernel argument siderolink.api, " +
      'without which it cannot reach the KMS; install it again from "batuta ctl media", or, if ' +
      "all your images have the argument, set kms.assumeInstallerJoins: true";
  }
  if (!hasOwnInstaller && !assumeInstallerJoins) {
    return "its installer image was not built by the server, and may lack the kernel argument " +
      "siderolink.api, without which it cannot reach the KMS; if the image has the argument, " +
      "set kms.assumeInstallerJoins: true in the configuration of the server";
  }
}

/** Why the installed system would call the join URL with TLS. */
function findTlsProblem(facts: BootFacts): string | undefined {
  if (!facts.isPlaintext) {
    return `${UNTRUSTED_WHILE_LOCKED}; see --join-transport in "batuta ctl cluster set --help"`;
  }
  const argument = `${JOIN_ARGUMENT}grpc://`;
  if (facts.isInstalled) {
    const running = facts.cmdline || facts.runningSchematic;
    if (running.includes(argument)) return undefined;
    return "its installed image still has a join URL with TLS; wipe its disk and install it again";
  }
  if (facts.takesImageArguments || facts.cmdline.includes(argument)) return undefined;
  return "GRUB would keep the join URL of its boot media, which has TLS; boot it with UEFI, or " +
    "create the cluster with Talos 1.12 or later";
}
