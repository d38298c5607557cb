// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the MachineStatus of every machine: its inventory, connection state, cluster and
 * labels. The last known inventory is kept when a machine disconnects.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { derived, expected, type FactsOf, group, one, quiet } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { MachineStatusSpec_Role as Role } from "../../../proto/gen/omni/specs_pb.ts";
import { MachineStatusEvent_MachineStage as Stage } from "../../../proto/gen/talos/machine_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { KMSRefusal } from "../../../resources/encryption/kms.ts";
import {
  LABEL_ARCH,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_INVALID_STATE,
} from "../../../resources/labels.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import {
  Machine,
  MachineLabel,
  MachineStatus,
  MachineStatusSnapshot,
} from "../../../resources/machine/machine.ts";
import { EncryptionReason } from "../../../resources/reasons/encryption.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { imageLabelsOf, safeLabels } from "./image_labels.ts";
import { COPY_INPUTS, inventoryOf, type MachineInventory } from "./inventory.ts";
import { labelsOf } from "./machine_labels.ts";
import { powerStateOf, withProviderLabels } from "./static_machine.ts";
import { InfraMachine, InfraMachineStatus } from "../../../resources/provider/infra_machine.ts";
import { BOOT } from "../../shared/talos_target.ts";

const INPUTS = {
  snapshot: one(MachineStatusSnapshot),
  clusterMachine: one(ClusterMachine),
  session: expected(
    TalosSessionStatus,
    MachineStatus,
    ({ lastError, credentialsRefused, architecture }, { spec, metadata: { labels } }) =>
      lastError === spec.lastError && credentialsRefused === (LABEL_INVALID_STATE in labels) &&
      architecture === labels[LABEL_ARCH],
  ),
  /** The last refused join request with this machine's UUID. */
  refusal: one(JoinRefusal),
  /** Why the KMS refused a disk key in the machine's current boot. */
  diskKeyRefusal: derived(
    { refusal: one(KMSRefusal), boot: quiet(BOOT) },
    ({ refusal, boot }) => refusal?.spec.boot === boot ? refusal.spec.reason : undefined,
  ),
  current: one(MachineStatus),
  /** The labels that users set. */
  given: one(MachineLabel),
  /** The desired and reported state of a machine of a static provider. */
  lent: one(InfraMachine),
  report: one(InfraMachineStatus),
  copies: group(COPY_INPUTS),
};

/** The inputs of a MachineStatus, in addition to the Machine. */
export type MachineStatusFacts = FactsOf<typeof INPUTS>;

export function machineStatusController(): Controller {
  return defineController({
    name: "machine.MachineStatusController",
    primary: Machine,
    inputs: INPUTS,
    output: MachineStatus,
    // A joining machine changes six times a second, and every version is sent to all clients.
    debounceMs: 1_000,
    plan: planMachineStatus,
  });
}

/** Derives the status of a machine. */
export function planMachineStatus(
  machine: Resource<typeof Machine>,
  facts: MachineStatusFacts,
): Plan<typeof MachineStatus> {
  const { snapshot, clusterMachine, session, refusal, current, copies } = facts;
  const inventory = inventoryOf(copies);
  const imageLabels = imageLabelsOf(inventory.schematic?.raw ?? "");
  const isConfiguredElsewhere = clusterMachine === undefined && session?.spec.credentialsRefused;
  const hardware = isConfiguredElsewhere ? withUnknownContent(inventory) : inventory.hardware;
  const arch = session?.spec.architecture || current?.spec.hardware?.arch || "";
  const cluster = clusterMachine?.metadata.labels[LABEL_CLUSTER] ?? "";
  const tags = platformLabelsOf(inventory, current);
  return {
    kind: "write",
    ...(facts.diskKeyRefusal !== undefined && machine.spec.connected
      ? { waiting: EncryptionReason.DiskKeyRefused(facts.diskKeyRefusal) }
      : {}),
    spec: {
      ...inventory,
      platformLabels: tags && { labels: tags },
      ...(hardware === undefined ? {} : { hardware: { ...hardware, arch } }),
      ...withInitialSchematic(inventory, current),
      initialTalosVersion: current?.spec.initialTalosVersion || inventory.talosVersion || "",
      // A disconnected machine may be the one whose join request is refused.
      lastError: (machine.spec.connected ? undefined : refusal?.spec.reason) ??
        session?.spec.lastError ?? "",
      managementAddress: machine.spec.managementAddress,
      connected: machine.spec.connected,
      maintenance: snapshot?.spec.machineStatus?.stage === Stage.MAINTENANCE,
      cluster,
      imageLabels,
      powerState: powerStateOf(facts.report),
      role: roleOf(clusterMachine),
    },
    labels: {
      ...tags,
      ...imageLabels,
      ...facts.given?.metadata.labels,
      ...withProviderLabels(labelsOf(machine, inventory, arch, facts), machine.metadata, facts),
    },
  };
}

/** A machine that has got a configuration has written to its disks since they were last read. */
function withUnknownContent({ hardware }: MachineInventory): MachineInventory["hardware"] {
  const blockdevices = hardware.blockdevices.map((disk) => ({ ...disk, content: undefined }));
  return { ...hardware, blockdevices };
}

/** Keeps the schematic and the extensions that the machine first joined with. */
function withInitialSchematic(
  { schematic }: MachineInventory,
  current: MachineStatusFacts["current"],
): Pick<MachineInventory, "schematic"> {
  if (schematic === undefined) return {};
  const before = current?.spec.schematic;
  const { fullId = "", extensions = [] } = schematic;
  const initialSchematic = before?.initialSchematic || fullId;
  // An earlier release recorded only the ID, so another image no longer tells the extensions.
  const first = before?.initialState?.extensions ??
    (initialSchematic === fullId ? extensions : undefined);
  const { $typeName: _, ...fields } = schematic;
  return {
    schematic: { ...fields, initialSchematic, ...first && { initialState: { extensions: first } } },
  };
}

/** Tags are read once, so that editing a tag moves no machine out of its machine class. */
function platformLabelsOf(
  { platformMetadata }: MachineInventory,
  current: MachineStatusFacts["current"],
): Record<string, string> | undefined {
  const stored = current?.spec.platformLabels?.labels;
  if (stored !== undefined) return stored;
  // The metadata may be absent during a reboot, and its return is not a first join.
  if (current?.spec.platformMetadata !== undefined) return platformMetadata ? undefined : {};
  const labels = safeLabels(platformMetadata?.tags ?? {});
  return Object.keys(labels).length === 0 ? undefined : labels;
}

function roleOf(clusterMachine: Resource<typeof ClusterMachine> | undefined): Role {
  if (clusterMachine === undefined) return Role.NONE;
  return LABEL_CONTROL_PLANE_ROLE in clusterMachine.metadata.labels
    ? Role.CONTROL_PLANE
    : Role.WORKER;
}
