// SPDX-License-Identifier: AGPL-3.0-or-later

/** The namespaces, resource types and controllers that the API describes. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { NamespaceSpecSchema, ResourceDefinitionSpecSchema } from "../../proto/gen/cosi/meta_pb.ts";
import { FOR_EVERYBODY, type TypePermissions } from "../permissions.ts";
import { ControllerSpecSchema } from "../../proto/gen/batuta/engine_pb.ts";

/** A namespace of the state; the ID is its name. */
export const Namespace = defineResource({
  type: "Namespaces.meta.cosi.dev",
  namespace: "meta",
  schema: NamespaceSpecSchema,
  writer: "server/api/definitions.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
  display: {
    aliases: ["ns"],
  },
  ephemeral: true,
});

/** The names and table columns of a resource type; the ID is the type in lower case. */
export const ResourceDefinition = defineResource({
  type: "ResourceDefinitions.meta.cosi.dev",
  namespace: "meta",
  schema: ResourceDefinitionSpecSchema,
  writer: "server/api/definitions.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
  display: {
    aliases: ["api-resources"],
    printColumns: [{ name: "Aliases", jsonPath: "{.aliases[:]}" }],
  },
  ephemeral: true,
});

/** The inputs and outputs of a controller; the ID is its name. */
export const Controller = defineResource({
  type: "Controllers.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: ControllerSpecSchema,
  writer: "server/start/engine_status.ts",
  permissions: { read: "None", write: "Admin" } satisfies TypePermissions,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Shape", jsonPath: "{.shape}" },
      { name: "Primary", jsonPath: "{.primary.type}" },
      { name: "Output", jsonPath: "{.output.type}" },
    ],
  },
  ephemeral: true,
});
