// SPDX-License-Identifier: AGPL-3.0-or-later

/** The cached Talos resources about a machine's running system. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { LayerSchema } from "../../proto/gen/talos/resource/extensions_pb.ts";
import {
  BootIDSpecSchema,
  DiagnosticSpecSchema,
  ImageFactorySchematicSpecSchema,
  KernelCmdlineSpecSchema,
  MachineStatusSpecSchema,
  PlatformMetadataSpecSchema,
  SecurityStateSpecSchema,
  VersionSpecSchema,
} from "../../proto/gen/talos/resource/runtime_pb.ts";
import { ServiceSpecSchema } from "../../proto/gen/talos/resource/v1alpha1_pb.ts";
import { HIDDEN, READABLE } from "./access.ts";

/** Changes with every boot of the machine; the ID ends in `boot-id`. */
export const TalosBootID = defineResource({
  type: "BootIDs.runtime.talos.dev",
  schema: BootIDSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Boot ID", jsonPath: "{.bootID}" }],
  },
});

/** A problem that Talos detected on the machine. */
export const TalosDiagnostic = defineResource({
  type: "Diagnostics.runtime.talos.dev",
  schema: DiagnosticSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Message", jsonPath: "{.message}" }],
  },
});

/**
 * A system extension of the machine. Hidden, because the schematic extension can contain a join
 * token.
 */
export const TalosExtensionStatus = defineResource({
  type: "ExtensionStatuses.runtime.talos.dev",
  schema: LayerSchema,
  ...HIDDEN,
  display: {
    printColumns: [{ name: "Name", jsonPath: "{.metadata.name}" }, {
      name: "Version",
      jsonPath: "{.metadata.version}",
    }],
  },
});

/** The schematic of the machine's image; the ID ends in `image-factory-schematic`. */
export const TalosImageFactorySchematic = defineResource({
  type: "ImageFactorySchematics.runtime.talos.dev",
  schema: ImageFactorySchematicSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Schematic ID", jsonPath: "{.schematicId}" }, {
      name: "Flavor",
      jsonPath: "{.flavor}",
    }, { name: "API URL", jsonPath: "{.apiUrl}" }],
  },
});

/**
 * The kernel command line of the machine, which holds the join token; the ID ends in `cmdline`.
 */
export const TalosKernelCmdline = defineResource({
  type: "KernelCmdlines.runtime.talos.dev",
  schema: KernelCmdlineSpecSchema,
  ...HIDDEN,
  display: {
    printColumns: [{ name: "Cmdline", jsonPath: "{.cmdline}" }],
  },
});

/** The machine's stage and its unmet readiness conditions; the ID ends in `machine`. */
export const TalosMachineStatus = defineResource({
  type: "MachineStatuses.runtime.talos.dev",
  schema: MachineStatusSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Stage", jsonPath: "{.stage}" }, {
      name: "Ready",
      jsonPath: "{.status.ready}",
    }],
  },
});

/**
 * The machine's platform metadata, such as region, zone and instance; the ID ends in
 * `platformmetadata`.
 */
export const TalosPlatformMetadata = defineResource({
  type: "PlatformMetadatas.talos.dev",
  schema: PlatformMetadataSpecSchema,
  ...READABLE,
  display: {
    printColumns: [
      { name: "Platform", jsonPath: "{.platform}" },
      { name: "Type", jsonPath: "{.instanceType}" },
      { name: "Region", jsonPath: "{.region}" },
      { name: "Zone", jsonPath: "{.zone}" },
    ],
  },
});

/**
 * How the machine was booted: secure boot, unified kernel image; the ID ends in `securitystate`.
 */
export const TalosSecurityState = defineResource({
  type: "SecurityStates.talos.dev",
  schema: SecurityStateSpecSchema,
  ...READABLE,
  display: {
    printColumns: [
      { name: "SecureBoot", jsonPath: "{.secureBoot}" },
      { name: "UKISigningKeyFingerprint", jsonPath: "{.ukiSigningKeyFingerprint}" },
      { name: "PCRSigningKeyFingerprint", jsonPath: "{.pcrSigningKeyFingerprint}" },
      { name: "SELinuxState", jsonPath: "{.selinuxState}" },
      { name: "ModuleSignatureEnforced", jsonPath: "{.moduleSignatureEnforced}" },
    ],
  },
});

/** A service of the machine with its health; the ID ends in its name. */
export const TalosService = defineResource({
  type: "Services.v1alpha1.talos.dev",
  schema: ServiceSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Running", jsonPath: "{.running}" }, {
      name: "Healthy",
      jsonPath: "{.healthy}",
    }, { name: "Health Unknown", jsonPath: "{.unknown}" }],
  },
});

/** The machine's Talos version; the ID ends in `version`. */
export const TalosVersion = defineResource({
  type: "Versions.runtime.talos.dev",
  schema: VersionSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Name", jsonPath: "{.name}" }, {
      name: "Version",
      jsonPath: "{.version}",
    }],
  },
});
