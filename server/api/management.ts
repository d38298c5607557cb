// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Assembles the gRPC management service, which has the calls that are not plain resource
 * operations.
 *
 * It is served under both Omni's service name and Batuta's. A missing method returns Unimplemented
 * with its name.
 *
 * @module
 */

import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import type { Handlers, Service } from "../../lib/rpc/grpc/service.ts";
import { implementStrictService } from "../../lib/rpc/grpc/service.ts";
import type { ImageFactory } from "./schematics.ts";

/** Batuta's name for the service. */
const OWN_NAME = "batuta.management.v1.ManagementService";

/** The handlers of methods, by name in camel case. */
export type ManagementHandlers = Partial<Handlers<typeof ManagementService>>;

/** Creates the handler that uploads a raw schematic to the image factory. */
export function schematicHandlers(
  factory: Pick<ImageFactory, "upload">,
  complete: (schematic: string) => string = (schematic) => schematic,
): ManagementHandlers {
  return {
    async createSchematicFromRaw({ rawSchematic }, call) {
      const sent = new TextDecoder().decode(rawSchematic);
      const schematicYml = complete(sent);
      const bytes = schematicYml === sent ? rawSchematic : new TextEncoder().encode(schematicYml);
      return { schematicId: await factory.upload(bytes, call.signal), schematicYml };
    },
  };
}

/** Creates the service under both of its names. */
export function createManagementServices(handlers: ManagementHandlers): readonly Service[] {
  return [ManagementService.typeName, OWN_NAME].map((name) =>
    implementStrictService(ManagementService, handlers, { name })
  );
}
