// SPDX-License-Identifier: AGPL-3.0-or-later

/** Installation media, and the platforms and extensions that they can have. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  InstallationMediaConfigSpecSchema,
  InstallationMediaSpecSchema,
  PlatformConfigSpecSchema,
  QuirksSpecSchema,
  SBCConfigSpecSchema,
  TalosExtensionsSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { FOR_EVERYBODY, FOR_OPERATORS } from "../permissions.ts";
import { writable } from "../access.ts";
import { relayedTo } from "../field_policy.ts";

/** A kind of boot media. */
export const InstallationMedia = defineResource({
  type: "InstallationMedias.omni.sidero.dev",
  namespace: "ephemeral",
  schema: InstallationMediaSpecSchema,
  writer: "server/seed/media.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
  ephemeral: true,
});

/** A preset for boot media. */
export const InstallationMediaConfig = defineResource({
  type: "InstallationMediaConfigs.omni.sidero.dev",
  namespace: "default",
  schema: InstallationMediaConfigSpecSchema,
  writer: "clients",
  permissions: FOR_OPERATORS,
  access: writable(
    InstallationMediaConfigSpecSchema,
    relayedTo("the client that makes the medium"),
  ),
});

/** A cloud platform for which boot media are available. */
export const CloudPlatformConfig = defineResource({
  type: "CloudPlatformConfigs.omni.sidero.dev",
  namespace: "virtual",
  schema: PlatformConfigSpecSchema,
  writer: "server/seed/media.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
  ephemeral: true,
});

/** The bare-metal platform, for which boot media are available. */
export const MetalPlatformConfig = defineResource({
  type: "MetalPlatformConfigs.omni.sidero.dev",
  namespace: "virtual",
  schema: PlatformConfigSpecSchema,
  writer: "server/seed/media.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
  ephemeral: true,
});

/** A single-board computer for which boot media are available. */
export const SBCConfig = defineResource({
  type: "SBCConfigs.omni.sidero.dev",
  namespace: "virtual",
  schema: SBCConfigSpecSchema,
  writer: "server/seed/media.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
  ephemeral: true,
});

/** The capabilities of a Talos version; the ID is the version. */
export const Quirks = defineResource({
  type: "Quirks.omni.sidero.dev",
  namespace: "virtual",
  schema: QuirksSpecSchema,
  writer: "server/seed/versions.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
  ephemeral: true,
});

/** The system extensions that exist for a version; the ID is the version. */
export const TalosExtensions = defineResource({
  type: "TalosExtensions.omni.sidero.dev",
  namespace: "default",
  schema: TalosExtensionsSpecSchema,
  writer: "server/api/extension_lists.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
});
