// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../lib/cosi/resource.ts";
import { ImageFactoryAuthSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { FOR_EVERYBODY } from "../permissions.ts";

/** Omni API types for boot media that are declared for compatibility. Nothing writes them yet. */
export const UNWRITTEN_MEDIA: readonly ResourceType[] = [
  // Credentials for the image factory, which clients never get. Before a download, omnictl 1.10
  // reads this type, and fails on any error but NotFound.
  defineResource({
    type: "ImageFactoryAuths.omni.sidero.dev",
    namespace: "default",
    schema: ImageFactoryAuthSpecSchema,
    writer: "nobody",
    permissions: FOR_EVERYBODY,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Username", jsonPath: "{.username}" }],
    },
  }),
];
