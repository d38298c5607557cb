// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../cosi/resource.ts";
import {
  ImageFactoryAuthSpecSchema,
  InstallationMediaSpecSchema,
  PlatformConfigSpecSchema,
  SBCConfigSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { FOR_EVERYBODY } from "../rights.ts";

/** Types about installation media that clients may ask for and nobody writes yet. */
export const UNWRITTEN_MEDIA: readonly ResourceType[] = [
  // A cloud for which installation media exist.
  defineResource({
    type: "CloudPlatformConfigs.omni.sidero.dev",
    namespace: "virtual",
    schema: PlatformConfigSpecSchema,
    writer: "nobody",
    rights: FOR_EVERYBODY,
    access: "readOnly",
    ephemeral: true,
  }),
  // Credentials for the image factory; one resource.
  defineResource({
    type: "ImageFactoryAuths.omni.sidero.dev",
    namespace: "default",
    schema: ImageFactoryAuthSpecSchema,
    writer: "nobody",
    access: "hidden",
    display: {
      printColumns: [{ name: "Username", jsonPath: "{.username}" }],
    },
  }),
  // A kind of installation medium.
  defineResource({
    type: "InstallationMedias.omni.sidero.dev",
    namespace: "ephemeral",
    schema: InstallationMediaSpecSchema,
    writer: "nobody",
    rights: FOR_EVERYBODY,
    access: "readOnly",
    ephemeral: true,
  }),
  // Plain hardware for which installation media exist.
  defineResource({
    type: "MetalPlatformConfigs.omni.sidero.dev",
    namespace: "virtual",
    schema: PlatformConfigSpecSchema,
    writer: "nobody",
    rights: FOR_EVERYBODY,
    access: "readOnly",
    ephemeral: true,
  }),
  // A single-board computer for which installation media exist.
  defineResource({
    type: "SBCConfigs.omni.sidero.dev",
    namespace: "virtual",
    schema: SBCConfigSpecSchema,
    writer: "nobody",
    rights: FOR_EVERYBODY,
    access: "readOnly",
    ephemeral: true,
  }),
];
