// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ImagePullStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER } from "../permissions.ts";

/** The progress of image pulls before a Kubernetes upgrade; the ID is the cluster's name. */
export const ImagePullStatus = defineResource({
  type: "ImagePullStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ImagePullStatusSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Processed", jsonPath: "{.processedcount}" },
      { name: "Total", jsonPath: "{.totalcount}" },
      { name: "Last Node", jsonPath: "{.lastprocessednode}" },
      { name: "Last Image", jsonPath: "{.lastprocessedimage}" },
      { name: "Last Error", jsonPath: "{.lastprocessederror}" },
      { name: "Request Version", jsonPath: "{.requestversion}" },
    ],
  },
});
