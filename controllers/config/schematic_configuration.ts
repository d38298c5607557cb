// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Names the schematic of the image that a machine is installed with, and has it made.
 *
 * It is decided before the machine gets its configuration: where no image can lead the machine back,
 * the cluster waits with that reason instead of taking the machine for good.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { type Controller, defineController } from "../../cosi/controller.ts";
import { derived, type FactsOf, many, one, parent, quiet } from "../../cosi/inputs.ts";
import { type Plan, wait } from "../../cosi/plan.ts";
import { CodedError, codeOf } from "../../base/errors.ts";
import type { Resource } from "../../cosi/resource.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import {
  ANNOTATION_SCHEMATIC_SHA256,
  LABEL_CLUSTER,
  LABEL_MIRROR_MACHINE,
} from "../../resources/labels.ts";
import { MachineJoinConfig } from "../../resources/link/machine_join_config.ts";
import { PRESENT_STATUS } from "../machine/present_status.ts";
import { TalosExtensionStatus } from "../../resources/mirror/extension_status.ts";
import { ClusterMachineTalosVersion } from "../../resources/talos/cluster_machine_talos_version.ts";
import { SchematicConfiguration } from "../../resources/talos/schematic_configuration.ts";
import { talosMinor } from "../../lang/version.ts";
import { type InstallerTemplate, namesSchematic } from "./install_image.ts";
import { schematicLeadingBack } from "./way_back.ts";

/** The image factory. */
export interface SchematicPort {
  /** Stores a schematic and returns its ID. */
  upload(schematic: Uint8Array, signal: AbortSignal): Promise<string>;
  /** The text of a schematic. */
  read(id: string, signal: AbortSignal): Promise<string>;
}

const INPUTS = {
  cluster: parent(Cluster, LABEL_CLUSTER),
  status: PRESENT_STATUS,
  joinConfig: one(MachineJoinConfig),
  /** The text of the schematic that the machine runs; absent when it tells none. */
  running: derived(
    { extensions: many(TalosExtensionStatus, LABEL_MIRROR_MACHINE) },
    ({ extensions }) =>
      extensions.map(({ spec }) => spec.metadata)
        .find((metadata) => metadata?.name === "schematic")?.extraInfo || undefined,
  ),
  current: one(SchematicConfiguration),
  /** What the machine was installed with before schematics were decided here. */
  given: quiet(one(ClusterMachineTalosVersion)),
};

/** What the schematic follows from besides the ClusterMachine. */
export type SchematicFacts = FactsOf<typeof INPUTS>;

/** A schematic to make of the one that the machine runs. */
export interface MakeSchematic {
  /** The ID of the one that it runs, where its text is not known; else empty. */
  readonly unreadId: string;
  readonly running: string;
  readonly joinArgs: readonly string[];
}

/** The schematic without any addition. */
const PLAIN = /^$|^376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba$/;

/** Up to here the installer copies the arguments that the machine was started with. */
const LAST_MINOR_THAT_COPIES = 9;

/** Creates the controller. */
export function schematicConfigurationController(
  { schematics, installImages }: {
    readonly schematics: SchematicPort;
    readonly installImages: { readonly template: InstallerTemplate | undefined };
  },
): Controller {
  return defineController({
    name: "config.SchematicConfigurationController",
    primary: ClusterMachine,
    inputs: INPUTS,
    output: SchematicConfiguration,
    plan: (machine, facts) => planSchematicConfiguration(machine, facts, installImages.template),
    act: (_machine, action, { signal }) => makeSchematic(schematics, action, signal),
  });
}

/** Decides which schematic the machine shall have. */
export function planSchematicConfiguration(
  { metadata: { labels } }: Resource<typeof ClusterMachine>,
  { cluster, status, joinConfig, running, current, given }: SchematicFacts,
  template: InstallerTemplate | undefined,
): Plan<typeof SchematicConfiguration, MakeSchematic> {
  if (cluster === undefined) return wait("the cluster does not exist");
  const { talosVersion } = cluster.spec;
  const decided = (schematicId: string, annotations = {}) =>
    ({ kind: "write", labels, annotations, spec: { schematicId, talosVersion } }) as const;
  const made = current?.metadata.annotations[ANNOTATION_SCHEMATIC_SHA256];
  const isInstalled = status?.spec.hardware?.blockdevices.some(({ systemDisk }) => systemDisk);
  // What is installed changes by an upgrade only.
  if (current !== undefined && (made === undefined || isInstalled)) {
    return decided(current.spec.schematicId, current.metadata.annotations);
  }
  if (current === undefined && given !== undefined) return decided(given.spec.schematicId);
  if (status?.spec.schematic === undefined) {
    return wait("the machine has not told its extensions yet");
  }
  const { fullId } = status.spec.schematic;
  if (isInstalled) return decided(fullId);
  const minor = talosMinor(talosVersion);
  const isCopied = minor >= 0 && minor <= LAST_MINOR_THAT_COPIES;
  if (isCopied || !namesSchematic(template)) {
    return decided(fullId, { [ANNOTATION_SCHEMATIC_SHA256]: "" });
  }
  const joinArgs = joinConfig?.spec.config?.kernelArgs ?? [];
  if (joinArgs.length === 0) return wait("the machine's join configuration is not made yet");
  if (running !== undefined && schematicLeadingBack(running, joinArgs) === undefined) {
    return decided(fullId, { [ANNOTATION_SCHEMATIC_SHA256]: "" });
  }
  const action: MakeSchematic = {
    unreadId: running === undefined && !PLAIN.test(fullId) ? fullId : "",
    running: running ?? "",
    joinArgs,
  };
  const sha256 = createHash("sha256").update(JSON.stringify(action)).digest("hex");
  if (made === sha256 && current !== undefined) {
    return decided(current.spec.schematicId, current.metadata.annotations);
  }
  return { ...decided("", { [ANNOTATION_SCHEMATIC_SHA256]: sha256 }), action };
}

async function makeSchematic(
  schematics: SchematicPort,
  { unreadId, running, joinArgs }: MakeSchematic,
  signal: AbortSignal,
): Promise<{ readonly schematicId: string }> {
  try {
    const text = unreadId === "" ? running : await schematics.read(unreadId, signal);
    const wanted = schematicLeadingBack(text, joinArgs);
    return {
      schematicId: wanted === undefined
        ? unreadId
        : await schematics.upload(new TextEncoder().encode(wanted), signal),
    };
  } catch (cause) {
    throw new CodedError(
      codeOf(cause) ?? "unavailable",
      "Cannot make an image that leads the machine back to this server when it leaves the " +
        "cluster; a site without an image factory names its own images in " +
        '"imageFactory.installerImage"',
      { cause },
    );
  }
}
